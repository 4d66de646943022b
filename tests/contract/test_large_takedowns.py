"""A takedown of many images holds from its first commit, takes few statements, and survives being cut short."""

from collections import Counter
from datetime import timedelta
from itertools import count
from uuid import UUID

import pytest

from common.adapters.sql.events.log import BEGINNING
from common.adapters.sql.images.hiding import takedowns
from common.domain.accounts.audit_filter import AuditFilter
from common.domain.delivery.cache_tags import tags_of_digests, tags_to_purge
from common.domain.events.event import EventType
from common.domain.images.change import Change
from common.domain.images.key_state import Superseded
from common.errors import Unavailable
from tests.contract.keyed_images import COPY, add, end, on_sql, replacing
from tests.support.api.gateway import ADMIN, ALICE
from tests.support.by_path.publisher import link_of, publishing
from tests.support.polling import eventually
from tests.support.servers.databases import recorded

pytestmark = on_sql


@pytest.fixture
async def alice(images):
    async with publishing(images) as publisher:
        yield publisher


async def spread(images, content, keys):
    """Stores a file under that many keys, each with a version and a waiting replacement, and as many copies."""
    stored = []
    for number in range(keys):
        key = f"{content}/{number}.jpg"
        version = await add(images, f"{content}1", key=key)
        holder = await replacing(images, content, "resize:10", key=key)
        await end(images, holder)
        waiting = await replacing(images, f"{content}2", "resize:10", key=key)
        copy = await add(images, content, key=f"shop/{key}", copy=COPY)
        stored += [holder, version, waiting, copy]
    return stored


async def take_down(alice, image):
    return await alice.take_down({"id": image.id})


async def test_more_images_take_no_more_statements(alice, images):
    few = await spread(images, "a", 2)
    many = await spread(images, "b", 12)
    await take_down(alice, await add(images, "c"))
    ran = recorded(images)

    counts = []
    for stored in (few, many):
        ran.clear()
        response = await take_down(alice, stored[0])
        counts.append(len(ran))
        assert {each["id"] for each in response.json()["ended"]} == {str(each.id) for each in stored}

    assert counts[0] == counts[1] < 45


async def test_versions_and_replacements_come_back_with_their_own_holder(alice, images):
    stored = await spread(images, "a", 2)
    await take_down(alice, stored[0])
    await alice.http.delete(f"/api/v1/hidden-files/{stored[0].id}", headers=ALICE)

    holder, version, waiting, _ = stored[4:]
    restored = await images.change(holder.id, None, Change(trashed=False))

    assert {each.id: each.key_state for each in restored.affected} == {
        version.id: Superseded("a/1.jpg"),
        waiting.id: Superseded("a/1.jpg"),
    }


async def test_an_image_whose_key_was_removed_takes_its_versions_along(alice, images):
    holder, version, *_ = await spread(images, "a", 1)
    await images.change(holder.id, None, Change(key=None, sets_key=True))
    await take_down(alice, holder)
    assert [each.id for each in await images.trashed_with(holder.id)] == [version.id]


@pytest.mark.parametrize("batches", [2, 0])
async def test_after_a_repeat_each_image_has_one_audit_entry_and_its_tags(alice, images, monkeypatch, batches):
    stored = await spread(images, "a", 4)
    monkeypatch.setattr(takedowns, "IMAGES_AT_ONCE", 3)
    calls = count()
    find_images = takedowns._untrashed_images

    async def fail_once(*arguments):
        if next(calls) == batches:
            raise Unavailable("database", "it is restarting")
        return await find_images(*arguments)

    monkeypatch.setattr(takedowns, "_untrashed_images", fail_once)

    assert (await take_down(alice, stored[0])).status_code == 503
    assert (await images.hidden_file(stored[0].id)).is_takedown
    responses = [(await take_down(alice, stored[0])).json() for _ in range(2)]

    trail = await images.list_entries(AuditFilter(), None, 100)
    assert Counter((each.action, UUID(each.target)) for each in trail) == {
        ("image.takedown", each.id): 1 for each in stored
    }
    link_keys = alice.world.settings.signing_keys
    keys = [each.key_state.key for each in stored]
    tags = set(tags_to_purge(link_keys, "alice", [each.id for each in stored], keys))
    assert [set(each["tags"]) for each in responses] == [tags, tags]

    async def events_have_all_tags():
        events = await images.events_after(BEGINNING, None, 100, timedelta(days=1), [EventType.IMAGE_INVALIDATED])
        return tags <= {tag for each in events for tag in tags_of_digests(link_keys, [each.image_id], each.key_digests)}

    await eventually(events_have_all_tags, "the invalidations")


async def test_the_first_commit_ends_the_links_and_paths_of_every_image(alice, images, monkeypatch):
    first = await alice.upload()
    second = await alice.upload(key="shop/twin.jpg")

    async def fail(*_):
        raise Unavailable("database", "it is restarting")

    monkeypatch.setattr(takedowns, "_untrashed_images", fail)
    assert (await alice.take_down(first)).status_code == 503

    alice.restart()
    assert await alice.statuses(link_of(first), link_of(second), "/s/shop/twin.jpg") == [404, 404, 404]


async def test_a_takedown_completes_the_record_of_a_refused_file(alice, images):
    image = await add(images, "a")
    await alice.http.put(f"/api/v1/hidden-files/{image.id}", headers=ALICE)
    assert not (await images.hidden_file(image.id)).is_takedown

    await alice.take_down({"id": image.id}, ADMIN, reason="A court's order")
    await take_down(alice, image)

    record = await images.hidden_file(image.id)
    assert (record.is_takedown, record.binds_all, record.reason) == (True, True, "A court's order")
