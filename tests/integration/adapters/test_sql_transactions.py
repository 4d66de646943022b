"""The SQL adapter's calls of several statements happen wholly or not at all.

They leave their connection as they found it.
"""

import asyncio
import sqlite3
from collections.abc import AsyncIterator
from contextlib import closing
from datetime import timedelta
from typing import Any
from unittest.mock import patch

import asyncpg
import pytest
from sqlalchemy import event, exc

from common.adapters.sql.images.adding.new_images import ImageInserter
from common.adapters.sql.images.adding.owner_limits import ROWS_PER_COMMIT
from common.domain.images.image import IdempotencyKey
from common.errors import IdempotencyMismatch, QuotaExceeded, Unavailable
from tests.support.rows.builders import image
from tests.support.rows.stores import SqlStores
from tests.support.servers.databases import OTHERS, execute, opened, patient, poll, transaction

HOUR = timedelta(hours=1)
KEY = IdempotencyKey(text="a key", fingerprint="1" * 64)
USE_KEY = (
    "INSERT INTO idempotency_keys (owner, key, fingerprint, image_id, created_at) "
    "VALUES ('alice', 'a key', '2', {}, {})"
)
ADD_ROW = """
INSERT INTO images (id, owner, filename, content_type, size_bytes, sha256, width, height, priority, version,
                    is_original_only, created_at, updated_at, request_id)
VALUES ($1, 'alice', 'cat.jpg', 'image/jpeg', 1, '0', 1, 1, 'normal', 1, true, now(), now(), '')
"""
WAITING = f"SELECT count(*) {OTHERS} AND wait_event_type = 'Lock'"


@pytest.fixture
async def emptied(database: str) -> str:
    await execute(database, "TRUNCATE renditions, images, deletions, totals, total_changes, idempotency_keys")
    return database


@pytest.fixture(params=["sqlite_url", "emptied"])
def url(request: pytest.FixtureRequest) -> str:
    return str(request.getfixturevalue(request.param))


@pytest.fixture
async def store(url: str) -> AsyncIterator[SqlStores]:
    """One without images and with one connection."""
    async with opened(url, 1) as empty:
        yield empty


async def number_of(store: SqlStores, table: str) -> int:
    async with store._from_pool(store._engine) as connection:
        # ours
        return int((await connection.exec_driver_sql(f"SELECT count(*) FROM {table}")).scalar_one())  # noqa: S608


async def is_in_transaction(store: SqlStores) -> bool:
    """The pool's one connection, as the driver sees it; and it still commits what it is given."""
    async with store._from_pool(store._engine) as connection:
        raw: Any = (await connection.get_raw_connection()).driver_connection
        if isinstance(raw, asyncpg.Connection):
            return raw.is_in_transaction()
        return bool(raw.in_transaction or raw.isolation_level is not None)


async def test_the_connection_is_in_autocommit_again_however_a_transaction_ends(store: SqlStores) -> None:
    first = (await store.add(image(), HOUR, KEY)).image
    assert not await is_in_transaction(store)
    await store.add(image(), HOUR, KEY)
    assert not await is_in_transaction(store)
    with pytest.raises(IdempotencyMismatch):
        await store.add(image(), HOUR, IdempotencyKey(text=KEY.text, fingerprint="2"))
    assert not await is_in_transaction(store)
    with pytest.raises((exc.IntegrityError, asyncpg.UniqueViolationError)):
        await store.add(first, HOUR, IdempotencyKey(text="another", fingerprint="3"))
    assert not await is_in_transaction(store)
    await store.mark_deleted(first.id, "bob", HOUR)
    assert not await is_in_transaction(store)
    await store.mark_deleted(first.id, "alice", HOUR)
    assert not await is_in_transaction(store)


async def test_a_row_that_cannot_be_stored_uses_no_key(store: SqlStores) -> None:
    taken = (await store.add(image(), HOUR)).image
    with pytest.raises((exc.IntegrityError, asyncpg.UniqueViolationError)):
        await store.add(taken, HOUR, KEY)
    assert await number_of(store, "idempotency_keys") == 0


@pytest.mark.parametrize(
    "fatal", [Unavailable("database", "gone"), asyncio.CancelledError()], ids=["error", "cancelled"]
)
async def test_a_call_that_breaks_between_its_statements_changes_nothing(
    store: SqlStores, fatal: BaseException
) -> None:
    kept = (await store.add(image(), HOUR, KEY)).image

    @event.listens_for(store._engine.sync_engine, "before_cursor_execute")
    def break_last(_connection: Any, _cursor: Any, statement: str, *_: Any) -> None:
        if statement.startswith("INSERT INTO events"):
            raise fatal

    new = image()
    with patch.object(ImageInserter, "try_insert", side_effect=fatal), pytest.raises(type(fatal)):
        await store.add(new, HOUR, IdempotencyKey(text="another", fingerprint="3"))
    with pytest.raises(type(fatal)):
        await store.mark_deleted(kept.id, "alice", HOUR)
    event.remove(store._engine.sync_engine, "before_cursor_execute", break_last)

    assert (await number_of(store, "images"), await number_of(store, "idempotency_keys")) == (1, 1)
    assert (await number_of(store, "renditions"), await number_of(store, "deletions")) == (1, 0)
    assert await store.get(kept.id) == kept
    assert not await is_in_transaction(store)
    assert (await store.add(new, HOUR, IdempotencyKey(text="another", fingerprint="3"))).image == new


@pytest.mark.parametrize("end", ["rolled back", "killed"])
async def test_a_key_is_free_where_who_was_using_it_comes_to_nothing(emptied: str, end: str) -> None:
    new = image()
    async with opened(emptied, 1) as store, transaction(emptied) as other:
        await other.execute(USE_KEY.format("gen_random_uuid()", "now()"))
        adding = asyncio.create_task(store.add(new, HOUR, KEY))
        await poll(emptied, WAITING, 1)
        if end == "rolled back":
            await other.execute("ROLLBACK")
        else:
            await execute(emptied, f"SELECT pg_terminate_backend({other.get_server_pid()})")
        assert (await adding).image == new


async def test_a_key_is_the_first_ones_where_that_commits(emptied: str) -> None:
    first = image()
    async with opened(emptied, 1) as store, transaction(emptied) as other:
        await store.add(first, HOUR)
        await other.execute(USE_KEY.format("$1", "now()"), first.id)
        adding = asyncio.create_task(store.add(image(), HOUR, IdempotencyKey(text=KEY.text, fingerprint="2")))
        await poll(emptied, WAITING, 1)
        await other.execute("COMMIT")
        assert (await adding).image == first


async def test_a_deletion_waits_for_the_upload_that_is_using_its_key(emptied: str) -> None:
    async with opened(emptied, 2) as store:
        first = (await store.add(image(), HOUR, KEY)).image
        async with transaction(emptied) as other:
            # given a replay in the middle of its transaction
            await other.execute(
                USE_KEY.format("gen_random_uuid()", "now()")
                + " ON CONFLICT (owner, key) DO UPDATE SET key = 'x' WHERE false"
            )
            deleting = asyncio.create_task(store.mark_deleted(first.id, None, HOUR))
            await poll(emptied, WAITING, 1)
            # then readers still find the image, and so may the replay
            assert await store.get(first.id) == first
            await other.execute("COMMIT")
            assert await deleting is not None
        second = (await store.add(image(), HOUR, KEY)).image
        assert second.id != first.id


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
async def test_a_revocation_waits_for_the_upload_that_is_under_way(emptied: str, end: str) -> None:
    """Whose caller has gone: the database is still at work."""
    new = image()
    async with opened(emptied, 2) as store:
        async with transaction(emptied) as other:
            await other.execute(ADD_ROW, new.id)
            revoking = asyncio.create_task(store.resolve_add(new, -HOUR))
            await poll(emptied, WAITING, 1)
            await other.execute(end)
            found = await revoking
        assert (found is not None) is (end == "COMMIT")
        assert await store.get(new.id) == found
        marked = await store.take_due_deletions(10, HOUR)
        assert [row.id for row in marked] == ([] if end == "COMMIT" else [new.id])


async def test_an_upload_that_waits_too_long_for_a_key_is_unavailable_and_leaves_nothing(emptied: str) -> None:
    new = image()
    async with opened(emptied, 1, 0.5) as store:
        async with transaction(emptied) as other:
            await other.execute(USE_KEY.format("gen_random_uuid()", "now()"))
            with pytest.raises(Unavailable):
                await store.add(new, HOUR, KEY)
        await poll(emptied, f"SELECT count(*) {OTHERS} AND state = 'active'", 0)
        with patient(store):
            assert await store.get(new.id) is None
        assert await number_of(store, "idempotency_keys") == 0


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
async def test_sqlite_uploads_with_a_key_wait_for_each_other(sqlite_url: str, end: str) -> None:
    new = image()
    first = image()
    begun = asyncio.Event()
    async with opened(sqlite_url, 1) as store:
        await store.add(first, HOUR)

        @event.listens_for(store._engine.sync_engine, "before_cursor_execute")
        def begin(*_: Any) -> None:
            begun.set()

        with closing(sqlite3.connect(sqlite_url.removeprefix("sqlite:///"), isolation_level=None)) as other:
            other.execute("BEGIN IMMEDIATE")
            other.execute(USE_KEY.format("?", "'9999-01-01'"), (first.id.hex,))
            adding = asyncio.create_task(store.add(new, HOUR, IdempotencyKey(text=KEY.text, fingerprint="2")))
            await begun.wait()
            other.execute(end)
        assert (await adding).image == (first if end == "COMMIT" else new)


async def test_sqlite_locked_for_too_long_uses_no_key_and_then_works(sqlite_url: str) -> None:
    new = image()
    async with opened(sqlite_url, 1, 0.3) as store:
        with closing(sqlite3.connect(sqlite_url.removeprefix("sqlite:///"), isolation_level=None)) as other:
            other.execute("BEGIN IMMEDIATE")
            with pytest.raises(Unavailable):
                await store.add(new, HOUR, KEY)
        with patient(store):
            assert (await store.add(new, HOUR, KEY)).image == new
        assert not await is_in_transaction(store)


async def test_several_gateways_at_once_do_not_get_past_a_quota(url: str) -> None:
    async def fill(store: SqlStores) -> int:
        added = 0
        while True:
            try:
                await store.add(image(size_bytes=10), HOUR, None, 255)
            except QuotaExceeded:
                return added
            added += 1

    async with opened(url) as first, opened(url) as second, opened(url) as third:
        added = await asyncio.gather(*(fill(store) for store in (first, second, third)))
        assert sum(added) == (await first.usage("alice")).images == 25


async def test_a_crowd_of_uploads_does_not_go_before_another_owner(url: str) -> None:
    added = []

    async def add(store: SqlStores, owner: str) -> None:
        added.append((await store.add(image(owner=owner), HOUR)).image.owner)

    async with opened(url, 1) as store:
        await store.check()
        await asyncio.gather(*(add(store, owner) for owner in ["alice"] * 20 + ["bob"]))

    # On SQLite, he shares the commit of her first uploads.
    assert added.index("bob") <= (ROWS_PER_COMMIT if url.startswith("sqlite") else 2)


@pytest.mark.parametrize("is_unavailable", [False, True])
async def test_uploads_wait_for_each_other_unless_the_database_is_unavailable(
    sqlite_url: str, monkeypatch: pytest.MonkeyPatch, is_unavailable: bool
) -> None:
    tried = 0

    async def slow(*_: Any) -> bool:
        nonlocal tried
        tried += 1
        await asyncio.sleep(0.02)
        if is_unavailable:
            raise Unavailable("database", "no answer")
        return True

    async with opened(sqlite_url, 1, 0.05) as store:
        monkeypatch.setattr(store.database, "run", slow)
        ends = await asyncio.gather(
            *(store.add(image(), HOUR) for _ in range(10 * ROWS_PER_COMMIT)), return_exceptions=True
        )

    assert {isinstance(end, Unavailable) for end in ends} == {is_unavailable}
    assert (tried < len(ends)) is is_unavailable
