"""PostgreSQL is migrated while others use it: beside their locks, through interruptions, and while keys change."""

import asyncio
from contextlib import asynccontextmanager
from itertools import count

import asyncpg
import pytest
import structlog
from alembic import command

from common.adapters.sql.schema import migration_sessions
from common.adapters.sql.schema.migrate import config_for, head_revision, upgrade
from common.errors import Unavailable
from migrations import online
from tests.support.polling import eventually
from tests.support.servers.databases import execute, opened, poll, postgres_database, transaction
from tests.support.servers.old_databases import add_images, schema_of, upgrade_to

pytestmark = pytest.mark.slow

INVALID_INDEXES = "SELECT count(*) FROM pg_index WHERE NOT indisvalid"
BUILDS_THAT_WAIT = (
    "SELECT count(*) FROM pg_stat_progress_create_index WHERE datname = current_database() AND current_locker_pid > 0"
)
WAITS_FOR_A_LOCK = "migration is waiting for a lock, and will try again"


@pytest.fixture(scope="module")
async def template(server):
    """Thirty images at the revision of 0.7.0."""
    async with postgres_database(server) as url:
        await upgrade_to(url, "0019")
        await add_images(url, 30, waiting=30)
        yield url


@pytest.fixture
async def url(server, template, monkeypatch):
    """A copy of the template, whose images make two batches."""
    monkeypatch.setattr(online, "BATCH_ROWS", 20)
    async with postgres_database(server, template) as url:
        yield url


@pytest.fixture
def logs(monkeypatch):
    capture = structlog.testing.LogCapture()
    for module in (online, migration_sessions):
        monkeypatch.setattr(module, "log", structlog.BoundLogger(None, [capture], {}))
    return capture.entries


@asynccontextmanager
async def migrating(url):
    """Runs an upgrade during the block, and waits for it afterwards."""
    running = asyncio.ensure_future(asyncio.to_thread(upgrade, url))
    try:
        yield running
    finally:
        await running


async def logged(logs, event, times=1):
    async def entries():
        found = [each for each in logs if each["event"] == event]
        return found if len(found) >= times else None

    return (await eventually(entries, event))[-1]


async def fetch(url, query):
    async with transaction(url) as session:
        return [tuple(row) for row in await session.fetch(query)]


async def test_requests_go_on_while_a_dump_holds_its_lock(url, logs):
    async with migrating_beside(url, "SET application_name = pg_dump; LOCK images IN ACCESS SHARE MODE") as dump:
        waiting = await logged(logs, WAITS_FOR_A_LOCK, times=2)
        assert f"{dump.get_server_pid()} pg_dump" in waiting["sessions"]
        await execute(url, "SET lock_timeout = '20s'; UPDATE images SET version = version + 1")

    assert await fetch(url, "SELECT version_num FROM alembic_version") == [(head_revision(),)]


@asynccontextmanager
async def migrating_beside(url, statements):
    """Yields a session that has run the statements in a transaction, which is committed after the block."""
    async with transaction(url) as session:
        await session.execute(statements)
        async with migrating(url):
            try:
                yield session
            finally:
                await session.execute("COMMIT")


async def test_an_index_build_says_whom_it_waits_for_and_blocks_no_write(url, logs, monkeypatch):
    monkeypatch.setattr(migration_sessions, "PROGRESS_SECONDS", 0.05)
    database = (await fetch(url, "SELECT current_database()"))[0][0]
    await execute(url, f"ALTER DATABASE {database} SET lock_timeout = '1ms'")

    async with migrating_beside(url, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1") as old_snapshot:

        async def reports():
            return [each for each in logs if each.get("waiting_for_session") == old_snapshot.get_server_pid()]

        assert (await eventually(reports, "a report of the build"))[0]["index"] == "images_turn"
        await execute(url, "SET lock_timeout = '20s'; UPDATE images SET version = version + 1")


async def test_dropping_an_index_says_whom_it_waits_for(url, logs, monkeypatch):
    monkeypatch.setattr(migration_sessions, "PROGRESS_SECONDS", 0.05)
    await upgrade_to(url, "0045")

    async with migrating_beside(url, "LOCK images IN ACCESS SHARE MODE") as dump:
        assert (await logged(logs, "migration is dropping an index"))["waiting_for_session"] == dump.get_server_pid()


async def test_an_invalid_index_is_built_again(url):
    async with transaction(url) as old_snapshot:
        await old_snapshot.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        interrupted = asyncio.ensure_future(asyncio.to_thread(upgrade, url))
        await poll(url, BUILDS_THAT_WAIT, 1)
        await execute(
            url, "SELECT pg_cancel_backend(pid) FROM pg_stat_progress_create_index WHERE datname = current_database()"
        )
        with pytest.raises(Unavailable):
            await interrupted
    assert await fetch(url, INVALID_INDEXES) == [(1,)]

    await upgrade_to(url, "0020")  # a later revision drops the index

    assert await fetch(url, INVALID_INDEXES) == [(0,)]
    assert await fetch(url, "SELECT count(*) FROM pg_indexes WHERE indexname = 'images_turn'") == [(1,)]


async def test_the_build_of_a_killed_run_is_waited_for(url, logs, monkeypatch):
    """PostgreSQL goes on with a statement whose client is gone."""
    index_id = "SELECT 'images_job_turn'::regclass::oid"
    kept = []
    run_revisions = command.upgrade

    def note_index(config, revision):
        """A later revision drops it."""
        connection = config.attributes["connection"]
        run_revisions(config_for(connection), "0041")
        kept.extend(connection.exec_driver_sql(index_id))
        run_revisions(config, revision)

    await upgrade_to(url, "0041")
    await execute(url, "UPDATE alembic_version SET version_num = '0040'; DROP INDEX images_job_turn")
    async with transaction(url) as old_snapshot:
        await old_snapshot.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        orphan = asyncio.ensure_future(
            execute(url, "CREATE INDEX CONCURRENTLY IF NOT EXISTS images_job_turn ON images (turn, id)")
        )
        await poll(url, BUILDS_THAT_WAIT, 1)
        built = await fetch(url, index_id)
        monkeypatch.setattr(command, "upgrade", note_index)
        async with migrating(url):
            try:
                await logged(logs, "waiting for another migration")
            finally:
                await old_snapshot.execute("COMMIT")
        await orphan

    assert kept == built
    assert await fetch(url, INVALID_INDEXES) == [(0,)]


async def test_runs_that_are_interrupted_after_each_commit_give_the_same_database(server, template, url, monkeypatch):
    async def contents(url):
        folders = await fetch(url, "SELECT * FROM image_folders ORDER BY owner, depth, folder, image_id")
        async with opened(url, 1) as store:
            usage = await store.usage("owner-1")
        texts = await fetch(url, "SELECT * FROM image_texts ORDER BY image_id")
        turns = await fetch(url, "SELECT id, turn FROM renditions ORDER BY id")
        return await schema_of(url), texts, usage, folders, turns

    async with postgres_database(server, template) as undisturbed:
        await asyncio.to_thread(upgrade, undisturbed)
        expected = await contents(undisturbed)
    commit = online.commit

    def interrupt_after(commits):
        made = count(1)

        def interrupted_commit():
            commit()
            if next(made) == commits:
                raise InterruptedError

        monkeypatch.setattr(online, "commit", interrupted_commit)

    # Each run gets one commit further into the revision than the run before.
    commits = 1
    interruptions = 0
    while (before := await fetch(url, "SELECT version_num FROM alembic_version")) != [(head_revision(),)]:
        interrupt_after(commits)
        with pytest.raises(Unavailable):
            await asyncio.to_thread(upgrade, url)
        commits = commits + 1 if await fetch(url, "SELECT version_num FROM alembic_version") == before else 1
        interruptions += 1

    assert interruptions > 15
    assert await contents(url) == expected


async def test_a_key_that_changes_while_it_is_copied_has_only_its_new_folders(url, logs, monkeypatch):
    await upgrade_to(url, "0021")
    loop = asyncio.get_running_loop()
    in_batches = online.in_batches
    monkeypatch.setattr(online, "PROGRESS_SECONDS", 0)
    moving = await asyncpg.connect(url)

    def move_first(*arguments):
        monkeypatch.setattr(online, "in_batches", in_batches)
        # The triggers are there, and no key is copied yet.
        online.commit()
        asyncio.run_coroutine_threadsafe(moving.execute("BEGIN; UPDATE images SET key = 'new/' || id"), loop).result()
        online.begin()
        in_batches(*arguments)

    monkeypatch.setattr(online, "in_batches", move_first)
    async with migrating(url):
        try:
            await logged(logs, WAITS_FOR_A_LOCK)
            await moving.execute("COMMIT")
        finally:
            await moving.close()

    assert await fetch(url, "SELECT folder, count(*) FROM image_folders GROUP BY 1 ORDER BY 1") == [
        ("", 60),
        ("new/", 60),
    ]
    progress = [(each["done"], each["total"]) for each in logs if each["event"] == "migration is going through rows"]
    assert progress == [(20, 30), (30, 30)] * 4  # keys, texts, sources' sizes, and the texts' search forms
