"""How the store hands out the pages of a document, and lists it."""

import asyncio
import random
from dataclasses import replace
from datetime import timedelta

import pytest

from common.domain.ids import uuid7
from common.domain.images.image import Priority
from common.domain.images.list_filter import ListFilter
from common.domain.images.omitted_pages import without_further_pages
from common.domain.images.rendition import AskedBy, Cause, DelayCode, Failure, FailureCode, Remake
from common.domain.jobs.job import PAGES_PER_CLAIM
from tests.support.rows.builders import image_of, job, with_rendition
from tests.support.rows.image_stores import RESULT

HOUR = timedelta(hours=1)


async def document(images, pages):
    names = {f"text-{page}": f"page:{page}|grayscale" for page in range(1, pages + 1)}
    first = job(processing=names["text-1"], names=names, pages=pages)
    others = [with_rendition(first, id=uuid7(), processing=steps) for steps in list(names.values())[1:]]
    image = (await images.add(image_of([first, *others]), HOUR)).image
    await images.mark_queued(image.id, 0, HOUR)
    return image


async def claim_pages(images):
    first = await images.claim_next(HOUR)
    if first is None:
        return []
    others = await images.claim_others(first, HOUR)
    await images.offer_next_page(first.image_id, HOUR)
    return [first, *others]


async def test_pages_are_claimed_in_order_a_few_at_a_time(images):
    image = await document(images, 2 * PAGES_PER_CLAIM + 1)

    claims = [await claim_pages(images)]
    assert await images.offer_next_page(image.id, HOUR) is None  # a document has one turn
    claims += [await claim_pages(images) for _ in range(3)]

    assert [len(each) for each in claims] == [PAGES_PER_CLAIM, PAGES_PER_CLAIM, 1, 0]
    assert [each.id for claim in claims for each in claim] == [each.id for each in image.renditions]


def add_pages(edit):
    for page in range(1, len(edit.jobs) + 1):
        new = with_rendition(job(), id=uuid7(), processing=f"page:{page}|flip", asked_by=AskedBy.NAME).rendition
        edit.add_job(replace(new, image_id=edit.image_id), Priority.NORMAL)


def remake_pages(edit):
    for each in edit.renditions.values():
        edit.queue(replace(each, remake=Remake(processing=each.processing, priority=Priority.NORMAL)))


async def edited_document(images, decide):
    """Returns the jobs that `decide` queues for a finished document. None has a message yet."""
    image = await document(images, 2 * PAGES_PER_CLAIM + 1)
    while claimed := await claim_pages(images):
        for each in claimed:
            await images.complete(each.id, each.fence, RESULT)
    return (await images.edit(image.id, decide, timedelta(0))).all_queued


@pytest.mark.parametrize("decide", [add_pages, remake_pages])
async def test_the_pages_of_an_edit_have_one_turn_that_each_claim_passes_on(images, decide):
    queued = await edited_document(images, decide)
    await images.mark_queued(queued[0].id, queued[0].fence, HOUR)

    claimed, offered = [], []
    while first := await images.claim_next(HOUR):
        claimed += [first, *await images.claim_others(first, HOUR)]
        offered.append(await images.offer_next_page(first.image_id, HOUR))

    assert [each and each.id for each in offered] == [queued[PAGES_PER_CLAIM].id, queued[-1].id, None]
    assert sorted(each.id for each in claimed) == [each.id for each in queued]


@pytest.mark.parametrize("decide", [add_pages, remake_pages])
async def test_the_dispatcher_finds_the_pages_of_an_edit_whose_message_is_lost(images, decide):
    queued = await edited_document(images, decide)

    assert {each.id for each in await images.take_due(100, HOUR)} == {each.id for each in queued}


async def test_racing_workers_make_each_page_once(images):
    image = await document(images, 60)
    made = []

    async def work():
        while claimed := await claim_pages(images):
            for each in claimed:
                made.append((await images.complete(each.id, each.fence, RESULT)).job.id)

    await asyncio.gather(work(), work(), work())

    assert sorted(made) == sorted(each.id for each in image.renditions)


async def test_a_list_sums_up_the_pages_that_it_leaves_out(images):
    image = await document(images, 20)
    choices = random.Random(1)
    failure = Failure(code=FailureCode.LIMIT_EXCEEDED, detail="Too large.")
    paused = []

    async def check():
        [listed] = await images.page(ListFilter(), before=None, limit=5, max_renditions=19)
        expected = without_further_pages(await images.get(image.id), 19)
        assert (list(listed.named()), listed.omitted_pages) == (["text-1"], 19)
        for field in ("status", "failure", "delay", "completed_at", "updated_at", "renditions"):
            assert getattr(listed, field) == getattr(expected, field)

    while claimed := await claim_pages(images):
        for each in claimed:
            match choices.randrange(4):
                case 0:
                    await images.fail(each.id, each.fence, failure, HOUR)
                case 1:
                    cause = Cause(DelayCode.OUTAGE, "The store is unavailable.")
                    paused += await images.release([each], HOUR * choices.uniform(1, 2), cause)
                case _:
                    await images.complete(each.id, each.fence, RESULT)
            await check()
    for each in paused:
        await images.complete(each.id, each.fence, RESULT)
    await check()
    assert (await images.get(image.id)).status == "failed"
