"""Which changes write `image.invalidated`, and which webhooks get it."""

from datetime import timedelta

import pytest
from sqlalchemy import select, update

from common.adapters.sql.events.tables import DELIVERIES, EVENTS
from common.domain.delivery.cache_tags import key_digest
from common.domain.events.event import DEFAULT_TYPES, NO_IMAGE, EventType
from common.domain.images.change import Change
from common.errors import KeyTaken
from tests.contract.keyed_images import COPY, KEY, WORK, add, end, replacing
from tests.contract.trashed_images import OTHER, RESTORE, TRASH, change, replaced, to
from tests.support.api.webhooks import webhook
from tests.support.rows.image_stores import HOUR

pytestmark = pytest.mark.parametrize("images", ["sqlite", "postgres"], indirect=True)
NAMES = {key_digest("alice", key): key for key in (KEY, OTHER)}


async def invalidated(images):
    """Returns each event's image and keys."""
    rows = await images.execute(
        select(EVENTS).where(EVENTS.c.type == "image.invalidated").order_by(EVENTS.c.position, EVENTS.c.id)
    )
    return [(row.image_id, *(NAMES[digest] for digest in row.key_digests.split())) for row in rows]


async def test_changes_of_an_upload_name_the_keys_concerned(images):
    image = await add(images, "a")
    await change(images, image, Change(labels={"tags": ("red",)}, filename="other.jpg"))
    assert await invalidated(images) == []

    await WORK["focus"](images, image)
    for wanted in (to(OTHER), TRASH, TRASH, RESTORE):
        await change(images, image, wanted)
    await images.mark_deleted(image.id, None, HOUR)
    await images.remove(image.id)

    assert await invalidated(images) == [(image.id, KEY), (image.id, KEY, OTHER), *[(image.id, OTHER)] * 3]


async def test_a_refused_move_invalidates_nothing(images):
    first = await change(images, await add(images, "a"), to(OTHER))
    second = await add(images, "b")
    with pytest.raises(KeyTaken):
        await change(images, second, to(OTHER))
    assert await invalidated(images) == [(first.id, KEY, OTHER)]


async def test_each_image_that_loses_its_path_is_invalidated(images):
    copy = await add(images, "a", copy=COPY)
    new_bytes = await replacing(images, "b", copy=COPY)
    assert await invalidated(images) == []
    await end(images, new_bytes)
    upload = await add(images, "c")
    await end(images, upload)
    await replaced(images, "d")

    assert await invalidated(images) == [(copy.id, KEY), (new_bytes.id, KEY), (upload.id, KEY)]


async def test_a_replacement_that_finds_its_path_empty_invalidates_the_404(images):
    old = await add(images, "a")
    new = await replacing(images, "b")
    await images.mark_deleted(old.id, None, HOUR)
    await end(images, new)
    assert await invalidated(images) == [(old.id, KEY), (new.id, KEY)]


@pytest.mark.parametrize("is_kept", [False, True])
async def test_a_withdrawn_or_hidden_copy_is_invalidated_once(images, is_kept):
    copy = await add(images, "a", copy=COPY)
    if is_kept:
        await WORK["tags"](images, copy)
    for _ in range(2):
        await images.discard_copy(copy.id)
    assert await invalidated(images) == [(copy.id, KEY)]


async def test_only_a_webhook_that_names_it_gets_it_after_gateways_have_forgotten(images):
    usual = webhook(types=DEFAULT_TYPES)
    named = webhook(types=(EventType.IMAGE_INVALIDATED,))
    for each in (usual, named):
        await images.add_webhook(each, 10)

    await images.add_invalidation("alice", None, [KEY])

    assert await images.deliveries(usual.id, None, 10) == []
    [waiting] = await images.deliveries(named.id, None, 10)
    assert abs(waiting.due_at - waiting.event.created_at - timedelta(seconds=5)) < timedelta(milliseconds=2)
    await images.execute(update(DELIVERIES).values(due_at=DELIVERIES.c.created_at))
    assert (await images.take_delivery(named.id, HOUR)).event.key_digests == (key_digest("alice", KEY),)


async def test_a_purge_names_its_image_if_the_path_has_one(images):
    image = await add(images, "a")
    await images.add_invalidation("alice", image.id, [KEY])
    await images.add_invalidation("alice", None, [OTHER])
    assert await invalidated(images) == [(image.id, KEY), (NO_IMAGE, OTHER)]
