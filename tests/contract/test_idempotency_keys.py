"""What the stores promise of idempotency keys, of every adapter and the fake.

An owner's key is one image's, and no more.
"""

import asyncio
from dataclasses import replace
from datetime import timedelta

import pytest

from common.domain.images.image import IdempotencyKey, Image
from common.domain.images.list_filter import ListFilter
from common.domain.jobs.job import jobs_of
from common.errors import IdempotencyMismatch
from tests.support.rows.builders import image, image_of
from tests.support.rows.image_stores import HOUR, PAST, RESULT, age_keys
from tests.support.rows.stores import AllStores

KEY = IdempotencyKey(text="a key", fingerprint="1" * 64)
OTHER_UPLOAD = replace(KEY, fingerprint="2" * 64)
DAY = timedelta(hours=24)
MINUTE = timedelta(minutes=1)
AT_ONCE = 20


async def stored(images: AllStores) -> list[Image]:
    return list(await images.page(ListFilter(), before=None, limit=100))


async def test_a_new_key_stores_the_image(images: AllStores) -> None:
    new = image()
    assert (await images.add(new, PAST, KEY)).image == new
    assert await stored(images) == [new]
    assert await images.take_due(10, HOUR) == jobs_of(new)


async def test_a_repeated_key_returns_the_first_image_in_its_current_state(images: AllStores) -> None:
    first = image()
    await images.add(first, PAST, KEY)
    assert (await images.add(image(), HOUR, KEY)).image == first
    held = await images.claim(first.id, HOUR)
    assert held is not None
    assert (await images.add(image(), HOUR, KEY)).image == image_of([held])
    done = (await images.complete(first.id, held.fence, RESULT)).job
    assert (await images.add(image(), HOUR, KEY)).image == image_of([done])
    assert await stored(images) == [image_of([done])]


async def test_a_key_of_another_upload_is_refused_and_nothing_is_stored(images: AllStores) -> None:
    first = (await images.add(image(), HOUR, KEY)).image
    for _ in range(2):
        with pytest.raises(IdempotencyMismatch):
            await images.add(image(), PAST, OTHER_UPLOAD)
    # then the key is as it was
    assert (await images.add(image(), PAST, KEY)).image == first
    assert await stored(images) == [first]
    assert await images.take_due(10, HOUR) == []


async def test_a_key_belongs_to_its_owner_and_matches_exactly(images: AllStores) -> None:
    keys = [replace(KEY, text=text) for text in ("a key", "A key", "a key ", "é" * 255, "'; --", "0")]
    rows = [(await images.add(image(owner=owner), HOUR, key)).image for owner in ("alice", "bob") for key in keys]
    assert len({row.id for row in rows}) == len(rows) == len(await stored(images))
    again = [(await images.add(image(owner=owner), HOUR, key)).image for owner in ("alice", "bob") for key in keys]
    assert again == rows


async def test_without_a_key_the_same_upload_is_stored_again(images: AllStores) -> None:
    rows = [(await images.add(image(), HOUR)).image for _ in range(2)]
    assert await stored(images) == rows[::-1]


async def test_a_key_lives_for_a_day(images: AllStores) -> None:
    first = (await images.add(image(), HOUR, KEY)).image
    await age_keys(images, DAY - MINUTE)
    assert (await images.add(image(), HOUR, KEY)).image == first
    # a replay does not make it live longer
    await age_keys(images, DAY + MINUTE)
    second = (await images.add(image(), HOUR, OTHER_UPLOAD)).image
    assert second.id != first.id
    assert (await images.add(image(), HOUR, OTHER_UPLOAD)).image == second
    await age_keys(images, DAY - MINUTE)
    assert (await images.add(image(), HOUR, OTHER_UPLOAD)).image == second
    assert await stored(images) == [second, first]


async def test_the_deletion_of_the_first_image_leaves_a_key_that_is_anothers_by_now(images: AllStores) -> None:
    first = (await images.add(image(), HOUR, KEY)).image
    await age_keys(images, DAY + MINUTE)
    second = (await images.add(image(), HOUR, KEY)).image
    await images.mark_deleted(first.id, None, HOUR)
    assert (await images.add(image(), HOUR, KEY)).image == second


async def test_a_deletion_frees_the_images_key_at_once_and_no_other(images: AllStores) -> None:
    first = (await images.add(image(), HOUR, KEY)).image
    bobs = (await images.add(image(owner="bob"), HOUR, KEY)).image
    await images.mark_deleted(first.id, "bob", HOUR)
    assert (await images.add(image(), HOUR, KEY)).image == first

    await images.mark_deleted(first.id, "alice", HOUR)
    second = (await images.add(image(), HOUR, OTHER_UPLOAD)).image
    assert second.id != first.id
    await images.remove(first.id)
    assert (await images.add(image(), HOUR, OTHER_UPLOAD)).image == second
    assert (await images.add(image(owner="bob"), HOUR, KEY)).image == bobs


async def test_of_concurrent_uploads_with_one_key_one_is_stored(images: AllStores) -> None:
    # given as many connections
    await asyncio.gather(*(images.get(image().id) for _ in range(AT_ONCE)))
    for _ in range(5):
        before = await stored(images)
        await age_keys(images, DAY + MINUTE)
        responses = await asyncio.gather(*(images.add(image(), HOUR, KEY) for _ in range(AT_ONCE)))
        [new] = [row for row in await stored(images) if row not in before]
        assert [each.image for each in responses] == [new] * AT_ONCE


async def test_of_concurrent_uploads_with_one_key_others_than_the_first_are_refused(images: AllStores) -> None:
    await asyncio.gather(*(images.get(image().id) for _ in range(AT_ONCE)))
    rows = [image(id=image().id, filename=f"{number}.jpg") for number in range(AT_ONCE)]
    responses = await asyncio.gather(
        *(images.add(row, HOUR, (KEY, OTHER_UPLOAD)[number % 2]) for number, row in enumerate(rows)),
        return_exceptions=True,
    )
    [first] = await stored(images)
    same = rows.index(first) % 2
    assert [each.image for each in responses[same::2]] == [first] * (AT_ONCE // 2)
    assert [type(response) for response in responses[1 - same :: 2]] == [IdempotencyMismatch] * (AT_ONCE // 2)


async def test_uploads_that_race_the_deletion_of_the_keys_image_agree_on_the_next(images: AllStores) -> None:
    first = (await images.add(image(), HOUR, KEY)).image

    async def upload_until_it_is_another() -> list[Image]:
        responses: list[Image] = []
        while not responses or responses[-1] == first:
            responses.append((await images.add(image(), HOUR, KEY)).image)
            await asyncio.sleep(0)
        return responses

    async with asyncio.timeout(60), asyncio.TaskGroup() as group:
        uploads = [group.create_task(upload_until_it_is_another()) for _ in range(AT_ONCE - 1)]
        group.create_task(images.mark_deleted(first.id, None, HOUR))
    # then each upload returned the first image until that was deleted, and the same second image afterwards
    [second] = await stored(images)
    assert {upload.result()[-1].id for upload in uploads} == {second.id}
