"""A prepared lookup in SQLite runs on the event loop, so it must never block there."""

import asyncio
import sqlite3
import threading
from contextlib import closing

import pytest
from sqlalchemy import Integer, column, select, table

from common.adapters.sql.connections.database import Database
from common.errors import Unavailable

NUMBERS = select(table("numbers", column("number", Integer)))


@pytest.fixture
def other(tmp_path):
    """Another program's connection."""
    with closing(sqlite3.connect(tmp_path / "test.db", isolation_level=None)) as connection:
        connection.executescript("PRAGMA journal_mode = WAL; CREATE TABLE numbers (number)")
        connection.execute("INSERT INTO numbers VALUES (1)")
        yield connection


@pytest.fixture
async def database(tmp_path):
    database = Database(f"sqlite:///{tmp_path / 'test.db'}", 1, 60)
    yield database
    await database.close()


def lock_readers_out(connection):
    connection.executescript("PRAGMA locking_mode = EXCLUSIVE; UPDATE numbers SET number = 2")


async def test_a_lookup_needs_no_thread_and_no_writer_holds_it_up(database, other):
    threads = set(threading.enumerate())
    numbers = database.prepared(NUMBERS)
    other.executescript("BEGIN EXCLUSIVE; UPDATE numbers SET number = 2")
    assert await database.rows(numbers, {}) == [{"number": 1}]

    other.execute("COMMIT")
    assert await database.rows(numbers, {}) == [{"number": 2}]
    assert set(threading.enumerate()) <= threads


async def test_a_lookup_that_is_locked_out_waits_while_the_event_loop_goes_on(database, other):
    lock_readers_out(other)
    lookup = asyncio.create_task(database.rows(database.prepared(NUMBERS), {}))
    await asyncio.sleep(0.05)
    assert not lookup.done()

    other.close()
    assert await lookup == [{"number": 2}]


async def test_a_lookup_that_stays_locked_out_is_an_outage(database, other):
    lock_readers_out(other)
    database.time_limit_seconds = 0.05
    with pytest.raises(Unavailable):
        await database.rows(database.prepared(NUMBERS), {})
