"""`image-processor failed` without its database."""

import pytest
from pydantic import SecretStr

from common.config.settings import Settings
from tests.support.rows.failed_images import failed
from tests.support.servers.sockets import free_port


def test_an_unavailable_database_exits_with_1_and_one_line(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("POSTGRES_URL", f"postgresql://a:b@127.0.0.1:{free_port()}/c")

    assert failed(monkeypatch, "list") == 1

    output = capsys.readouterr()
    assert (output.out, output.err.count("\n")) == ("", 1)
    assert "The database is unavailable" in output.err
    assert "--data" not in output.err


def test_without_a_configured_database_the_error_names_the_data_option(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    settings = Settings(_env_file=None, postgres_url=SecretStr(f"postgresql://a:b@127.0.0.1:{free_port()}/c"))
    settings.model_fields_set.remove("postgres_url")  # as if this closed port were the default
    monkeypatch.setattr("cli.installation.settings_for", lambda _: settings)

    assert failed(monkeypatch, "list") == 1

    assert "give --data DIR" in capsys.readouterr().err
