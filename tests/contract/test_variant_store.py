"""What a source has stored is counted and evicted: variants and copies by query."""

import asyncio
from datetime import UTC, datetime, timedelta

from common.domain.ids import uuid7
from common.domain.images.image import OriginCopy
from common.domain.sources.variant import MAX_DAYS_AHEAD, VariantId, VariantUse, day_of
from tests.support.rows.image_stores import HOUR, added

NOW = datetime.now(UTC)
TODAY = day_of(NOW)
COPY = OriginCopy(validator="v", checked_at=NOW)


async def record(images, image, width, size_bytes=100, *, source="shop", today=TODAY):
    variant = VariantId.of(image.id, f"resize:{width}")
    assert await images.record(source, {variant: VariantUse(size_bytes, NOW)}, today, 99) == ([], [])
    return variant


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

    assert (freed.size_bytes, freed.variants, [each.id for each in freed.copies]) == (107, [variant], [plain.id])
    assert [await images.get(each.id) is not None for each in (plain, tagged)] == [False, True]
    assert await images.charged_bytes("shop") == 0


async def test_a_source_counts_and_evicts_only_its_own_copies(images):
    own, foreign = [await added(images, size_bytes=size, copy=COPY) for size in (50, 700)]
    await images.mark_used("shop", [own.id], TODAY)
    await images.mark_used("blog", [foreign.id], TODAY - 1)
    assert [await images.charged_bytes(each) for each in ("shop", "blog")] == [50, 700]

    freed = await images.free_bytes("shop", 1000, 10)

    assert (freed.size_bytes, [each.id for each in freed.copies]) == (50, [own.id])
    assert await images.get(foreign.id) is not None
    assert [await images.charged_bytes(each) for each in ("shop", "blog")] == [0, 700]
