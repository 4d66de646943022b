"""What the SQL adapter promises beside the port: on outages, and on the way to the database."""

import asyncio
import gc
import sqlite3
import threading
import weakref
from collections.abc import Sequence
from contextlib import closing
from datetime import timedelta
from functools import partial
from pathlib import Path
from unittest.mock import Mock
from urllib.parse import urlsplit

import asyncpg
import pytest
from prometheus_client import REGISTRY
from sqlalchemy import event, exc, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.engine import open_engine
from common.adapters.sql.images import rows as image_rows
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.schema.migrate import upgrade
from common.domain.accounts.principal import Principal
from common.domain.diagnosis import Diagnosis
from common.domain.ids import uuid7
from common.domain.images.image import Image
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import AskedBy, ImageStatus
from common.domain.jobs.job import Job, jobs_of
from common.errors import Unavailable, WrongConfiguration
from gateway.images.list_images import list_images
from tests.support.rows.builders import image, image_of, several, with_rendition
from tests.support.rows.stored_rows import END_JOB, LOCK_JOB
from tests.support.servers.databases import OTHERS, execute, opened, patient, poll, postgres_database, transaction
from tests.support.servers.deliveries import until
from tests.support.servers.sockets import Server, free_port, silence

HOUR = timedelta(hours=1)
COMPLETE = f"""
UPDATE renditions SET outcome = 'completed', completed_at = now(), {END_JOB}, result_key = 'key', \
result_content_type = 'image/png',
    result_width = 1, result_height = 1, result_size_bytes = 1
WHERE id = $1
"""  # noqa: S608


async def test_a_closed_port_is_unavailable() -> None:
    async with opened(f"postgresql://u:secret@127.0.0.1:{free_port()}/d") as store:
        for call in (store.get(image().id), store.add(image(), HOUR), store.check(), store.take_due(1, HOUR)):
            with pytest.raises(Unavailable) as outage:
                await call
            assert outage.value.service == "database"
            assert "secret" not in outage.value.reason


async def test_a_server_that_refuses_the_session_is_unavailable(postgres_url):
    async with opened(urlsplit(postgres_url)._replace(path="/not_there").geturl()) as store:
        with pytest.raises(Unavailable) as outage:
            await store.get(image().id)

    assert "not_there" in outage.value.reason


async def test_a_server_that_never_responds_is_unavailable_within_the_limit() -> None:
    # Otherwise the driver's own limit could end the call, with the same error.
    async with (
        Server(silence) as server,
        opened(f"postgresql://u:p@{server.address}/d?connect_timeout=3600", 1, 0.3) as store,
    ):
        with pytest.raises(Unavailable, match="unavailable") as outage:
            await store.get(image().id)
        assert outage.value.reason == "no response in 0.3 s"


async def test_a_statement_that_hangs_is_unavailable_within_the_limit(database: str) -> None:
    new = image()
    async with opened(database, 1, 1) as store, transaction(database) as other:
        with patient(store):
            await store.add(new, HOUR)
        # given another session that holds the row
        await other.execute(LOCK_JOB, new.id)
        with pytest.raises(Unavailable) as outage:
            await store.claim(new.id, HOUR)
        assert outage.value.reason == "no response in 1 s"
        # then the connection was not lost to the pool, and nothing was claimed
        with patient(store):
            assert await store.get(new.id) == new


async def test_a_pool_used_up_is_unavailable_within_the_limit(database: str) -> None:
    new = image()
    async with opened(database, 1, 1) as store, transaction(database) as other:
        with patient(store):
            await store.add(new, HOUR)
        await other.execute(LOCK_JOB, new.id)
        responses = await asyncio.gather(*(store.claim(new.id, HOUR) for _ in range(5)), return_exceptions=True)
        assert [type(response) for response in responses] == [Unavailable] * 5


async def test_calls_of_all_kinds_share_a_checkout(database):
    async with opened(database, 1) as store:
        checkouts = []
        event.listen(store._engine.sync_engine, "checkout", lambda *_: checkouts.append(1))
        await asyncio.gather(store.get(image().id), store.check(), store.get(image().id))
        assert len(checkouts) == 1


async def test_connections_that_the_server_closed_cost_nothing(database: str) -> None:
    # given a pool of idle connections
    async with opened(database, 3) as store:
        idle = []
        event.listen(
            store._engine.sync_engine, "connect", lambda connection, _: idle.append(connection.driver_connection)
        )
        await asyncio.gather(*(store.get(image().id) for _ in range(3)))
        # when the server restarts, or somebody ends its sessions
        await execute(
            database,
            f"SELECT pg_terminate_backend(pid) {OTHERS}",
        )
        # A session leaves pg_stat_activity before its socket closes.
        await until(lambda: idle and all(each.is_closed() for each in idle), "the connections to close")
        # then no call notices
        await asyncio.gather(*(store.get(image().id) for _ in range(3)))


async def test_a_connection_that_breaks_in_mid_statement_costs_that_call(database: str) -> None:
    new = image()
    async with opened(database, 1) as store:
        await store.add(new, HOUR)
        async with transaction(database) as other:
            await other.execute(LOCK_JOB, new.id)
            claim = asyncio.create_task(store.claim(new.id, HOUR))
            await poll(database, f"SELECT count(pg_terminate_backend(pid)) {OTHERS} AND wait_event_type = 'Lock'", 1)
            with pytest.raises(Unavailable):
                await claim
        assert await store.claim(new.id, HOUR) is not None


@pytest.mark.parametrize(
    ("said", "expected"),
    [
        ("unable to perform operation on <TCPTransport closed=True>; the handler is closed", Unavailable),
        ("?", RuntimeError),
    ],
)
async def test_a_connection_that_uvloop_knows_to_be_closed_is_an_outage(
    database: str, said: str, expected: type[Exception], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def written_too_late(*_: object, **__: object) -> None:
        raise RuntimeError(said)

    async with opened(database) as store:
        await store.get(image().id)
        monkeypatch.setattr(asyncpg.Connection, "prepare", written_too_late)
        with pytest.raises(expected):
            await store.finish(image().id, 1)  # a statement that is not prepared yet


async def test_a_connection_that_the_server_is_just_ending_is_an_outage(
    database: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def refuse(*_: object) -> None:
        raise asyncpg.InternalClientError("cannot switch to state 12; another operation (2) is in progress")

    async with opened(database) as store:
        with monkeypatch.context() as patched:
            patched.setattr(asyncpg.Connection, "fetch", refuse)
            with pytest.raises(Unavailable):
                await store.get(image().id)
        # then the pool has replaced it
        assert await store.get(image().id) is None


async def test_a_cancelled_call_gives_its_connection_back(database: str) -> None:
    new = image()
    async with opened(database, 1) as store:
        await store.add(new, HOUR)
        async with transaction(database) as other:
            await other.execute(LOCK_JOB, new.id)
            claim = asyncio.create_task(store.claim(new.id, HOUR))
            await poll(database, f"SELECT count(*) {OTHERS} AND wait_event_type = 'Lock'", 1)
            claim.cancel()
            with pytest.raises(asyncio.CancelledError):
                await claim
        assert await store.get(new.id) == new


@pytest.mark.parametrize(
    ("query", "error"),
    [
        ("sslmode=nonsense", WrongConfiguration),
        ("sslmode=verify-full&sslrootcert=/nowhere/root.crt", Unavailable),
        ("sslmode=disable", None),
        ("sslmode=prefer", None),
    ],
)
async def test_sslmode_means_what_libpq_says(database: str, query: str, error: type[Exception] | None) -> None:
    async with opened(f"{database}?{query}") as store:
        if error is None:
            await store.check()
        else:
            with pytest.raises(error):
                await store.check()


async def test_the_other_name_of_the_scheme_is_known(database: str) -> None:
    async with opened(database.replace("postgresql://", "postgres://")) as store:
        await store.check()


async def test_a_database_that_takes_no_writes_is_unavailable(postgres_url: str, postgres_template: str) -> None:
    """As a standby is, to which an address may lead after a failover."""
    async with postgres_database(postgres_url, postgres_template) as database:
        await execute(database, f"ALTER DATABASE {urlsplit(database).path[1:]} SET default_transaction_read_only = on")
        async with opened(database) as store:
            with pytest.raises(Unavailable, match="database") as outage:
                await store.check()
            assert "read-only" in outage.value.reason
            assert outage.value.diagnosis is Diagnosis.READ_ONLY_DATABASE


async def test_a_missing_database_is_unavailable(database: str) -> None:
    async with opened(f"{database}_missing") as store:
        with pytest.raises(Unavailable) as outage:
            await store.check()
        assert "does not exist" in outage.value.reason


@pytest.mark.parametrize("filename", ["nul\x00.jpg", "lone \ud800.jpg"])
async def test_what_the_database_cannot_hold_is_a_bug_and_no_outage(database: str, filename: str) -> None:
    async with opened(database) as store:
        with pytest.raises((exc.DBAPIError, asyncpg.DataError, asyncpg.CharacterNotInRepertoireError)):
            await store.add(image(filename=filename), HOUR)


async def test_adding_an_image_twice_is_a_bug(database: str, sqlite_url: str) -> None:
    for url in (database, sqlite_url):
        async with opened(url) as store:
            new = image()
            await store.add(new, HOUR)
            with pytest.raises((exc.IntegrityError, asyncpg.UniqueViolationError)):
                await store.add(new, HOUR)


async def test_a_metric_says_how_much_of_the_quota_is_used(sqlite_url: str) -> None:
    def used() -> float:
        return REGISTRY.get_sample_value("image_processor_quota_used_ratio_sum") or 0

    before = used()
    async with opened(sqlite_url) as store:
        await store.add(image(size_bytes=60), HOUR, None, 100)

    assert used() - before == pytest.approx(0.6)


async def test_sqlite_makes_its_folder_and_keeps_what_it_committed(tmp_path: Path) -> None:
    url = f"sqlite:///{tmp_path / 'a 100% new' / 'folder?' / 'images.db'}"
    await asyncio.to_thread(upgrade, url)
    async with opened(url, time_limit_seconds=10) as store, store._engine.connect() as connection:
        pragmas = [
            (await connection.exec_driver_sql(f"PRAGMA {name}")).scalar()
            for name in ("journal_mode", "synchronous", "fullfsync", "foreign_keys", "busy_timeout", "temp_store")
        ]
    assert pragmas == ["wal", 2, 1, 1, 10_000, 2]


async def test_sqlite_locked_for_too_long_is_unavailable_and_then_works(sqlite_url: str) -> None:
    new = image()
    async with opened(sqlite_url, 1, 0.3) as store:
        with closing(sqlite3.connect(sqlite_url.removeprefix("sqlite:///"), isolation_level=None)) as other:
            other.execute("BEGIN IMMEDIATE")
            with pytest.raises(Unavailable) as outage:
                await store.add(new, HOUR)
            assert outage.value.service == "database"
            # readers do not wait for writers
            with patient(store):
                assert await store.get(new.id) is None
        with patient(store):
            await store.add(new, HOUR)
            assert await store.get(new.id) == new


@pytest.mark.parametrize("wanted", [{"name": "st"}, {"words": ["st"]}], ids=["name", "q"])
async def test_sqlite_finds_pictures_and_takes_uploads_during_a_slow_search(sqlite_url, monkeypatch, wanted):
    searching = threading.Event()
    may_end = threading.Event()

    def slowly(name):
        """Words of two letters scan.

        Other names pass, because an upload normalizes its name too.
        """
        if "Straße" in name:
            searching.set()
            may_end.wait(30)
        return name

    monkeypatch.setattr("common.adapters.sql.connections.engine.compared_name", slowly)
    monkeypatch.setattr("common.adapters.sql.connections.engine.searched_form", slowly)
    async with opened(sqlite_url, 1, 5) as store:
        may_end.set()
        first = (await store.add(image(filename="Straße.jpg"), HOUR)).image
        may_end.clear()
        searching.clear()
        search = asyncio.create_task(store.page(ListFilter(**wanted), before=None, limit=1))
        try:
            await until(searching.is_set, "the search to begin")
            assert await store.job(first.id) is not None
            await store.add(image(), HOUR)
            assert not search.done()
        finally:
            may_end.set()
            await asyncio.wait([search])


async def test_sqlite_lists_images_while_one_account_has_all_the_searches_that_it_may(sqlite_url):
    async with (
        opened(sqlite_url, 1, 5) as store,
        store.database.scanning(),
        store.database.scanning(),
        store.database.scanning(),
    ):
        first = (await store.add(image(), HOUR)).image

        assert [each.id for each in await store.page(ListFilter(), before=None, limit=1)] == [first.id]


async def test_sqlite_finds_pictures_during_a_slow_write(sqlite_url):
    async with opened(sqlite_url, 1, 5) as store:
        first = (await store.add(image(), HOUR)).image
        async with store.database.transaction():
            assert await store.job(first.id) is not None


async def test_sqlite_keeps_no_lock_for_a_write_that_was_cancelled(sqlite_url):
    new = image()
    async with opened(sqlite_url) as store:
        await store.add(new, HOUR)
        claimed = await store.claim(new.id, HOUR)
        with closing(sqlite3.connect(sqlite_url.removeprefix("sqlite:///"), isolation_level=None)) as other:
            other.execute("BEGIN IMMEDIATE")
            renewing = asyncio.create_task(store.renew(claimed.id, claimed.fence, HOUR))
            # It waits for the lock, so nobody will fetch the row that it returns.
            await asyncio.sleep(0.1)
            renewing.cancel()
            other.execute("ROLLBACK")
            await asyncio.wait([renewing])

            other.execute("BEGIN IMMEDIATE")
            assert other.in_transaction


async def test_sqlite_closes_a_connection_whose_opening_was_cancelled(sqlite_url, monkeypatch, recwarn):
    has_begun, may_go_on, made = threading.Event(), threading.Event(), []
    connect = sqlite3.connect

    def connect_slowly(*arguments, **named):
        connection = connect(*arguments, **named)
        made.append(weakref.ref(connection))
        has_begun.set()
        may_go_on.wait(10)
        return connection

    def is_dropped():
        gc.collect()
        return made[0]() is None

    monkeypatch.setattr(sqlite3, "connect", connect_slowly)
    opening = asyncio.create_task(open_engine(sqlite_url, 1, 10).connect().start())
    await until(has_begun.is_set, "the connection to be opened")
    opening.cancel()
    await asyncio.wait([opening])
    may_go_on.set()
    await until(is_dropped, "the connection to be dropped")

    assert not recwarn.list


async def test_sqlite_in_a_place_that_cannot_be_is_unavailable(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("not a folder")
    (tmp_path / "images.db").write_text("not a database, " * 1000)
    for path in (tmp_path / "file" / "images.db", tmp_path / "images.db"):
        async with opened(f"sqlite:///{path}") as store:
            with pytest.raises(Unavailable):
                await store.get(image().id)


async def test_a_deletion_locks_renditions_in_the_same_order_as_workers(database: str) -> None:
    # given renditions whose order in the table and in its index is not that of their ids
    upload, first, second = jobs_of(several("resize:3", "resize:2", "resize:1"))
    async with opened(database) as store:
        await store.add(image_of([upload]), HOUR)
        for rendition in (second, first):
            await store.add_rendition(rendition, None, HOUR, 10)
        async with transaction(database) as worker:
            await worker.execute(LOCK_JOB, first.id)
            # when
            deleting = asyncio.create_task(store.mark_deleted(upload.id, None, HOUR))
            await poll(database, f"SELECT count(*) {OTHERS} AND wait_event_type = 'Lock'", 1)
            # then the worker can go on
            locked = await worker.fetchval(f"{LOCK_JOB} SKIP LOCKED", second.id)
        assert await deleting is not None
    assert locked == second.id


async def test_a_picture_for_a_link_that_is_completed_while_it_gets_a_name_is_returned_as_completed(
    database: str,
) -> None:
    # given a picture that is being completed, without an event because it is only for a link
    upload, rendition = jobs_of(several("flip", "mirror"))
    async with opened(database) as store:
        await store.add(image_of([upload]), HOUR)
        await store.add_rendition(with_rendition(rendition, asked_by=AskedBy.LINK), None, HOUR, 10)
        async with transaction(database) as worker:
            await worker.execute(COMPLETE, rendition.id)
            # when
            naming = asyncio.create_task(
                store.add_rendition(with_rendition(rendition, id=uuid7()), "mirrored", HOUR, 10)
            )
            await poll(database, f"SELECT count(*) {OTHERS} AND wait_event_type = 'Lock'", 1)
            await worker.execute("COMMIT")
        named = await naming
    # then nobody waits for an event
    assert named is not None
    assert named.rendition.status is ImageStatus.COMPLETED


async def test_an_image_that_is_deleted_while_it_is_listed_is_left_out_and_the_list_goes_on(
    sqlite_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with opened(sqlite_url) as store:
        older, newer = [(await store.add(several("flip", "mirror"), HOUR)).image for _ in range(2)]
        whole = image_rows.whole_images

        async def after_the_deletion(connection: AsyncConnection, uploads: Sequence[Job]) -> list[Image]:
            await connection.execute(update(IMAGES).where(IMAGES.c.id == newer.id).values(deleted=True))
            return await whole(connection, uploads)

        monkeypatch.setattr("common.adapters.sql.images.listing.catalog.whole_images", after_the_deletion)
        listing = partial(list_images, Mock(**store.ports), Principal(subject=older.owner), ListFilter(), limit=1)

        first = await listing(after=None)
        second = await listing(after=first.last)

    assert first.items == []
    assert [each.id for each in second.items] == [older.id]
