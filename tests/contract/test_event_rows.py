"""Which events the databases write when images change."""

import asyncio
from uuid import UUID

import pytest
from sqlalchemy import select

from common.adapters.sql.events.tables import EVENTS
from common.domain.images.image import Image
from common.domain.images.rendition import AskedBy, Rendition
from tests.support.rows.builders import rendition_of, several
from tests.support.rows.image_stores import FAILURE, HOUR, RESULT, added, claimed, completed, failed, queued
from tests.support.rows.stores import AllStores, SqlStores

pytestmark = pytest.mark.parametrize("images", ["sqlite", "postgres"], indirect=True)


@pytest.fixture
def store(images: AllStores) -> SqlStores:
    assert isinstance(images, SqlStores)
    return images


async def told(store: SqlStores) -> list[tuple[str, UUID]]:
    """Returns each event's type and image."""
    in_order = select(EVENTS.c.type, EVENTS.c.image_id).order_by(EVENTS.c.position, EVENTS.c.id)
    return [(row.type, row.image_id) for row in await store.execute(in_order)]


async def end(store: SqlStores, row: Image | Rendition, *, well: bool = True) -> None:
    held = await store.claim(row.id, HOUR)
    assert held is not None
    if well:
        assert await store.complete(held.id, held.fence, RESULT)
    else:
        assert await store.fail(held.id, held.fence, FAILURE, HOUR)


async def test_an_image_that_becomes_final_gives_one_event(store: SqlStores) -> None:
    for make in (added, queued, claimed):
        await make(store)
    assert await told(store) == []

    done = await completed(store, owner="bob")
    lost = await failed(store)
    await store.finish(lost.id, lost.fence)

    assert await told(store) == [("image.completed", done.id), ("image.failed", lost.id)]
    event = (await store.execute(select(EVENTS).order_by(EVENTS.c.position).limit(1))).mappings().one()
    assert (event["owner"], event["row_id"], event["created_at"]) == ("bob", done.id, done.rendition.updated_at)
    # UUIDv7: its first 48 bits are the time in milliseconds
    assert (event["id"].version, event["id"].variant) == (7, "specified in RFC 4122")
    assert abs((event["id"].int >> 80) - done.rendition.updated_at.timestamp() * 1000) < 2


async def test_a_failed_image_that_completes_later_gives_both_events(store: SqlStores) -> None:
    lost = await failed(store)
    await store.retry_failed(lost.id)
    await end(store, lost)
    assert await told(store) == [("image.failed", lost.id), ("image.completed", lost.id)]


async def test_a_deletion_gives_each_event_once(store: SqlStores) -> None:
    upload = (await store.add(several("resize:1", "resize:2"), HOUR)).image
    for _ in range(2):
        await store.mark_deleted(upload.id, "alice", HOUR)
    for row in upload.renditions:
        await store.remove(row.id)
    assert sorted(await told(store)) == [("image.deleted", upload.id), ("image.invalidated", upload.id)]


@pytest.mark.parametrize(("second_is_well", "event"), [(True, "image.completed"), (False, "image.failed")])
async def test_several_renditions_give_one_event_with_the_last(
    store: SqlStores, second_is_well: bool, event: str
) -> None:
    upload = (await store.add(several("resize:1", "resize:2", "resize:3"), HOUR)).image
    await end(store, upload.renditions[2])
    await end(store, upload.renditions[0], well=second_is_well)
    assert await told(store) == []

    await end(store, upload.renditions[1])

    assert await told(store) == [(event, upload.id)]


async def test_renditions_that_end_at_the_same_moment_give_one_event(store: SqlStores) -> None:
    uploads = [
        (await store.add(several("resize:1", "resize:2", "resize:3", "resize:4"), HOUR)).image for _ in range(10)
    ]
    held = [await store.claim(row.id, HOUR) for upload in uploads for row in upload.renditions]

    await asyncio.gather(*(store.complete(row.id, row.fence, RESULT) for row in held if row))

    assert sorted(await told(store)) == sorted(("image.completed", upload.id) for upload in uploads)


async def test_later_renditions_have_events_of_their_own_unless_only_links_need_them(store: SqlStores) -> None:
    upload = await completed(store)
    named = rendition_of(upload, "resize:1", asked_by=AskedBy.NAME)
    linked = rendition_of(upload, "resize:2", asked_by=AskedBy.LINK)
    for row, name in ((named, "small"), (linked, None)):
        assert await store.add_rendition(row, name, HOUR, 10)
        await end(store, row, well=row is linked)
    assert await told(store) == [("image.completed", upload.id), ("rendition.failed", upload.id)]
