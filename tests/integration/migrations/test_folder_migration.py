"""Every command that migrates a data folder first copies its database, and says where the copy is."""

import pytest

from common.adapters.sql.connections.sqlite_files import revision_of
from tests.support.released import LAST_RELEASE_OF_1
from tests.support.released.archives import unpack
from tests.support.released.record import RECORDS
from tests.support.running.commands import run_command
from tests.support.servers.sockets import free_port

pytestmark = pytest.mark.slow

RELEASE_2_0 = "a963e365"


@pytest.mark.parametrize(
    ("release", "words"),
    [
        (LAST_RELEASE_OF_1, "standalone --once --port 0"),
        (LAST_RELEASE_OF_1, "keys add shop --data data"),
        (LAST_RELEASE_OF_1, "export exported"),
        (RELEASE_2_0, "migrate"),
    ],
)
def test_a_command_migrates_only_with_a_copy(tmp_path, monkeypatch, release, words):
    monkeypatch.delenv("POSTGRES_URL", raising=False)
    unpack(RECORDS / release / "embedded.tar.xz", tmp_path)
    folder = tmp_path / "data"
    before = revision_of(folder / "images.db")
    environment = {"MODE": "embedded", "DATA_DIR": str(folder), "GATEWAY_PORT": str(free_port())}

    ended = run_command(*words.split(), environment=environment, cwd=tmp_path)

    assert revision_of(folder / "images.db") > before, ended.stderr
    assert revision_of(folder / f"images-{before}.db") == before
    assert f"images-{before}.db" in ended.stdout + ended.stderr
