"""Where settings come from, in which order, and what a wrong one says."""

import re
import runpy
from pathlib import Path
from uuid import UUID

import pytest
import yaml

from cli.main import main
from cli.one_process.settings import standalone_settings
from common.config.settings import SECRETS, Settings, load
from common.errors import WrongConfiguration
from tests.support.settings import ROOT
from tests.support.settings import empty_folder as empty_folder


def test_environment_comes_before_dotenv_before_yaml_before_defaults(
    empty_folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (empty_folder / "config.yaml").write_text("gateway_port: 1001\nworker_port: 1001\nmax_attempts: 7\n")
    (empty_folder / ".env").write_text("GATEWAY_PORT=1002\nWORKER_PORT=1002\n")
    monkeypatch.setenv("GATEWAY_PORT", "1003")

    settings = load()

    assert (settings.gateway_port, settings.worker_port, settings.max_attempts) == (1003, 1002, 7)
    assert settings.max_outages == 2000


@pytest.mark.parametrize("name", SECRETS)
def test_every_secret_can_be_a_file(name: str, empty_folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    value = {"postgres_url": "postgresql://a:b@c/d", "redis_url": "redis://:x@c", "rabbitmq_url": "amqp://a:b@c/"}.get(
        name, "0a" * 16
    )
    (empty_folder / "secret").write_text(f"{value}\n")
    if partner := {"imgproxy_key": "IMGPROXY_SALT", "imgproxy_salt": "IMGPROXY_KEY"}.get(name):
        monkeypatch.setenv(partner, "0b")
    monkeypatch.setenv(f"{name.upper()}_FILE", str(empty_folder / "secret"))

    assert getattr(load(), name).get_secret_value() == value


@pytest.mark.parametrize(
    ("variable", "value", "said"),
    [
        ("GATEWAY_PORT", "seven", "GATEWAY_PORT: "),
        ("GATEWAY_PORT", "70000", "GATEWAY_PORT: "),
        ("STORAGE_TYPE", "ftp", "STORAGE_TYPE: "),
        ("POSTGRES_URL", "mysql://user:hunter2@host/db", "POSTGRES_URL: must begin with postgresql://"),
        ("REDIS_URL", "http://localhost", "REDIS_URL: must begin with redis://"),
        ("RABBITMQ_URL", "http://localhost", "RABBITMQ_URL: must begin with amqp://"),
        ("KEYCLOAK_URL", "login.example.com", "KEYCLOAK_URL: must begin with http://"),
        ("MINIO_ENDPOINT", "ftp://minio", "MINIO_ENDPOINT: must be HOST:PORT"),
        ("LINK_KEYS", "hunter2", "LINK_KEYS: must be hex numbers of 32 digits or more"),
        ("LINK_KEYS", "0a" * 16 + "," + "0a" * 15, "LINK_KEYS: must be hex numbers of 32 digits or more"),
        ("PUBLIC_URL", "images.example.com", "PUBLIC_URL: must begin with http://"),
        ("LEASE_SECONDS", "0", "LEASE_SECONDS: "),
        ("DEFAULT_PROCESSING", "resize:0", "DEFAULT_PROCESSING: resize:0: the width must be"),
        ("DEFAULT_PROCESSING", "@thumb", "DEFAULT_PROCESSING: @thumb: unknown preset"),
        # no calendar has such dates, and nothing is to be found out at the first sweep
        ("RETENTION_DAYS", "1000000", "RETENTION_DAYS: "),
        ("RETENTION_DAYS", "inf", "RETENTION_DAYS: "),
        ("SWEEP_INTERVAL_SECONDS", "1e15", "SWEEP_INTERVAL_SECONDS: "),
        ("SWEEP_GRACE_SECONDS", "inf", "SWEEP_GRACE_SECONDS: "),
        ("MINIO_SECRET_KEY_FILE", "/nowhere", "MINIO_SECRET_KEY_FILE: cannot read /nowhere"),
        ("TLS_CA_FILE", "/nowhere", "TLS_CA_FILE: cannot read /nowhere: No such file or directory"),
        ("TLS_CA_FILE", "/etc", "TLS_CA_FILE: cannot read /etc: Is a directory"),
        ("TLS_CA_FILE", __file__, f"TLS_CA_FILE: {__file__} is not a PEM file of certificates"),
        ("MAX_UPLOAD_BYTES", "10 pictures", "MAX_UPLOAD_BYTES: must be a size, as in 10MB"),
        ("PRESETS", "resize:200", "PRESETS: must be NAME=VALUE"),
        ("CORS_ORIGINS", "https://app.example.com/shop", "CORS_ORIGINS: must be origins"),
    ],
)
def test_a_wrong_value_is_one_line_that_names_the_variable_and_exit_2(
    variable: str, value: str, said: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv(variable, value)
    monkeypatch.setattr("sys.argv", ["image-processor", "worker"])
    # A value that is accepted by mistake fails the test instead of starting a real worker.
    monkeypatch.setattr("cli.running.run", lambda *_: pytest.fail(f"the worker starts with {variable}={value}"))

    with pytest.raises(SystemExit) as exit_:
        main()

    assert exit_.value.code == 2
    error = capsys.readouterr().err
    assert error.startswith(f"image-processor: {said}")
    assert error.count("\n") == 1
    assert "hunter2" not in error


def test_an_unknown_key_in_the_file_is_not_ignored(empty_folder: Path) -> None:
    (empty_folder / "config.yaml").write_text("gatewayport: 3000\n")

    with pytest.raises(WrongConfiguration, match="gatewayport: there is no such setting"):
        load()


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("max_frames: 3\ngateway: port: 3\n", "config.yaml is not valid YAML, see line 2"),
        ("{", "config.yaml is not valid YAML"),
        ("sources:\n  a: {}\nmax_frames: 3\nsources:\n  b: {}\n", "config.yaml has `sources` in lines 1 and 4. Join"),
        ("sources:\n  a:\n    public: no\n    public: yes\n", "config.yaml has `public` in lines 3 and 4"),
        ("- max_frames\n", "config.yaml must be lines of NAME: VALUE"),
        ("max_frames\n", "config.yaml must be lines of NAME: VALUE"),
        ("3\n", "config.yaml must be lines of NAME: VALUE"),
    ],
)
def test_a_file_that_is_no_list_of_settings_is_named(empty_folder: Path, text: str, said: str) -> None:
    (empty_folder / "config.yaml").write_text(text)

    with pytest.raises(WrongConfiguration, match=f"CONFIG_FILE: {said}"):
        load()


def test_a_file_that_is_named_has_to_be_there(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CONFIG_FILE", "/nowhere.yaml")

    with pytest.raises(WrongConfiguration, match=r"CONFIG_FILE: there is no file /nowhere\.yaml"):
        load()


def test_an_empty_file_is_no_settings(empty_folder: Path) -> None:
    (empty_folder / "config.yaml").write_text("# nothing\n")

    assert load() == Settings()


def test_a_secret_file_can_be_named_in_dotenv_and_the_environment_comes_first(
    empty_folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (empty_folder / "secret").write_text("from the file\n")
    (empty_folder / ".env").write_text(f"MINIO_SECRET_KEY_FILE={empty_folder}/secret\n")

    assert load().minio_secret_key.get_secret_value() == "from the file"

    monkeypatch.setenv("MINIO_SECRET_KEY", "from the environment")

    assert load().minio_secret_key.get_secret_value() == "from the environment"


def test_a_secret_given_twice_is_refused(empty_folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (empty_folder / "secret").write_text("xyz")
    monkeypatch.setenv("MINIO_SECRET_KEY", "abc")
    monkeypatch.setenv("MINIO_SECRET_KEY_FILE", str(empty_folder / "secret"))

    with pytest.raises(WrongConfiguration, match="set this or MINIO_SECRET_KEY, not both"):
        load()


@pytest.mark.parametrize(
    "default", ["postgres_url", "rabbitmq_url", "minio_access_key", "minio_secret_key", "link_keys"]
)
def test_production_refuses_each_development_password(default: str) -> None:
    safe = {
        "postgres_url": "postgresql://app:long@db/app",
        "rabbitmq_url": "amqp://app:long@mq/",
        "minio_access_key": "app",
        "minio_secret_key": "long",
        "link_keys": "0a" * 16,
    }
    del safe[default]

    with pytest.raises(WrongConfiguration, match=f"{default.upper()}: production refuses"):
        load(environment="production", **safe)


@pytest.mark.parametrize("is_current", [True, False])
def test_production_refuses_the_link_key_of_the_example_for_kubernetes(*, is_current: bool) -> None:
    secrets = next(yaml.safe_load_all((ROOT / "k8s/overlays/prod/secrets.example.yaml").read_text()))["stringData"]

    with pytest.raises(WrongConfiguration, match="LINK_KEYS: "):
        load(environment="production", **secrets | ({} if is_current else {"link_keys": "0123456789abcdef" * 2}))


def test_production_takes_real_passwords() -> None:
    settings = load(
        environment="production",
        postgres_url="postgresql://app:long@db/app",
        rabbitmq_url="amqp://app:long@mq/",
        minio_access_key="app",
        minio_secret_key="long",
        link_keys="0a" * 16,
    )

    assert settings.environment == "production"


def test_the_standalone_mode_refuses_production() -> None:
    with pytest.raises(WrongConfiguration, match="ENVIRONMENT: "):
        load(environment="production", mode="embedded")


def test_the_standalone_mode_goes_by_the_settings_where_the_command_line_says_nothing(empty_folder: Path) -> None:
    assert standalone_settings().log_level == "warning"

    (empty_folder / ".env").write_text("DATA_DIR=elsewhere\nGATEWAY_PORT=4000\nLOG_LEVEL=info\n")
    settings = standalone_settings()

    assert (settings.data_dir, settings.storage_path) == (Path("elsewhere"), Path("elsewhere/blobs"))
    assert (settings.gateway_port, settings.issuer) == (4000, "http://localhost:4000/realms/ImageProcessor")
    assert settings.log_level == "info"
    assert standalone_settings(5000, Path("here")).gateway_port == 5000
    assert standalone_settings(5000, Path("here")).data_dir == Path("here")


def test_links_of_the_standalone_mode_begin_with_its_own_address(empty_folder: Path) -> None:
    assert standalone_settings(5000, Path("here")).link(UUID(int=1), "flip").startswith("http://localhost:5000/i/")


def test_secrets_do_not_show_when_printed() -> None:
    assert "guest" not in repr(load())


def test_the_issuer_is_the_public_address_and_the_keys_come_from_the_internal_one() -> None:
    settings = load(keycloak_url="http://keycloak:8080/", keycloak_public_url="https://login.example.org/")

    assert settings.issuer == "https://login.example.org/realms/ImageProcessor"
    assert settings.jwks_url == "http://keycloak:8080/realms/ImageProcessor/protocol/openid-connect/certs"


def test_the_examples_and_the_reference_pages_are_current() -> None:
    for name, text in runpy.run_path(str(ROOT / "scripts/lib/reference.py"))["files"]().items():
        assert (ROOT / name).read_text() == text, f"{name} is out of date: run scripts/reference"


def test_the_examples_load(empty_folder: Path) -> None:
    (empty_folder / ".env").write_text((ROOT / ".env.example").read_text())
    (empty_folder / "config.yaml").write_text((ROOT / "config.example.yaml").read_text())

    assert load() == Settings()


def test_the_examples_are_the_defaults(empty_folder: Path) -> None:
    (empty_folder / ".env").write_text(
        re.sub(r"^# (?=[A-Z0-9_]+=)", "", (ROOT / ".env.example").read_text(), flags=re.MULTILINE)
    )

    assert load() == Settings(_env_file=None)

    (empty_folder / ".env").unlink()
    text = re.sub(r"^# (?=[a-z0-9_]+:)", "", (ROOT / "config.example.yaml").read_text(), flags=re.MULTILINE)
    (empty_folder / "config.yaml").write_text(text)

    assert load() == Settings()
