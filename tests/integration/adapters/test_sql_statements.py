"""What a call to the SQL adapter costs: round trips and transactions.

How the rows are found: see test_query_plans.py.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from datetime import timedelta
from itertools import groupby
from typing import Any
from unittest.mock import patch
from urllib.parse import urlsplit

from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.engine import REFRESH_SCHEMA
from common.domain.images.change import Change
from common.domain.images.image import IdempotencyKey
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import ImageStatus
from common.errors import IdempotencyMismatch
from tests.support.rows.builders import cause, image
from tests.support.rows.stores import SqlStores
from tests.support.servers.databases import opened, traced
from tests.support.servers.sockets import Server, proxy_to

HOUR = timedelta(hours=1)


@asynccontextmanager
async def counted(url: str) -> AsyncIterator[tuple[SqlStores, list[bytes]]]:
    """A store of one connection, and what that sends: an item a round trip."""
    parts = urlsplit(url)
    forward = proxy_to(parts.hostname or "", parts.port or 5432)
    sent: list[bytes] = []

    async def recorded(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        read = reader.read

        async def recording(n: int = -1) -> bytes:
            data = await read(n)
            sent.append(data)
            return data

        reader.read = recording  # type: ignore[method-assign]  # what the proxy reads is what the client sends
        await forward(reader, writer)

    async with Server(recorded) as server:
        through = parts._replace(netloc=f"{parts.username}:{parts.password}@{server.address}").geturl()
        async with opened(through, 1) as store:
            yield store, sent


async def test_a_call_is_one_round_trip_and_a_transaction_its_statements_and_two(database: str) -> None:
    async with counted(database) as (store, sent):

        async def life() -> dict[str, int]:
            new = image()
            keyed = image()
            trips = {}
            key, other = (IdempotencyKey(text=str(keyed.id), fingerprint=text) for text in "12")
            calls: dict[str, Callable[[], Awaitable[Any]]] = {
                "add": lambda: store.add(new, HOUR),
                "get": lambda: store.get(new.id),
                "page": lambda: store.page(
                    ListFilter(owner="alice", status=ImageStatus.FAILED), before=new.id, limit=20
                ),
                "mark_queued": lambda: store.mark_queued(new.id, 0, HOUR),
                "claim": lambda: store.claim(new.id, HOUR),
                "renew": lambda: store.renew(new.id, 1, HOUR),
                "requeue": lambda: store.requeue(new.id, 1, HOUR, cause("away"), outage=False),
                "take_due": lambda: store.take_due(1, HOUR),
                "add with a key": lambda: store.add(keyed, HOUR, key),
                "add again": lambda: store.add(image(), HOUR, key),
                "add another": lambda: store.add(image(), HOUR, other),
                "mark_deleted": lambda: store.mark_deleted(keyed.id, "alice", HOUR),
                "mark_deleted again": lambda: store.mark_deleted(keyed.id, "alice", HOUR),
                "get after transactions": lambda: store.get(new.id),
                "remove": lambda: store.remove(keyed.id),
            }
            for name, call in calls.items():
                sent.clear()
                try:
                    await call()
                except IdempotencyMismatch:
                    assert name == "add another"
                trips[name] = len(sent)
            return trips

        first = await life()
        # then, once connected and with its statements prepared
        again = await life()
    assert first.keys() == again.keys()
    assert {name: trips for name, trips in again.items() if trips != 1} == {
        # whether failures are rare, and the images; a page that has any also reads their renditions
        "page": 2,
        # BEGIN, the key, the row, COMMIT
        "add with a key": 4,
        # BEGIN, the key, its first use, that image with its renditions, COMMIT
        "add again": 5,
        # BEGIN, the key, its first use, ROLLBACK
        "add another": 4,
        # BEGIN, the lock, the renditions and the key, the deletion, the image, the event for CDNs, COMMIT
        "mark_deleted": 7,
        # BEGIN, the row, COMMIT; then as for a key's holder: BEGIN, its key, the row, COMMIT
        "mark_deleted again": 7,
    }


async def test_an_upload_is_two_inserts_and_an_update_and_no_more(sqlite_url: str) -> None:
    with traced() as ran:
        async with opened(sqlite_url, 1) as store:
            new = (await store.add(image(), HOUR)).image
            await store.mark_queued(new.id, 0, HOUR)
    # SQLite reports a statement again when it executes a trigger.
    # It reports FTS5's inner statements too. A connection creates its temporary trigger once.
    own = [
        each
        for each in ran
        if not each.lstrip().startswith(("--", "CREATE TEMP TRIGGER")) and "image_trigrams_" not in each
    ]
    verbs = [statement.split()[0] for statement, _ in groupby(own) if statement != REFRESH_SCHEMA]
    adding = ["BEGIN", "INSERT", "INSERT", "COMMIT"]
    # SQLite's UPDATE can't return the job's image.
    marking = ["BEGIN", "UPDATE", "SELECT", "COMMIT"]
    assert [verb for verb in verbs if verb != "PRAGMA"] == adding + marking


async def test_sqlite_keeps_its_statements_prepared_across_transactions(sqlite_url):
    with traced() as ran:
        async with opened(sqlite_url, 1) as store:
            new = (await store.add(image(), HOUR, IdempotencyKey(text="a key", fingerprint="1"))).image
            await store.mark_deleted(new.id, None, HOUR)
    assert "BEGIN IMMEDIATE" in ran
    # After this pragma is set, SQLite prepares every statement again. SQLAlchemy reads it once, at the start.
    assert [statement for statement in ran if "read_uncommitted" in statement] == ["PRAGMA read_uncommitted"]


USUAL_CHANGES = {
    "tag": Change(labels={"tags": ["sale"]}),
    "move": Change(key="moved.jpg", sets_key=True),
    "trash": Change(trashed=True),
    "restore": Change(trashed=False),
    "remove the key": Change(key=None, sets_key=True),
}


async def test_a_usual_change_takes_few_round_trips(database):
    async with counted(database) as (store, sent):
        trips = {}
        for _ in ("prepares the statements", "counts"):
            new = (await store.add(image(key="first.jpg"), HOUR)).image
            for name, change in USUAL_CHANGES.items():
                sent.clear()
                await store.change(new.id, "alice", change)
                trips[name] = len(sent)
    # Each has BEGIN, the lock, the image, its new values, its jobs, the image again, and COMMIT.
    # A change of keys also reads and locks them, looks for other images, and writes the event for CDNs.
    # It updates the record of the key's trashed files too.
    # The trash changes the jobs' urgency, and frees the Idempotency-Key.
    assert trips == {"tag": 7, "move": 13, "trash": 14, "restore": 13, "remove the key": 13}


async def test_a_usual_change_executes_only_statements_that_are_compiled_once(sqlite_url):
    async with opened(sqlite_url, 1) as store:
        new = (await store.add(image(key="first.jpg"), HOUR)).image
        with patch.object(AsyncConnection, "execute", side_effect=AssertionError("executed by SQLAlchemy")):
            for change in USUAL_CHANGES.values():
                changed = await store.change(new.id, "alice", change)
                assert changed.image.version > changed.before.version
