"""Readers see every event once and in order, although transactions commit in another order than they began."""

import asyncio
import random
from datetime import timedelta
from uuid import UUID

import pytest
from sqlalchemy import func, select, update

from common.adapters.sql.events import moved_events
from common.adapters.sql.events.log import BEGINNING
from common.adapters.sql.events.tables import EVENTS
from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.jobs.states import NO_JOB
from common.adapters.sql.schema.migrate import upgrade
from common.domain.jobs.job import Job
from common.errors import Unavailable
from tests.support.rows.image_stores import RESULT, claimed, completed
from tests.support.rows.stores import AllStores, SqlStores

WEEK = timedelta(days=7)
WRITERS = 6
IMAGES_EACH = 10


@pytest.mark.parametrize("images", ["sqlite", "postgres"], indirect=True)
async def test_a_reader_who_reconnects_all_the_time_misses_nothing_and_gets_nothing_twice(images: AllStores) -> None:
    assert isinstance(images, SqlStores)
    is_postgres = images._engine.dialect.name == "postgresql"
    held = [[await claimed(images) for _ in range(IMAGES_EACH)] for _ in range(WRITERS)]
    chance = random.Random(1)

    async def write(mine: list[Job]) -> None:
        for image in mine:
            if not is_postgres:  # it has one writer at a time
                await images.complete(image.id, image.fence, RESULT)
                continue
            row = update(RENDITIONS).where(RENDITIONS.c.id == image.id)
            async with images.transaction() as connection:
                # This gives the transaction its number. Others that begin later commit first.
                await connection.execute(row.values(attempts=2))
                await asyncio.sleep(chance.random() / 50)
                await connection.execute(row.values(outcome="completed", result_key="a/1", **NO_JOB))
                await asyncio.sleep(chance.random() / 50)

    async with asyncio.timeout(120):
        reading = asyncio.create_task(_read(images, WRITERS * IMAGES_EACH))
        await asyncio.gather(*(write(mine) for mine in held))
        seen = await reading

    assert sorted(seen) == sorted(image.id for mine in held for image in mine)
    for mine in held:
        ids = [image.id for image in mine]
        assert [image_id for image_id in seen if image_id in ids] == ids


async def _read(images: SqlStores, count: int, position: UUID = BEGINNING) -> list[UUID]:
    """Returns the images of the events, a few events at a time."""
    seen: list[UUID] = []
    while len(seen) < count:
        for event in await images.events_after(position, None, 3, WEEK):
            position = event.id
            seen.append(event.image_id)
    return seen


@pytest.mark.parametrize("images", ["postgres"], indirect=True)
async def test_nothing_follows_a_deletion_that_began_before_the_image_was_complete(images: AllStores) -> None:
    assert isinstance(images, SqlStores)
    held = await claimed(images)
    async with images.transaction() as deleting:
        await deleting.exec_driver_sql("SELECT pg_current_xact_id()")
        await images.complete(held.id, held.fence, RESULT)
        await deleting.exec_driver_sql("UPDATE images SET deleted = true")
    assert (await images.execute(select(EVENTS.c.type))).scalars().all() == ["image.deleted"]


async def _move_to_a_server_that_is_behind(images, transactions=1_000_000_000):
    """The first event stays, like one from the time when the old server had had even fewer transactions."""
    first = select(func.min(EVENTS.c.position)).correlate(None).scalar_subquery()
    ahead = EVENTS.c.position - first + func.txid_current() + transactions
    await images.execute(update(EVENTS).where(EVENTS.c.position > first).values(position=ahead))


async def _stored_order(images):
    return (await images.execute(select(EVENTS.c.image_id).order_by(EVENTS.c.position, EVENTS.c.id))).scalars().all()


@pytest.mark.parametrize("images", ["postgres"], indirect=True)
async def test_migrate_puts_the_events_of_a_restored_database_before_new_ones(images, migrated, monkeypatch):
    monkeypatch.setattr(moved_events, "MOVED_AT_ONCE", 2)
    made = []
    for _ in range(2):
        made += [await completed(images) for _ in range(4)]
        await images.execute(
            update(EVENTS).where(EVENTS.c.position > 0).values(position=EVENTS.c.position + 1_000_000_000)
        )
        made.append(await completed(images))

        await asyncio.to_thread(upgrade, await migrated("postgres"))

        assert await _stored_order(images) == [image.id for image in made]


@pytest.mark.parametrize("images", ["postgres"], indirect=True)
@pytest.mark.parametrize("catches_up", [False, True])
async def test_a_reader_gets_each_event_once_when_the_database_moves(images, catches_up):
    old = [await completed(images) for _ in range(4)]
    await _read(images, 4)
    position = (await images.events_after(BEGINNING, None, 3, WEEK))[-1].id
    await _move_to_a_server_that_is_behind(images, 200 if catches_up else 1_000_000_000)
    new = [await completed(images) for _ in range(3)]
    for _ in range(250 if catches_up else 0):
        await images.execute(select(func.txid_current()))
    new.append(await completed(images))

    async with asyncio.timeout(60):
        assert await _read(images, 5, position) == [image.id for image in (old[-1], *new)]


@pytest.mark.parametrize("images", ["postgres"], indirect=True)
async def test_readers_wait_until_many_moved_events_are_in_order(images, monkeypatch):
    monkeypatch.setattr(moved_events, "MOVED_AT_ONCE", 2)
    made = [await completed(images) for _ in range(7)]
    await _move_to_a_server_that_is_behind(images)
    made.append(await completed(images))

    with pytest.raises(Unavailable):
        await images.latest_event(None)
    await asyncio.gather(images.restore_order(), images.restore_order())

    assert await _stored_order(images) == [image.id for image in made]
