"""Which commits wait for the disk: all that concern an upload, and none of a source's bookkeeping."""

import asyncio
import sqlite3
from contextlib import closing
from dataclasses import replace
from datetime import timedelta

import pytest
from sqlalchemy import bindparam, column, exc, insert, table, text

from common.adapters.sql.connections.database import Database
from common.domain.images.rendition import AskedBy
from common.domain.sources.variant import VariantId, VariantUse
from tests.contract.keyed_images import copy_at
from tests.support.rows.builders import image, rendition_of
from tests.support.rows.image_stores import RESULT
from tests.support.servers.databases import execute, opened, traced

HOUR = timedelta(hours=1)
# Records the setting with which each transaction that changed an image commits.
RECORDING = """
CREATE TABLE commits (number serial, setting text);
CREATE FUNCTION record_commit() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN INSERT INTO commits (setting) VALUES (current_setting('synchronous_commit')); RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER commits AFTER INSERT OR UPDATE ON images INITIALLY DEFERRED \
FOR EACH ROW EXECUTE FUNCTION record_commit();
CREATE CONSTRAINT TRIGGER commits AFTER INSERT OR UPDATE ON renditions
INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION record_commit();
CREATE CONSTRAINT TRIGGER commits AFTER INSERT OR DELETE ON variants
INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION record_commit();
"""
NUMBERS = table("numbers", column("number"))


def synced_commits(ran):
    """For each commit in SQLite's trace of one connection, whether it was synced."""
    level = None
    commits = []
    for statement in ran:
        if statement.startswith("PRAGMA synchronous"):
            level = statement.split()[-1]
        elif statement == "COMMIT":
            commits.append(level == "FULL")
    return commits


@pytest.fixture(params=["sqlite", "postgres"])
def url(request):
    return request.getfixturevalue("sqlite_url" if request.param == "sqlite" else "database")


@pytest.fixture
async def watched(url):
    """A store with one connection, and a function that returns whether the last commit waited for the disk."""
    is_postgres = url.startswith("postgres")
    if is_postgres:
        await execute(url, f"TRUNCATE renditions, images; {RECORDING}")

    async def was_synced():
        if not is_postgres:
            return synced_commits(ran)[-1]
        return (
            await store.execute(text("SELECT setting FROM commits ORDER BY number DESC LIMIT 1"))
        ).scalar_one() == "on"

    try:
        with traced() as ran:
            async with opened(url, 1) as store:
                yield store, was_synced
    finally:
        if is_postgres:
            await execute(url, "DROP FUNCTION record_commit CASCADE; DROP TABLE commits")


async def test_only_a_sources_bookkeeping_is_written_without_waiting_for_the_disk(watched):
    store, was_synced = watched
    upload = image()
    copy = copy_at()
    link = rendition_of(upload, "resize:2", asked_by=AskedBy.LINK)
    variant = VariantId.of(copy.id, "flip")
    picture = replace(RESULT, color="#ff0000", thumbhash="abcd")
    uses = {variant: VariantUse(1, copy.created_at)}

    for of_source, of_owner in (
        (lambda: store.add_source_copy(copy), lambda: store.add(upload, HOUR)),
        (lambda: store.record("shop", uses, 1, 9), lambda: store.add_rendition(link, None, HOUR, 9)),
        (lambda: store.mark_used("shop", [copy.id], 1), lambda: store.mark_queued(link.id, 0, HOUR)),
        (lambda: store.lend_placeholders({copy.id: (True, picture)}), lambda: store.claim_next(HOUR, link.lane)),
        (lambda: store.ports["variants"].remove([variant]), lambda: store.complete(link.id, 1, RESULT)),
    ):
        await of_source()
        assert not await was_synced()
        assert await of_owner()
        assert await was_synced()


@pytest.fixture
async def numbers(tmp_path):
    """A function that inserts a number on SQLite, one that returns those that are committed, and the trace."""
    path = tmp_path / "test.db"
    database = Database(f"sqlite:///{path}", 1, 60)
    inserting = database.prepared(insert(NUMBERS).values(number=bindparam("new")))
    with closing(sqlite3.connect(path, isolation_level=None)) as other, traced() as ran:
        other.executescript("PRAGMA journal_mode = WAL; CREATE TABLE numbers (number UNIQUE)")
        yield (
            lambda number, **options: database.rows(inserting, {"new": number}, **options),
            lambda: {number for (number,) in other.execute("SELECT number FROM numbers")},
            ran,
        )
        await database.close()


async def test_sqlite_shares_a_commit_and_syncs_it_if_one_write_is_durable(numbers):
    add, committed, ran = numbers
    await asyncio.gather(*(add(number, durable=False) for number in range(5)))
    await asyncio.gather(*(add(number, durable=number == 7) for number in range(5, 10)))

    assert (committed(), synced_commits(ran)) == (set(range(10)), [False, True])


async def test_sqlite_fails_only_the_wrong_write_of_a_shared_commit(numbers):
    add, committed, _ = numbers
    ends = await asyncio.gather(add(1), add(1), add(2), return_exceptions=True)

    assert ([isinstance(end, exc.IntegrityError) for end in ends], committed()) == ([False, True, False], {1, 2})


async def test_sqlite_commits_what_it_confirms_beside_a_cancelled_write(numbers):
    add, committed, ran = numbers
    for steps in range(8):
        cancelled = asyncio.create_task(add(-1 - steps, durable=False))
        kept = asyncio.create_task(add(steps))
        for _ in range(steps):
            await asyncio.sleep(0)
        cancelled.cancel()
        await kept
        assert (steps in committed(), synced_commits(ran)[-1]) == (True, True)
