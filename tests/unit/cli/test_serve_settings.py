"""What `serve` makes of its settings and its data folder, up to the moment at which it would listen."""

import os
import sqlite3
import tempfile
from contextlib import closing

import pytest
from structlog.testing import capture_logs

from cli.one_process.settings import folder_settings
from cli.server import serve
from common.adapters.sql.connections.sqlite_files import revision_of, save_rollback_file
from common.config.links import DEVELOPMENT_LINK_KEY
from common.config.setting_warnings import warn_once
from common.errors import WrongConfiguration

URL = "https://img.example.com"


@pytest.fixture
def start(monkeypatch, tmp_path):
    """Returns the settings with which the server would run.

    The variables hold for this start only.
    """
    monkeypatch.chdir(tmp_path)
    started = []
    monkeypatch.delenv("POSTGRES_URL", raising=False)
    monkeypatch.setattr(serve, "run", lambda name, settings, program: started.append(settings))
    monkeypatch.setattr(serve, "configure_logging", lambda *_: None)
    warn_once.cache_clear()

    def start(url=URL, sources=(), **variables):
        with monkeypatch.context() as patch:
            for name, value in variables.items():
                patch.setenv(name, value)
            serve.run_serve(tmp_path / "data", url, None, None, sources, [])
        return started[-1]

    return start


@pytest.mark.parametrize(
    ("given", "named"),
    [
        ({"url": None}, "--url"),
        ({"POSTGRES_URL": "postgresql://db/x"}, "`gateway`"),
        ({"LINK_KEYS": DEVELOPMENT_LINK_KEY}, "LINK_KEYS"),
    ],
)
def test_refused_start_leaves_no_folder(start, tmp_path, given, named):
    with pytest.raises(WrongConfiguration, match=named):
        start(**given)
    assert not (tmp_path / "data").exists()


def test_link_key_is_made_once_and_commands_use_it(start, tmp_path):
    first = start(ENVIRONMENT="production")
    command = folder_settings(tmp_path / "data")
    assert first.signing_keys == start().signing_keys == command.signing_keys != (bytes.fromhex(DEVELOPMENT_LINK_KEY),)
    assert command.base_url == URL


def test_command_without_the_servers_link_keys_signs_nothing(start, tmp_path):
    start(LINK_KEYS="ab" * 32)
    with pytest.raises(WrongConfiguration, match="LINK_KEYS"):
        _ = folder_settings(tmp_path / "data").signing_keys


def test_folder_remembers_its_bucket_but_not_the_keys(start, tmp_path, monkeypatch):
    first = start(STORAGE_TYPE="s3", S3_BUCKET_NAME="mine", MINIO_ENDPOINT="127.0.0.1:1", MINIO_SECRET_KEY="hush")
    assert start().s3_locations == first.s3_locations
    assert "hush" not in (tmp_path / "data/serve.json").read_text()
    with pytest.raises(WrongConfiguration, match="in a bucket"):
        start(STORAGE_TYPE="local")
    monkeypatch.setenv("S3_RAW_BUCKET", "target")
    command = folder_settings(tmp_path / "data")
    assert (command.storage_type, command.minio_endpoint, command.s3_locations) == (
        "s3",
        "127.0.0.1:1",
        first.s3_locations,
    )


def test_folder_with_pictures_refuses_a_bucket(start, tmp_path):
    (tmp_path / "data/blobs/raw-images").mkdir(parents=True)
    (tmp_path / "data/blobs/raw-images/one").touch()
    with pytest.raises(WrongConfiguration, match="STORAGE_TYPE"):
        start(STORAGE_TYPE="s3")


@pytest.mark.parametrize(
    ("variables", "endpoint", "region"),
    [
        ({"IMGPROXY_S3_ENDPOINT": "http://127.0.0.1:1", "IMGPROXY_S3_REGION": "auto"}, "http://127.0.0.1:1", "auto"),
        ({"IMGPROXY_S3_REGION": "eu-west-1"}, "https://s3.eu-west-1.amazonaws.com", "eu-west-1"),
        ({"AWS_REGION": "eu-north-1"}, "https://s3.eu-north-1.amazonaws.com", "eu-north-1"),
    ],
)
def test_imgproxy_variables_name_the_store_of_sources(start, capsys, variables, endpoint, region):
    settings = start(sources=["shop=s3://photos/"], **variables)
    assert (settings.storage_type, settings.minio_endpoint, settings.s3_region) == ("local", endpoint, region)
    assert "no effect" not in capsys.readouterr().err


def test_read_only_system_gets_its_temporary_files_in_the_data_folder(start, tmp_path, monkeypatch):
    def no_folder():
        raise FileNotFoundError

    monkeypatch.setattr(tempfile, "gettempdir", no_folder)
    monkeypatch.setattr(tempfile, "tempdir", None)
    monkeypatch.setenv("TMPDIR", "")
    start()
    assert tempfile.tempdir == os.environ["TMPDIR"] == str(tmp_path / "data/tmp")


def test_tokens_need_a_named_issuer(start):
    assert not start().has_issuer
    assert start(KEYCLOAK_URL="http://localhost:8080").has_issuer


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("BROKER", "redis"),
        ("KEYCLOAK_REALM", "x"),
        ("STORAGE_PATH", "/x"),
        ("S3_BUCKET_NAME", "mine"),
        ("MINIO_ENDPOINT", "a:1"),
    ],
)
def test_setting_without_effect_is_named(start, monkeypatch, name, value):
    warnings = []
    monkeypatch.setattr("common.config.setting_warnings.logger.warning", warnings.append)
    start(**{name: value})
    assert "".join(warnings).count(f"{name} has no effect") == 1


def test_rollback_file_has_what_is_still_in_the_write_ahead_log(tmp_path):
    with closing(sqlite3.connect(tmp_path / "images.db")) as database:
        database.executescript(
            "PRAGMA journal_mode = WAL; CREATE TABLE alembic_version AS SELECT '0026' AS version_num"
        )
        copy = save_rollback_file(tmp_path / "images.db", "0026")
    assert (copy.name, revision_of(copy)) == ("images-0026.db", "0026")


def test_only_a_start_that_makes_a_key_says_so(start, tmp_path):
    with capture_logs() as first:
        key = start().link_keys.get_secret_value()
    with capture_logs() as later:
        start()
        (tmp_path / "data").rename(tmp_path / "earlier")
        start(LINK_KEYS=key)
    assert ["LINK_KEYS" in line["event"] for line in first if "new signing key" in line["event"]] == [True]
    assert key not in str(first)
    assert "link key" not in str(later)
