"""A source's new copy is stored together with its first size."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from unittest.mock import patch

from sqlalchemy import select

from common.adapters.sql.rows import EVENTS, IMAGES
from common.domain.job import JobState
from common.domain.rendition import ImageStatus
from common.domain.sentinels import empty_result_key
from tests.contract.test_replacing import COPY, KEY, add, new, on_sql, size_of
from tests.support.image_stores import HOUR, due


def copy_at(key=KEY):
    return replace(new("a", copy=COPY), key=key)


async def test_copy_is_completed_and_its_size_is_queued(images):
    copy = copy_at()
    size = replace(size_of(copy), charged_to="shop", use_score=1)

    assert await images.add_copy(copy, size, HOUR)

    stored, job = await images.get(copy.id), await images.job(size.id)
    assert (stored.status, stored.copy, stored.key, stored.renditions) == (ImageStatus.COMPLETED, COPY, KEY, ())
    assert (job.state, job.by_source, job.result, await due(images)) == (JobState.QUEUED, True, None, [])
    assert (await images.usage("alice")).stored_bytes == 0
    assert await images.charged_bytes("shop") == size.expected_bytes
    assert (await images.claim_next(HOUR)).id == size.id
    assert [each.id for each in await images.mark_deleted(copy.id, None, HOUR)] == [copy.id, size.id]


async def test_only_the_size_becomes_due(images):
    copy, alone = copy_at(), copy_at("other")
    size = size_of(copy)
    await asyncio.gather(images.add_copy(copy, size, timedelta(0)), images.add_copy(alone, None, timedelta(0)))

    assert [job.id for job in await due(images)] == [size.id]


async def test_of_concurrent_copies_each_free_key_gets_one(images):
    upload = await add(images, "b")
    copies = [copy_at(key) for key in (KEY, "one", "two", "one", "two")]
    sizes = [size_of(copy) for copy in copies]

    added = await asyncio.gather(*(images.add_copy(copy, size, HOUR) for copy, size in zip(copies, sizes, strict=True)))

    assert added == [False, True, True, False, False]
    assert [await images.job(each.id) is not None for each in (*copies, *sizes)] == added * 2
    assert (await images.by_key("alice", KEY)).id == upload.id


@on_sql
async def test_concurrent_copies_share_a_transaction_and_each_has_its_event(images):
    copies = [copy_at(str(number)) for number in range(5)]

    with patch.object(images.database, "run", wraps=images.database.run) as transactions:
        await asyncio.gather(*(images.add_copy(copy, size_of(copy), HOUR) for copy in copies))

    assert transactions.call_count == 1
    events = await images.database.execute(select(EVENTS.c.type, EVENTS.c.image_id))
    assert sorted(map(tuple, events)) == sorted(("image.completed", copy.id) for copy in copies)
    rows = (await images.database.execute(select(IMAGES).order_by(IMAGES.c.id))).all()
    assert [row.result_key for row in rows if row.upload_id is None] == sorted(empty_result_key(copy.id) for copy in copies)
    assert len({row.turn for row in rows if row.upload_id}) == len(copies)
