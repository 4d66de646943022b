"""What a source has stored is counted and evicted: variants, copies by query, and the sizes of earlier releases."""

import asyncio
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from sqlalchemy import update

from common.adapters.sql.images.tables import IMAGES
from common.domain.ids import uuid7
from common.domain.images.image import OriginCopy, Priority
from common.domain.images.rendition import AskedBy
from common.domain.sources.variant import MAX_DAYS_AHEAD, VariantId, day_of
from common.errors import QuotaExceeded, TooManyRenditions
from common.ports.variant_store import VariantUse
from tests.support.builders import rendition_of
from tests.support.fake_stores import FakeStores
from tests.support.image_stores import HOUR, RESULT, added, completed, due

NOW = datetime.now(UTC)
TODAY = day_of(NOW)
COPY = OriginCopy(validator="v", checked_at=NOW)


async def record(images, image, width, size_bytes=100, *, source="shop", today=TODAY):
    variant = VariantId.of(image.id, f"resize:{width}")
    assert await images.record(source, {variant: VariantUse(size_bytes, NOW)}, today, 99) == ([], [])
    return variant


async def ask(images, image, width, name=None, *, most=99, quota=None, size_bytes=100):
    asked_by = AskedBy.NAME if name else AskedBy.LINK
    job = rendition_of(image, f"resize:{width}", asked_by=asked_by, priority=Priority.HIGH, expected_bytes=size_bytes)
    return await images.add_rendition(job, name, HOUR, most, quota)


async def earlier_size(images, image, width, size_bytes=100, *, priority=Priority.NORMAL):
    """Adds a waiting size with the columns that 0.19.0 gave it.

    Only a signed one had a high priority.
    """
    job = await ask(images, image, width, size_bytes=size_bytes)
    if isinstance(images, FakeStores):
        row = images.rows[job.id]
        row.job = replace(row.job, by_source=True, priority=priority)
        row.charged_to = "shop"
        row.use_score = TODAY
    else:
        columns = {"by_source": True, "priority": priority, "charged_to": "shop", "use_score": TODAY}
        await images.execute(update(IMAGES).where(IMAGES.c.id == job.id).values(columns))
    return job


async def widths(images, image):
    return [width for width in range(1, 6) if await images.rendition(image.id, f"resize:{width}")]


async def test_a_variant_is_charged_once_until_it_is_removed(images):
    image = await added(images)
    first, _, second = [await record(images, image, width, 3_000_000_000) for width in (1, 1, 2)]
    other = await record(images, image, 3, 7, source="blog")
    assert [await images.charged_bytes(each) for each in ("shop", "blog", "none")] == [6_000_000_000, 7, 0]

    await images.mark_deleted(image.id, None, HOUR)
    assert set(await images.of_image(image.id)) == {first, second, other}
    await images.ports["variants"].remove([first, other, VariantId.of(image.id, "flip")])
    assert (await images.of_image(image.id), await images.charged_bytes("shop")) == ([second], 3_000_000_000)


async def test_variants_of_images_that_are_gone_are_orphans(images):
    image = await added(images)
    deleted = await added(images)
    await images.mark_deleted(deleted.id, None, HOUR)
    kept, *orphans = variants = [VariantId.of(each, "flip") for each in (image.id, deleted.id, uuid7())]

    assert await images.record("shop", dict.fromkeys(variants, VariantUse(5, NOW)), TODAY, 9) == (orphans, [])
    assert (await images.of_image(image.id), await images.charged_bytes("shop")) == ([kept], 5)


async def test_a_full_image_keeps_its_used_variants_and_the_oldest_and_newest(images):
    image = await added(images)
    used, _ = [await record(images, image, 0) for _ in range(2)]
    uses = {
        VariantId.of(image.id, f"resize:{width}"): VariantUse(1, NOW + timedelta(seconds=width)) for width in (1, 2, 3)
    }
    oldest, middle, newest = uses

    assert await images.record("shop", uses, TODAY, 3) == ([], [middle])
    assert set(await images.of_image(image.id)) == {used, oldest, newest}


async def test_concurrent_batches_in_any_order_are_all_counted(images):
    variants = [VariantId.of((await added(images)).id, "flip") for _ in range(6)]
    batches = [dict.fromkeys(variants[:: (-1) ** number], VariantUse(1, NOW)) for number in range(8)]
    await asyncio.gather(*(images.record("shop", batch, TODAY, 9) for batch in batches))
    assert await images.charged_bytes("shop") == 6


async def test_bytes_are_freed_from_the_least_used_and_then_the_largest(images):
    image = await added(images)
    used, small, middle, large = [
        await record(images, image, width, size) for width, size in enumerate((900, 100, 200, 300))
    ]
    await record(images, image, 0, 900)
    await record(images, image, 9, 5000, source="blog")

    freed = await images.free_bytes("shop", 301, 10)

    assert (freed.size_bytes, freed.variants, await images.charged_bytes("shop")) == (500, [large, middle], 1000)
    assert [(await images.free_bytes("shop", 10_000, 1)).variants for _ in range(3)] == [[small], [used], []]


async def test_use_counts_for_some_days_at_most(images):
    image = await added(images)
    for _ in range(MAX_DAYS_AHEAD + 3):
        old = await record(images, image, 1)
    earlier = await record(images, image, 2, today=TODAY + MAX_DAYS_AHEAD - 1)
    later = await record(images, image, 3, today=TODAY + MAX_DAYS_AHEAD + 1)
    assert (await images.free_bytes("shop", 10_000, 9)).variants == [earlier, old, later]


async def test_a_copy_by_query_is_evicted_unless_it_has_the_owners_work(images):
    changes = {"copy": COPY}, {"copy": COPY, "tags": ("a",)}, {}
    plain, tagged, upload = [await added(images, size_bytes=50, **each) for each in changes]
    await images.mark_used("shop", [plain.id, tagged.id, upload.id], TODAY)
    await images.mark_used("blog", [plain.id], TODAY)
    variant = await record(images, upload, 1, 7)
    assert await images.charged_bytes("shop") == 107

    freed = await images.free_bytes("shop", 1000, 10)

    assert (freed.size_bytes, freed.variants, [jobs[0].id for jobs in freed.copies]) == (107, [variant], [plain.id])
    assert [await images.get(each.id) is not None for each in (plain, tagged)] == [False, True]
    assert await images.charged_bytes("shop") == 0


async def test_earlier_sizes_count_and_go_first(images):
    image = await added(images)
    variant = await record(images, image, 9, 5000, today=TODAY - 9)
    used, _, large = [await earlier_size(images, image, width, size) for width, size in enumerate((900, 100, 200), 1)]
    await images.mark_used("shop", [used.id], TODAY)
    held = await images.claim(large.id, HOUR)
    assert await images.charged_bytes("shop") == 6200

    freed = await images.free_bytes("shop", 201, 10)

    assert (freed.size_bytes, freed.legacy_variants, freed.variants, await widths(images, image)) == (300, 2, [], [1])
    assert await images.complete(held.id, held.fence, RESULT) is None
    assert await due(images, deleted=True) == []  # downloads may be under way
    assert [(await images.free_bytes("shop", 10_000, 9)).variants for _ in range(2)] == [[], [variant]]


async def test_only_an_earlier_size_is_evicted_by_its_id(images):
    image = await added(images, copy=COPY)
    size = await earlier_size(images, image, 1)
    linked = await ask(images, image, 2)
    for job in (size, size, linked, image):
        await images.evict_legacy_variant(job.id)
    assert await widths(images, image) == [2]
    assert (await ask(images, image, 1)).id != size.id


async def test_earlier_sizes_are_neither_quota_nor_renditions_nor_the_owners_work(images):
    image = await added(images, copy=COPY)
    for width in (1, 2, 3):
        await earlier_size(images, image, width)
    assert ((await images.usage("alice")).stored_bytes, await images.is_pinned(image.id)) == (0, False)

    await ask(images, image, 4, most=2, quota=100)

    assert (await widths(images, image), await images.is_pinned(image.id)) == ([1, 2, 3, 4], True)
    for width in (1, 5):
        with pytest.raises(TooManyRenditions):
            await ask(images, image, width, most=2)


@pytest.mark.parametrize("name", [None, "own"])
async def test_a_link_or_a_name_takes_an_earlier_size_over(images, name):
    image = await added(images, size_bytes=1000)
    size = await earlier_size(images, image, 1)
    with pytest.raises(QuotaExceeded):
        await ask(images, image, 1, name, quota=1099)
    assert await images.charged_bytes("shop") == 100

    taken = await ask(images, image, 1, name, quota=1100)

    await images.mark_used("shop", [size.id], TODAY)
    await images.evict_legacy_variant(size.id)
    assert (taken.id, taken.by_source, (await images.usage("alice")).stored_bytes) == (size.id, False, 1100)
    assert (await images.charged_bytes("shop"), (await images.free_bytes("shop", 999, 9)).size_bytes) == (0, 0)
    assert await widths(images, image) == [1]


@pytest.mark.parametrize("priority", [Priority.NORMAL, Priority.HIGH])
async def test_a_waiting_earlier_size_is_claimed_by_its_account_and_completed(images, priority):
    image = await completed(images)
    size = await earlier_size(images, image, 1, priority=priority)

    [account] = await images.next_accounts()
    held = await images.claim_next(HOUR, account)

    assert held.id == size.id
    await images.complete(held.id, held.fence, RESULT)
    assert (await images.rendition(image.id, "resize:1")).result == RESULT
    assert (await images.charged_bytes("shop"), await images.next_accounts()) == (RESULT.size_bytes, [])


@pytest.mark.parametrize("images", ["sqlite", "postgres"], indirect=True)
async def test_a_link_loses_no_turn_to_unsigned_earlier_sizes(images):
    image = await completed(images)
    first, second, last = [await earlier_size(images, image, width) for width in (1, 2, 3)]
    link = await ask(images, image, 4)
    for turn, job in enumerate((first, link, second, last), 1):
        await images.execute(update(IMAGES).where(IMAGES.c.id == job.id).values(turn=turn))

    assert (await images.claim_next(HOUR)).id == first.id
    assert (await images.claim_next(HOUR)).id == link.id


async def test_a_purge_evicts_only_that_images_earlier_sizes(images):
    image = await added(images)
    other = await added(images)
    for each, width in ((image, 1), (image, 2), (other, 1)):
        await earlier_size(images, each, width)
    await ask(images, image, 3)
    await ask(images, image, 4, "named")

    await images.evict_legacy_variants_of(image.id)

    assert (await widths(images, image), await widths(images, other)) == ([3, 4], [1])
