"""A migration of SQLite fits into a small container, whose only writable place is the data folder."""

import asyncio
import sqlite3
import subprocess
import sys
from contextlib import closing

import pytest
from sqlalchemy import Engine, event

from common.adapters.sql.schema.migrate import upgrade
from tests.support.rows.data_folders import query
from tests.support.rows.earlier_rows import insert_row, old_row, on
from tests.support.servers.old_databases import upgrade_to

ROWS = 400
ROW_BYTES = 50_000
# Nothing lifts this limit again, so it needs a process of its own.
UPGRADE_WITH_LIMIT = f"""
import sqlite3, sys
from common.adapters.sql.schema.migrate import upgrade
sqlite3.connect(":memory:").execute("PRAGMA hard_heap_limit = {ROWS * ROW_BYTES * 3 // 4}").connection.close()
upgrade(sys.argv[1])"""


@pytest.fixture
async def folder(tmp_path):
    """With a database of 1.57.0."""
    await upgrade_to(url_in(tmp_path / "Ann's data"), "0054")
    return tmp_path / "Ann's data"


def url_in(folder):
    return f"sqlite:///{folder}/images.db"


def temporary_folder():
    with closing(sqlite3.connect(":memory:")) as connection:
        return connection.execute("PRAGMA temp_store_directory").fetchone()


@pytest.mark.slow
async def test_it_takes_less_memory_than_the_table_has_bytes(folder):
    def add_rows(connection):
        connection.exec_driver_sql("BEGIN")
        for _ in range(ROWS):
            insert_row(connection, old_row(request_id="r" * ROW_BYTES))
        connection.exec_driver_sql("COMMIT")

    await on(url_in(folder), add_rows)

    command = [sys.executable, "-c", UPGRADE_WITH_LIMIT, url_in(folder)]
    ended = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True)

    assert ended.returncode == 0, ended.stderr
    assert query(folder, "SELECT count(*) FROM renditions") == [(ROWS,)]


def test_its_temporary_files_lie_in_the_data_folder(folder):
    folders = []

    def note_folder(_connection, _cursor, statement, *_):
        if "DROP TABLE old_images" in statement:
            folders.append(temporary_folder())

    event.listen(Engine, "before_cursor_execute", note_folder)
    try:
        upgrade(url_in(folder))
    finally:
        event.remove(Engine, "before_cursor_execute", note_folder)

    assert (folders, temporary_folder()) == ([(str(folder),)], None)
