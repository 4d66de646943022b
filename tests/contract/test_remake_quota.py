"""A waiting remake reserves what it may add to its owner's quota, on both databases."""

import asyncio
from dataclasses import replace

import pytest

from common.domain.images.image import Priority
from common.domain.processings.processing import parse
from common.errors import QuotaExceeded
from gateway.images.add_rendition import add_named_rendition, expected_bytes_of
from tests.support.rows import builders
from tests.support.worlds.remakes import Library
from tests.support.worlds.world import LEASE, RENDITIONS

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
SMALL = "resize:200"
MEDIUM = "resize:400"
LARGE = "resize:800"


class Account(Library):
    async def stored(self, steps=MEDIUM):
        image = await self.submit(replace(self.upload, processing=parse(steps)))
        await self.work()
        return await self.images.get(image.id)

    async def used(self):
        return (await self.images.usage("alice")).stored_bytes

    async def name_again(self, image, quota):
        await add_named_rendition(
            self.ports, image, "other", parse(MEDIUM), Priority.NORMAL, replace(RENDITIONS, max_stored_bytes=quota)
        )

    async def ask(self, image, steps, quota):
        return await self.remake(image, "default", steps, policy=replace(RENDITIONS, max_stored_bytes=quota))


@pytest.fixture
def account(images, tmp_path):
    return Account(tmp_path, images)


def estimate(image, steps):
    return expected_bytes_of(image, parse(steps), RENDITIONS)


def growth(image, steps):
    return estimate(image, steps) - image.result.size_bytes


async def test_remakes_at_once_take_only_the_room_that_is_left_and_keep_it_from_uploads(account):
    images = [await account.stored() for _ in range(6)]
    quota = await account.used() + 2 * growth(images[0], LARGE)

    outcomes = await asyncio.gather(*(account.ask(each, LARGE, quota) for each in images), return_exceptions=True)

    assert sorted(type(each).__name__ for each in outcomes) == 4 * ["QuotaExceeded"] + 2 * ["Rendition"]
    with pytest.raises(QuotaExceeded):
        await account.images.add(builders.image(size_bytes=1), LEASE, None, quota)
    await account.work()
    assert await account.used() == sum(
        each.original.size_bytes + each.job.rendition.result.size_bytes for each in await account.images.scan(None, 9)
    )


async def test_a_later_request_takes_over_the_reservation(account):
    image = await account.stored(SMALL)
    before = await account.used()
    await account.ask(image, MEDIUM, None)
    await account.ask(image, LARGE, before + growth(image, LARGE))

    for steps, reserved in (
        (LARGE, growth(image, LARGE)),
        (None, growth(image, LARGE)),
        (MEDIUM, growth(image, MEDIUM)),
        (SMALL, 0),
    ):
        await account.ask(image, steps, 1)
        assert await account.used() == before + reserved


@pytest.mark.parametrize("steps", [SMALL, f"{MEDIUM}|grayscale"])
async def test_steps_that_are_no_larger_work_over_the_quota(account, steps):
    image = await account.stored()
    assert growth(image, steps) > 0
    await account.ask(image, steps, 1)
    await account.work()

    assert (await account.images.get(image.id)).processing == parse(steps).canonical


@pytest.mark.parametrize("reason", ["faces", "another name"])
async def test_an_old_picture_that_stays_makes_no_room(account, reason):
    image = await account.stored(f"redact:faces|{MEDIUM}" if reason == "faces" else MEDIUM)
    if reason == "another name":
        await account.name_again(image, None)
    needed = await account.used() + estimate(image, SMALL)

    with pytest.raises(QuotaExceeded):
        await account.ask(image, SMALL, needed - 1)
    await account.ask(image, SMALL, needed)
    assert await account.used() == needed


async def test_a_rendition_that_still_waits_needs_room_only_to_grow(account):
    image = await account.submit(replace(account.upload, processing=parse(MEDIUM)))
    await account.ask(image, SMALL, 1)
    needed = image.size_bytes + estimate(image, LARGE)

    with pytest.raises(QuotaExceeded):
        await account.ask(image, LARGE, needed - 1)
    await account.ask(image, LARGE, needed)
    assert await account.used() == needed


async def test_a_name_that_keeps_the_old_picture_after_all_needs_room_for_it(account):
    image = await account.stored()
    needed = await account.used() + estimate(image, SMALL)
    await account.ask(image, SMALL, 1)

    with pytest.raises(QuotaExceeded):
        await account.name_again(image, needed - 1)
    for quota in (needed, 1):
        await account.name_again(image, quota)
    assert await account.used() == needed
    await account.work()
    assert (await account.images.get(image.id)).names == {"default": SMALL, "other": MEDIUM}
