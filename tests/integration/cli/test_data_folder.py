"""An operator's slips with the data folder of `serve`, on real files."""

import os
import shutil
import sqlite3
import stat
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

import pytest

from cli.one_process.settings import folder_settings
from cli.server import serve
from common.adapters.sql.connections.engine import MAX_IDLE_LOG_BYTES, connect_sqlite
from common.adapters.sql.schema.snapshot import open_snapshot
from common.adapters.sql.schema.snapshot_objects import list_objects
from common.config.settings import load
from common.errors import WrongConfiguration
from tests.support.rows.data_folders import DataFolder, files_in, query
from tests.support.running.commands import run_command

NOBODY = 65534


@pytest.fixture
def data(tmp_path):
    return DataFolder(tmp_path / "data")


@pytest.fixture
def start(monkeypatch, tmp_path, capsys):
    """Starts `serve` up to the moment at which it would listen, and returns its log."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("POSTGRES_URL", raising=False)
    monkeypatch.setattr(serve, "run", lambda name, settings, program: serve.migrate_with_rollback_file(settings))
    monkeypatch.setattr(serve, "configure_logging", lambda *_: None)

    def start(folder):
        capsys.readouterr()
        serve.run_serve(folder, "https://img.example.com", None, None, [], [])
        return capsys.readouterr().out

    return start


def command(folder, *words):
    return run_command(*words, "--data", str(folder), cwd=folder.parent)


def crash_after(folder, script):
    """Leaves the script's changes in the log alone, as a killed server does."""
    with closing(sqlite3.connect(folder / "images.db")) as database:
        database.executescript(script)
        left = {path: path.read_bytes() for path in folder.glob("images.db*")}
    for path, content in left.items():
        path.write_bytes(content)


def mode_of(path):
    return stat.S_IMODE(path.stat().st_mode)


@pytest.mark.slow
def test_only_a_start_with_a_new_database_warns(start, tmp_path):
    assert f"new, empty database in {tmp_path / 'dta'}. If you expected" in start(tmp_path / "dta")
    assert "empty database" not in start(tmp_path / "dta")
    (tmp_path / "dta/images.db").unlink()
    assert "restore a backup" in start(tmp_path / "dta")


def test_a_backup_has_the_results_of_an_image_without_its_original(data, tmp_path):
    image_id = data.add(b"one")
    assert command(data.path, "backup", "copy").returncode == 0
    data.run(lambda _, ports: ports.originals.delete_originals([image_id]))
    (data.path / f"blobs/raw-images/{image_id}").unlink()

    assert command(data.path, "backup", "copy").returncode == 0
    [result] = files_in(tmp_path / "copy/blobs")
    assert result.startswith(f"processed-images/{image_id}/")

    (data.path / "blobs" / result).unlink()
    lost = command(data.path, "backup", "other")
    assert (lost.returncode, result in lost.stderr, "--repair" in lost.stderr) == (1, True, False)


def test_start_warns_of_a_transferred_folder(start, data):
    assert "was transferred" not in start(data.path)
    (data.path / "transferred").touch()
    assert "was transferred" in start(data.path)


@pytest.mark.parametrize(("lost", "warning"), [(None, ""), ("blobs", "files of 1 of 1"), ("rows", "has no images")])
def test_start_warns_if_rows_and_pictures_differ(data, capsys, lost, warning):
    data.add(b"one")
    if lost == "blobs":
        shutil.rmtree(data.path / "blobs")
    elif lost == "rows":
        query(data.path, "DELETE FROM images")
    settings = folder_settings(data.path)
    capsys.readouterr()
    data.run(lambda _, ports: serve.warn_of_wrong_store(settings, ports))
    log = capsys.readouterr().out
    assert warning in log if lost else not log


def test_backup_over_a_crashed_server_is_refused_until_the_old_log_is_gone(start, data, tmp_path):
    image = data.add(b"one")
    command(data.path, "backup", str(tmp_path / "backup"))
    crash_after(data.path, "DELETE FROM images")
    shutil.copytree(tmp_path / "backup", data.path, dirs_exist_ok=True)
    before = files_in(data.path)

    with pytest.raises(WrongConfiguration, match=r"remove \S+images.db-wal"):
        start(data.path)
    for words in (["keys", "list"], ["keys", "add", "shop"], ["backup", str(tmp_path / "second")]):
        ended = command(data.path, *words)
        assert (ended.returncode, "images.db-wal" in ended.stderr) == (2, True)
    assert files_in(data.path) == before

    for suffix in ("-wal", "-shm"):
        (data.path / f"images.db{suffix}").unlink()
    start(data.path)
    assert query(data.path, "SELECT id FROM images") == [(image.hex,)]


def test_start_after_a_crash_applies_its_own_log(start, data):
    crash_after(data.path, "CREATE TABLE late AS SELECT 1")
    start(data.path)
    assert query(data.path, "SELECT * FROM late") == [(1,)]


@pytest.mark.parametrize("fault", [None, "NULL value in images.owner"])
def test_index_that_sqlite_3_44_cannot_check_is_no_damage_and_hides_none(data, monkeypatch, fault):
    unchecked = (
        "unable to validate the inverted index for FTS5 table main.image_trigrams: attempt to write a readonly database"
    )

    class Sqlite344(sqlite3.Connection):
        def execute(self, statement):
            limit = int(statement.removeprefix("PRAGMA quick_check").strip("()"))
            return super().execute(
                "SELECT * FROM (VALUES (?), (?)) WHERE column1 NOTNULL LIMIT ?", (unchecked, fault, limit)
            )

    monkeypatch.setattr(sqlite3, "connect", partial(sqlite3.connect, factory=Sqlite344))
    assert serve.find_damage(data.path / "images.db") == fault


def test_start_refuses_a_plain_copy_that_the_old_log_damages(start, data):
    plain_copy = (data.path / "images.db").read_bytes()
    query(data.path, "CREATE TABLE grown AS SELECT zeroblob(100000)")
    crash_after(data.path, "CREATE TABLE late AS SELECT 1")
    (data.path / "images.db").write_bytes(plain_copy)

    with pytest.raises(WrongConfiguration, match="is damaged") as refused:
        start(data.path)
    assert f"Keep {data.path}/images.db-wal" in str(refused.value)
    assert (data.path / "images.db").read_bytes() == plain_copy


@pytest.mark.slow
@pytest.mark.parametrize("first", ["serve", "keys", "backup"])
def test_folder_from_mkdir_becomes_private(start, data, tmp_path, first):
    folder = tmp_path / "made"
    folder.mkdir()
    folder.chmod(0o755)
    if first == "serve":
        start(folder)
    elif first == "keys":
        command(folder, "keys", "add", "shop")
    else:
        command(data.path, "backup", str(folder))
    assert (mode_of(folder), mode_of(folder / "images.db"), mode_of(folder / "blobs")) == (0o700, 0o600, 0o700)


def test_folder_with_other_files_keeps_its_mode_but_hides_the_servers(start, data):
    data.add(b"one")
    (data.path / "notes.txt").touch()
    for path in (data.path, *data.path.iterdir()):
        path.chmod(0o755)
    start(data.path)
    modes = [mode_of(data.path / name) for name in (".", "notes.txt", "images.db", "blobs", "link.key")]
    assert modes == [0o755, 0o755, 0o700, 0o700, 0o700]


def test_old_sqlite_is_named(start, data, tmp_path, monkeypatch):
    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 34, 1))
    with pytest.raises(WrongConfiguration, match=r"3\.34\.1, but 3\.35 or later"):
        start(tmp_path / "new")
    for words in (["keys", "list"], ["backup", str(tmp_path / "backup")]):
        assert "3.35 or later" in command(data.path, *words).stderr


def test_log_shrinks_after_it_has_grown(tmp_path):
    log = tmp_path / "images.db-wal"
    with closing(connect_sqlite(str(tmp_path / "images.db"), 1)) as database:
        database.execute(f"CREATE TABLE large AS SELECT zeroblob({2 * MAX_IDLE_LOG_BYTES})")
        assert log.stat().st_size > MAX_IDLE_LOG_BYTES
        database.execute("CREATE TABLE small (a)")
        assert log.stat().st_size <= MAX_IDLE_LOG_BYTES


@pytest.mark.slow
@pytest.mark.skipif(not Path("/proc/self/fd").exists(), reason="needs Linux to list open files")
def test_backup_of_many_copies_needs_no_temporary_file(data):
    data.add_lost_copy(b"copy")
    with closing(sqlite3.connect(data.path / "images.db")) as database:
        # Without indexes and triggers, the rows are quick to make.
        others = database.execute("SELECT group_concat(name) FROM pragma_table_info('images') WHERE name != 'id'")
        database.executescript(f"""
            CREATE TABLE many AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 70000)
                SELECT printf('%032x', i) AS id, {others.fetchall()[0][0]} FROM images, n;
            DROP TABLE images;
            CREATE TABLE images AS SELECT * FROM many;
        """)  # noqa: S608 - no input

    with (
        open_snapshot(data.path / "images.db", is_checked=True) as snapshot,
        closing(list_objects(snapshot)) as objects,
    ):
        assert next(objects).is_cache
        opened = []
        for handle in Path("/proc/self/fd").iterdir():
            with suppress(OSError):
                opened.append(handle.readlink().name)

    # SQLite's name for its temporary files.
    assert [name for name in opened if name.startswith("etilqs_")] == []


@pytest.mark.parametrize("closed", [".", ".env"])
def test_settings_in_a_working_folder_that_the_user_cannot_read(tmp_path, monkeypatch, closed):
    load()  # imports what it needs, while this process may still read it
    monkeypatch.chdir(tmp_path)
    (tmp_path / ".env").write_text("GATEWAY_PORT=4000")
    tmp_path.chmod(0o755)
    (tmp_path / closed).chmod(0)
    is_root = os.geteuid() == 0
    if is_root:
        os.setresuid(NOBODY, NOBODY, 0)
    try:
        if closed == ".":
            assert load().gateway_port == 3000
        else:
            with pytest.raises(WrongConfiguration, match=r"cannot read \S+\.env"):
                load()
    finally:
        if is_root:
            os.setresuid(0, 0, 0)
        tmp_path.chmod(0o700)
