"""What the stores promise of a limit on what an owner has stored, of every adapter and the fake."""

import asyncio
from dataclasses import replace

import pytest

from common.domain.images.image import IdempotencyKey, Image, Usage
from common.errors import QuotaExceeded
from common.formats import Limits
from gateway.images.add_rendition import RenditionPolicy, add_rendition
from tests.support.api.gateway import World
from tests.support.rows.builders import image, rendition_of
from tests.support.rows.image_stores import FAILURE, HOUR, RESULT, added, completed, failed
from tests.support.rows.stores import AllStores

KEY = IdempotencyKey(text="a key", fingerprint="1")


async def test_usage_is_of_the_owners_originals_and_results(images: AllStores) -> None:
    await added(images, owner="bob", size_bytes=7)
    assert await images.usage("alice") == Usage(images=0, stored_bytes=0)
    await added(images, size_bytes=100)
    await failed(images, size_bytes=20)
    done = await completed(images, size_bytes=3)
    assert await images.usage("alice") == Usage(images=3, stored_bytes=123 + RESULT.size_bytes)
    await images.mark_deleted(done.id, None, HOUR)
    assert await images.usage("alice") == Usage(images=2, stored_bytes=120)


async def test_an_upload_may_fill_the_limit_and_not_go_over_it(images: AllStores) -> None:
    await images.add(image(size_bytes=60), HOUR, None, 100)
    with pytest.raises(QuotaExceeded) as refusal:
        await images.add(image(size_bytes=41), HOUR, None, 100)
    assert "60 bytes of 100 bytes" in refusal.value.detail
    assert await images.usage("alice") == Usage(images=1, stored_bytes=60)
    await images.add(image(size_bytes=40), HOUR, None, 100)
    # others have a limit of their own
    await images.add(image(size_bytes=100, owner="bob"), HOUR, None, 100)


async def test_a_refused_upload_leaves_its_key_free_and_a_repeated_one_is_not_refused(images: AllStores) -> None:
    with pytest.raises(QuotaExceeded):
        await images.add(image(size_bytes=101), HOUR, KEY, 100)
    first = (await images.add(image(size_bytes=100), HOUR, KEY, 100)).image
    assert (await images.add(image(size_bytes=100), HOUR, KEY, 100)).image == first


@pytest.mark.parametrize("with_keys", [False, True])
async def test_uploads_at_once_do_not_get_past_the_limit(images: AllStores, *, with_keys: bool) -> None:
    async def add(number: int) -> Image | None:
        key = IdempotencyKey(text=str(number), fingerprint="1") if with_keys else None
        try:
            return (await images.add(image(size_bytes=10), HOUR, key, 75)).image
        except QuotaExceeded:
            return None

    responses = await asyncio.gather(*(add(number) for number in range(20)))
    assert sum(response is not None for response in responses) == 7
    assert await images.usage("alice") == Usage(images=7, stored_bytes=70)


async def test_an_expected_result_counts_until_there_is_one(images: AllStores) -> None:
    first = (await images.add(image(size_bytes=10, expected_bytes=50), HOUR, None, 100)).image
    with pytest.raises(QuotaExceeded):
        await images.add(image(size_bytes=10, expected_bytes=31), HOUR, None, 100)
    assert await images.usage("alice") == Usage(images=1, stored_bytes=60)

    held = await images.claim(first.id, HOUR)
    assert held is not None
    await images.fail(held.id, held.fence, FAILURE, HOUR)
    assert await images.usage("alice") == Usage(images=1, stored_bytes=10)

    second = (await images.add(image(size_bytes=10, expected_bytes=50), HOUR, None, 100)).image
    held = await images.claim(second.id, HOUR)
    assert held is not None
    await images.complete(held.id, held.fence, RESULT)
    assert await images.usage("alice") == Usage(images=2, stored_bytes=20 + RESULT.size_bytes)


async def test_a_failed_rendition_needs_room_to_be_tried_again(images: AllStores) -> None:
    # given two failed renditions, and room for one
    ports = replace(World().ports, **images.ports)
    upload = await added(images, size_bytes=10)
    policy = RenditionPolicy(
        limits=Limits(), render_seconds=30, max_renditions=10, max_stored_bytes=100, stale_after=HOUR
    )

    async def ask(steps: str, name: str | None) -> Image:
        return await add_rendition(ports, rendition_of(upload, steps, expected_bytes=50), name, policy)

    for steps in ("flip", "mirror"):
        held = await images.claim((await ask(steps, steps)).id, HOUR)
        assert held is not None
        await images.fail(held.id, held.fence, FAILURE, HOUR)

    # when
    await ask("flip", "flip")

    # then
    with pytest.raises(QuotaExceeded):
        await ask("mirror", "mirror")
    assert (await ask("mirror", None)).failure == FAILURE  # a link tries nothing again
    assert await images.usage("alice") == Usage(images=1, stored_bytes=60)


async def test_very_many_tiny_renditions_count_for_their_rows(
    images: AllStores, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("common.domain.images.image.FREE_RENDITIONS", 1)
    upload = await failed(images, size_bytes=35)
    assert await images.usage("alice") == Usage(images=1, stored_bytes=35)

    for steps in ("flip", "mirror"):
        await images.add_rendition(rendition_of(upload, steps), None, HOUR, 10)

    assert await images.usage("alice") == Usage(images=1, stored_bytes=2 * 8192)
    with pytest.raises(QuotaExceeded):
        await images.add(image(size_bytes=35), HOUR, None, 2 * 8192 + 34)
    assert (await images.usage("alice")).images == 1
    await images.add(image(size_bytes=35), HOUR, None, 2 * 8192 + 35)
    await images.add(image(size_bytes=35), HOUR, KEY, 3 * 8192 + 35)
    assert (await images.usage("alice")).images == 3
