"""Rewriting a SQLite database beside other connections."""

import sqlite3
from contextlib import closing
from datetime import timedelta

import pytest
from sqlalchemy import event, text

from common.adapters.sql.connections import sqlite_files
from tests.support.rows.builders import image
from tests.support.servers.databases import opened, sqlite_database

HOUR = timedelta(hours=1)
# Its triggers reach the search index, as those of an upload do.
MARK_DELETED = text("UPDATE images SET deleted = true")


@pytest.fixture
async def store(tmp_path):
    async with opened(sqlite_database(tmp_path), 1, 60) as store:
        yield store


def test_a_rewrite_leaves_the_temporary_folder_of_other_connections_alone(tmp_path, monkeypatch):
    database = tmp_path / "it's.db"
    folders = []
    empty_log = sqlite_files._empty_log
    with closing(sqlite3.connect(database)) as other:
        other.executescript("PRAGMA secure_delete = OFF; CREATE TABLE t AS SELECT 'secret' AS a; DELETE FROM t")
        other.executescript("PRAGMA journal_mode = WAL")

        def watched(connection):
            folders.append(other.execute("PRAGMA temp_store_directory").fetchone())
            empty_log(connection)

        monkeypatch.setattr(sqlite_files, "_empty_log", watched)
        sqlite_files.rewrite(database)

        assert folders == [None, None]
        assert other.execute("SELECT * FROM t").fetchall() == []
        assert not any(b"secret" in each.read_bytes() for each in tmp_path.iterdir())


async def test_an_upload_follows_a_rewrite(store):
    def no_statements():
        yield from ()

    await store.database.run(no_statements)  # connects
    await store.database.rewrite_files()

    await store.add(added := image(), HOUR)
    assert await store.get(added.id)


async def test_a_single_write_follows_a_rewrite(store):
    await store.add(image(), HOUR)
    await store.database.execute(text("SELECT 1"))  # connects
    await store.database.rewrite_files()

    assert (await store.database.execute(MARK_DELETED)).rowcount == 1


async def test_a_transaction_follows_a_rewrite_that_got_the_lock_first(store, tmp_path):
    await store.add(image(), HOUR)

    @event.listens_for(store.database._engine.sync_engine, "before_cursor_execute")
    def rewrite_first(_connection, _cursor, statement, *_):
        if statement.startswith("BEGIN"):
            sqlite_files.rewrite(tmp_path / "images.db")

    async with store.database.transaction() as connection:
        assert (await connection.execute(MARK_DELETED)).rowcount == 1
