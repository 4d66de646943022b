"""`image-processor failed` without its database."""

import pytest

from tests.support.failed_images import failed
from tests.support.sockets import free_port


def test_an_unavailable_database_exits_with_1_and_one_line(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("POSTGRES_URL", f"postgresql://a:b@127.0.0.1:{free_port()}/c")

    assert failed(monkeypatch, "list") == 1

    output = capsys.readouterr()
    assert (output.out, output.err.count("\n")) == ("", 1)
    assert "The database is unavailable" in output.err
