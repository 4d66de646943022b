"""A path's lookup knows what an image hides, from the moment at which that is asked for, and whether it is refused."""

from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

import pytest
from sqlalchemy import select

from common.adapters.sql.events.tables import EVENTS
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.remake import request_remake
from common.domain.images.rendition import AskedBy
from common.domain.visibility.uncovering import hiding_renditions
from tests.contract.keyed_images import KEY, add, end, on_sql
from tests.support.rows.builders import rendition_of
from tests.support.rows.image_stores import HOUR

AREA = "redact:10x10+5+5"


async def first_processings(images):
    return tuple(each.processing for each in (await images.look_up("alice", KEY)).holder.standing.bindings)


async def invalidations(images):
    return len((await images.execute(select(EVENTS).where(EVENTS.c.type == "image.invalidated"))).all())


@pytest.mark.parametrize(("processings", "first"), [((AREA, "flip"), (AREA,)), (("flip", AREA), ()), ((), ())])
async def test_only_the_first_rendition_counts(images, processings, first):
    await add(images, "a", *processings)
    assert await first_processings(images) == first


@on_sql
@pytest.mark.parametrize(("name", "first"), [("default", (AREA,)), ("other", ())])
async def test_the_first_name_counts_after_it_has_moved(images, name, first):
    image = await add(images, "a", "flip")
    await images.add_rendition(rendition_of(image, AREA, asked_by=AskedBy.NAME), name, HOUR, 10)
    assert (await first_processings(images), await invalidations(images)) == (first, len(first))


@on_sql
@pytest.mark.parametrize(("old", "new", "events"), [("flip", AREA, 1), (AREA, "flip", 0)])
async def test_a_waiting_remake_counts_with_the_steps_that_hide(images, old, new, events):
    image = await add(images, "a", old)
    await end(images, image)

    request = partial(request_remake, name="default", requested=rendition_of(image, new), max_renditions=10)
    await images.edit(image.id, request, HOUR)

    assert (await first_processings(images), await invalidations(images)) == ((AREA,), events)
    assert hiding_renditions(await images.get(image.id)) == {"default": AREA}


@on_sql
async def test_without_a_first_rendition_a_name_counts_with_the_steps_that_it_awaits(images):
    image = await add(images, "a")
    job = await images.add_rendition(rendition_of(image, "flip", asked_by=AskedBy.NAME), "main", HOUR, 10)
    await end(images, job)
    assert await first_processings(images) == ()

    request = partial(request_remake, name="main", requested=rendition_of(image, AREA), max_renditions=10)
    await images.edit(image.id, request, HOUR)

    assert await first_processings(images) == (AREA,)
    assert (await images.viewed(image.id)).standing == (await images.look_up("alice", KEY)).holder.standing


@pytest.mark.parametrize(
    ("owner", "is_takedown", "is_refused"), [("alice", True, True), ("alice", False, False), ("bob", True, False)]
)
async def test_a_takedowns_record_refuses_an_upload_on_every_way(images, owner, is_takedown, is_refused):
    image = await add(images, "a", "flip")
    record = HiddenFile.of(image, datetime.now(UTC))
    await images.add_hidden_file(replace(record, owner=owner, is_takedown=is_takedown, binds_all=True))

    by_path = (await images.look_up("alice", KEY)).holder
    ways = by_path, await images.viewed(image.id), await images.linked(image.id, "flip")
    assert [each.standing.is_refused for each in ways] == [is_refused] * 3
