"""Renditions that only a source asked for give their room to newer ones, take none of the quota, and have a limit in bytes."""

import asyncio
from datetime import UTC, datetime

import pytest
from sqlalchemy import func, select

from common.adapters.sql.rows import EVENTS
from common.domain.eviction import MAX_DAYS_AHEAD, day_of
from common.domain.image import OriginCopy, Priority
from common.domain.rendition import AskedBy
from common.errors import QuotaExceeded, TooManyRenditions
from tests.support.builders import rendition_of
from tests.support.image_stores import HOUR, RESULT, added, completed, due

MOST = 3
TODAY = day_of(datetime.now(UTC))
REQUESTERS = {"source": (AskedBy.LINK, None), "link": (AskedBy.LINK, None), "name": (AskedBy.NAME, "own")}


async def ask(images, image, width, who="source", evicted=None, quota=None):
    asked_by, name = REQUESTERS[who]
    requested = rendition_of(image, f"resize:{width}", asked_by=asked_by, by_source=who == "source", expected_bytes=100)
    outcome = await images.add_rendition(requested, name, HOUR, MOST, quota)
    if evicted is not None:
        evicted += outcome.evicted
    return outcome.job


async def widths(images, image, among=range(1, 6)):
    return [width for width in among if await images.rendition(image.id, f"resize:{width}")]


@pytest.mark.parametrize("who", REQUESTERS)
async def test_a_new_rendition_takes_the_room_of_a_sources_least_used(images, who):
    image, evicted = await added(images), []
    unused = await ask(images, image, 2, evicted=evicted)
    used = await ask(images, image, 1, evicted=evicted)
    await images.mark_used("shop", [used.id], TODAY + 1)
    held = await images.claim(unused.id, HOUR)

    await ask(images, image, 3, who, evicted)

    assert await widths(images, image) == [1, 3]
    assert [(each.id, each.deleted, each.is_first) for each in evicted] == [(unused.id, True, False)]
    assert await images.complete(held.id, held.fence, RESULT) is None
    assert await due(images, deleted=True) == []
    assert (await ask(images, image, 2)).id != unused.id
    assert await widths(images, image) == ([1, 2] if who == "source" else [2, 3])


async def test_only_a_sources_size_is_evicted_by_its_id(images):
    image = await added(images)
    size, linked = await ask(images, image, 1), await ask(images, image, 2, "link")
    for job in (size, size, linked, image):
        await images.evict_size(job.id)
    assert await widths(images, image) == [2]
    assert (await ask(images, image, 1)).id != size.id


@pytest.mark.parametrize("who", ["link", "name"])
async def test_a_rendition_that_its_owner_asks_for_is_kept_and_counted(images, who):
    image = await added(images, size_bytes=1000)
    first = await ask(images, image, 1, quota=1)
    assert (await images.usage("alice")).stored_bytes == 1000
    with pytest.raises(QuotaExceeded):
        await ask(images, image, 1, who, quota=1099)

    taken = await ask(images, image, 1, who, quota=1100)

    assert (taken.id, taken.by_source) == (first.id, False)
    assert not (await ask(images, image, 1)).by_source
    assert (await images.usage("alice")).stored_bytes == 1100
    await ask(images, image, 2, "link")
    with pytest.raises(TooManyRenditions):
        await ask(images, image, 3)


async def test_a_refused_rendition_evicts_nothing(images):
    image, evicted = await added(images), []
    for width in (1, 2):
        await ask(images, image, width)
    with pytest.raises(QuotaExceeded):
        await ask(images, image, 3, "link", evicted, quota=1)
    assert (await widths(images, image), evicted) == ([1, 2], [])


@pytest.mark.parametrize("images", ["postgres"], indirect=True)
async def test_concurrent_sizes_keep_the_limit_and_the_images_events(images):
    image, evicted = await completed(images), []
    await asyncio.gather(*(ask(images, image, width, evicted=evicted) for width in range(1, 21)))
    assert len(await widths(images, image, range(1, 21))) == MOST - 1
    assert len({each.id for each in evicted}) == 20 - (MOST - 1)
    assert (await images.execute(select(func.count()).select_from(EVENTS))).scalar() == 1


async def charge(images, image, width, size_bytes=100, source="shop", **changes):
    of_source = {"asked_by": AskedBy.LINK, "by_source": True, "charged_to": source, "use_score": TODAY}
    requested = rendition_of(image, f"resize:{width}", expected_bytes=size_bytes, **of_source | changes)
    return (await images.add_rendition(requested, None, HOUR, 10)).job


async def test_bytes_are_freed_from_the_least_used_and_then_the_largest(images):
    image, other = await added(images), await added(images)
    used, _, _, spared, _ = [await charge(images, image, width, size) for width, size in enumerate((900, 100, 200, 800, 700), 1)]
    await charge(images, other, 3, 200)
    await charge(images, other, 4, 5000, "blog")
    await images.mark_used("shop", [used.id], TODAY)
    await ask(images, image, 5, "link")
    assert await images.charged_bytes("shop") == 2200

    freed = await images.free_bytes("shop", 201, 10, spared.id)

    assert (freed.size_bytes, freed.sizes, await images.charged_bytes("shop")) == (400, 2, 1800)
    assert (await widths(images, image), await widths(images, other)) == ([1, 2, 4, 5], [4])
    assert (await images.free_bytes("shop", 10_000, 1, spared.id)).size_bytes == 100


async def test_use_counts_for_some_days_at_most(images):
    image = await added(images)
    old, new = await charge(images, image, 1, use_score=TODAY + MAX_DAYS_AHEAD), await charge(images, image, 2)
    await images.mark_used("shop", [old.id], TODAY)
    await images.mark_used("shop", [new.id], TODAY + MAX_DAYS_AHEAD)
    assert [(await images.job(each.id)).use_score - TODAY for each in (old, new)] == [MAX_DAYS_AHEAD, MAX_DAYS_AHEAD + 1]


async def test_copy_by_query_is_evicted_unless_it_has_the_owners_work(images):
    copy = OriginCopy(validator="v", checked_at=datetime.now(UTC))
    plain, tagged, upload = [
        await added(images, size_bytes=50, **each) for each in ({"copy": copy}, {"copy": copy, "tags": ("a",)}, {})
    ]
    await images.mark_used("shop", [plain.id, tagged.id, upload.id], TODAY)
    assert await images.charged_bytes("shop") == 100

    freed = await images.free_bytes("shop", 1000, 10, upload.id)

    assert [jobs[0].id for jobs in freed.copies] == [plain.id]
    assert [await images.get(each.id) is not None for each in (plain, tagged)] == [False, True]
    assert await images.charged_bytes("shop") == 0


async def test_signed_work_neither_waits_for_unsigned_work_nor_is_claimed_with_it(images):
    image = await completed(images)
    unsigned = [await charge(images, image, width, priority=Priority.NORMAL) for width in range(1, 7)]
    signed = await charge(images, image, 7, priority=Priority.HIGH)
    promoted = await charge(images, image, 6, priority=Priority.HIGH)
    assert (promoted.id, promoted.account) == (unsigned[-1].id, signed.account)
    assert await images.next_accounts() == [unsigned[0].account, signed.account]

    first = await images.claim_next(HOUR)
    assert (first.id, await images.claim_others(first, HOUR)) == (unsigned[0].id, [])
    assert signed.id in [(await images.claim_next(HOUR)).id for _ in range(2)]
    assert [each.id for each in await images.claim_others(signed, HOUR)] == [promoted.id]
