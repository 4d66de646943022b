"""On a full image, the oldest picture that only links use gives way to a new one."""

import asyncio
from dataclasses import replace

import pytest

from common.domain.images.image import Priority
from common.domain.images.rendition import AskedBy
from common.domain.processings.processing import parse
from common.errors import QuotaExceeded, TooManyRenditions
from common.ports.blob_store import Bucket
from gateway.images.add_rendition import add_rendition, further_rendition
from tests.support.worlds.remakes import Library
from tests.support.worlds.world import RENDITIONS

FOUR = replace(RENDITIONS, max_renditions=4)
FIRST = "resize:10"
A, B, C, NEW = "resize:21", "resize:22", "resize:23", "resize:30"
FACES = parse("redact:faces").canonical


class Shelf(Library):
    async def filled(self, *links):
        self.image = await self.stored()
        for steps in links:
            await self.add(steps)
            await self.work()

    async def stored(self):
        image = await self.submit(replace(self.upload, processing=parse(FIRST)))
        await self.work()
        return await self.images.get(image.id)

    async def add(self, steps, name=None, policy=FOUR):
        asked_by = AskedBy.NAME if name else AskedBy.LINK
        job = further_rendition(self.image, parse(steps), policy, Priority.HIGH, asked_by)
        return await add_rendition(self.ports, job, name, policy)

    async def further(self):
        edit = await self.ports.remakes.edit(self.image.id, lambda _: None)
        return {job.rendition.processing for job in edit.jobs.values()} - {FIRST}


@pytest.fixture
def shelf(images, tmp_path):
    return Shelf(tmp_path, images)


@pytest.mark.parametrize("name", [None, "thumb"])
async def test_the_oldest_gives_way_and_its_file_stays_for_those_who_read_it(shelf, name):
    await shelf.filled(B, A, C)
    old = await shelf.images.rendition(shelf.image.id, B)

    await shelf.add(NEW, name)
    await shelf.work()

    assert await shelf.further() == {A, C, NEW}
    assert await shelf.ports.remakes.retired_of(shelf.image.id) == [old.result.key]
    kept = sum(len(content) for key, content in shelf.results().items() if key != old.result.key)
    assert old.result.key in shelf.results()
    assert (await shelf.images.usage(shelf.image.owner)).stored_bytes == shelf.image.size_bytes + kept


async def test_a_visitor_does_not_change_the_image(shelf):
    await shelf.filled(A, B, C)
    before = await shelf.images.get(shelf.image.id)

    await shelf.add(NEW)

    assert await shelf.images.get(shelf.image.id) == before


async def test_a_named_picture_stays_until_its_name_has_other_steps(shelf):
    await shelf.filled(A, B, C)
    await shelf.add(A, "thumb")
    await shelf.add(NEW, "thumb")
    assert await shelf.further() == {A, C, NEW}

    await shelf.add(B)

    assert await shelf.further() == {B, C, NEW}


async def test_the_refusal_says_what_fills_the_image(shelf):
    await shelf.filled(FACES, A, B)
    await shelf.add(A, "thumb")
    shelf.blobs.objects[Bucket.RAW, shelf.image.raw_key] = b"damaged"

    with pytest.raises(TooManyRenditions, match=r"2 named.*; 1 .*hidden faces.*; 1 .*lost or damaged") as refusal:
        await shelf.add(NEW)

    assert not refusal.value.may_pass
    assert await shelf.further() == {FACES, A, B}


async def test_a_watermarked_picture_gives_way_only_to_one_with_its_whole_watermark(shelf):
    mark = await shelf.stored()
    old, new = (parse(f"{steps}|watermark:{mark.id}").canonical for steps in (A, NEW))
    await shelf.filled(old, B, C)
    await shelf.add(NEW)
    assert await shelf.further() == {old, C, NEW}

    content = shelf.blobs.objects[Bucket.RAW, mark.raw_key]
    shelf.blobs.objects[Bucket.RAW, mark.raw_key] = bytes(len(content))
    with pytest.raises(TooManyRenditions, match="lost or damaged"):
        await shelf.add(new)

    shelf.blobs.objects[Bucket.RAW, mark.raw_key] = content
    await shelf.add(new)
    assert await shelf.further() == {new, C, NEW}


async def test_nothing_gives_way_to_a_picture_that_is_refused(shelf):
    await shelf.filled(A, B, C)
    with pytest.raises(QuotaExceeded):
        await shelf.add(NEW, policy=replace(FOUR, max_stored_bytes=1))
    for name in "abc":
        await shelf.add(FIRST, name)
    with pytest.raises(TooManyRenditions):
        await shelf.add(NEW, "one-name-too-many")

    assert await shelf.further() == {A, B, C}


async def test_several_give_way_after_the_limit_was_lowered(shelf):
    await shelf.filled(A, B, C)

    await shelf.add(NEW, policy=replace(FOUR, max_renditions=3))

    assert await shelf.further() == {C, NEW}


async def test_concurrent_links_free_one_picture_each_and_none_that_is_being_made(shelf):
    await shelf.filled(A, B, C)
    links = {f"resize:{width}" for width in (31, 32, 33)}

    await asyncio.gather(*(shelf.add(steps) for steps in [*links, *links]))

    assert await shelf.further() == links
    with pytest.raises(TooManyRenditions, match="3 still being made") as refusal:
        await shelf.add(NEW)
    assert refusal.value.may_pass
