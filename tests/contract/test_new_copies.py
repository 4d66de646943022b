"""A source's new copy is completed at once, and shares its transaction with others."""

import asyncio
from dataclasses import replace
from unittest.mock import patch

import pytest
from sqlalchemy import select

from common.adapters.sql.events.tables import EVENTS
from common.domain.images.rendition import AskedBy, ImageStatus
from common.errors import Unavailable
from tests.contract.keyed_images import COPY, KEY, add, copy_at, on_sql
from tests.support.rows.builders import rendition_of
from tests.support.rows.image_stores import HOUR, RESULT, completed, due


async def test_a_copy_is_completed_and_is_neither_work_nor_quota(images):
    copy = copy_at()

    assert await images.add_source_copy(copy)

    stored = await images.get(copy.id)
    assert (stored.status, stored.copy, stored.key, stored.renditions) == (ImageStatus.COMPLETED, COPY, KEY, ())
    assert (await due(images), await images.claim_next(HOUR), (await images.usage("alice")).stored_bytes) == (
        [],
        None,
        0,
    )
    assert [each.id for each in (await images.mark_deleted(copy.id, None, HOUR)).deletions] == [copy.id]


@on_sql
@pytest.mark.parametrize("fails", [False, True])
async def test_a_caller_who_leaves_during_a_shared_write_holds_up_no_other(images, fails):
    run = images.database.run

    async def leave_meanwhile(*arguments, **options):
        leaving.cancel()
        if fails:
            raise Unavailable("database", "it is away")
        return await run(*arguments, **options)

    with patch.object(images.database, "run", leave_meanwhile):
        leaving = asyncio.create_task(images.add_source_copy(copy_at("one")))
        staying = asyncio.create_task(images.add_source_copy(copy_at("two")))
        await asyncio.wait([leaving, staying], timeout=10)

    assert isinstance(staying.exception(), Unavailable) if fails else staying.result()


async def test_a_placeholder_is_lent_once_and_gives_way_only_to_that_of_a_whole_picture(images):
    copy, named, gone = copies = [copy_at(key) for key in "abc"]
    await asyncio.gather(*map(images.add_source_copy, copies))
    await images.add_rendition(rendition_of(named, "flip", asked_by=AskedBy.NAME), "flipped", HOUR, 10)
    await images.mark_deleted(gone.id, None, HOUR)
    upload = await completed(images)

    async def lend(color, *, is_whole):
        picture = replace(RESULT, color=color, thumbhash="abcd")
        return await images.lend_placeholders({each.id: (is_whole, picture) for each in (*copies, upload)})

    lent = await lend("#000001", is_whole=False)
    assert {each.id: each for each in lent} == {each.id: await images.get(each.id) for each in (copy, named)}
    assert all(each.version > copy.version for each in lent)
    assert await lend("#000002", is_whole=False) == []
    assert len(await lend("#000003", is_whole=True)) == 2
    assert await lend("#000004", is_whole=True) == []
    assert (await images.upload(copy.id)).kept_placeholder == ("#000003", "abcd")


async def test_in_one_batch_each_copy_gets_its_own_placeholder(images):
    copies = [copy_at(key) for key in "abc"]
    await asyncio.gather(*map(images.add_source_copy, copies))
    colors = {copy.id: f"#00000{number}" for number, copy in enumerate(copies)}
    cropped = copies[1].id

    def pictures(*, has_crop):
        return {
            image_id: (not has_crop or image_id != cropped, replace(RESULT, color=color, thumbhash="abcd"))
            for image_id, color in colors.items()
        }

    lent = await images.lend_placeholders(pictures(has_crop=True))
    assert {each.id: each.kept_placeholder[0] for each in lent} == colors
    assert [each.id for each in await images.lend_placeholders(pictures(has_crop=False))] == [cropped]


async def test_of_concurrent_copies_each_free_key_gets_one(images):
    upload = await add(images, "b")
    copies = [copy_at(key) for key in (KEY, "one", "two", "one", "two")]

    added = await asyncio.gather(*map(images.add_source_copy, copies))

    assert added == [False, True, True, False, False]
    assert [await images.upload(each.id) is not None for each in copies] == added
    assert (await images.by_key("alice", KEY)).id == upload.id


@on_sql
async def test_concurrent_copies_share_a_transaction_and_each_has_its_event(images):
    copies = [copy_at(str(number)) for number in range(5)]

    with patch.object(images.database, "run", wraps=images.database.run) as transactions:
        await asyncio.gather(*map(images.add_source_copy, copies))

    assert transactions.call_count == 1
    events = await images.database.execute(select(EVENTS.c.type, EVENTS.c.image_id))
    assert sorted(map(tuple, events)) == sorted(("image.completed", copy.id) for copy in copies)
    assert await images.all_jobs([copy.id for copy in copies]) == []
