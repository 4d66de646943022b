"""What the stores do about a clock that is a year ahead, or that was."""

from datetime import UTC, datetime, timedelta

from common.domain.wrong_clock import RetentionClock
from tests.contract.keyed_images import add, end, holder, on_sql, replacing
from tests.support.rows.image_stores import HOUR
from tests.support.rows.stored_rows import set_image_columns

YEAR = timedelta(days=365)


async def accepted_next_year(images, image):
    await set_image_columns(images, image.id, accepted_at=datetime.now(UTC) + YEAR)
    return image


async def test_the_retention_clock_is_the_one_that_was_set_last(upkeep):
    assert await upkeep.retention_clock() is None
    now = await upkeep.now()
    for clock in (RetentionClock(now, now + YEAR), RetentionClock(now - HOUR)):
        await upkeep.set_retention_clock(clock)
        assert await upkeep.retention_clock() == clock


@on_sql
async def test_an_image_from_next_year_is_replaced(images):
    await accepted_next_year(images, await add(images, "a"))
    await end(images, newer := await replacing(images, "b", "resize:10"))
    assert await holder(images) == newer.id


@on_sql
async def test_a_replacement_from_next_year_beats_its_target_but_no_later_upload(images):
    await add(images, "a")
    first, second = [await accepted_next_year(images, await replacing(images, each, "resize:10")) for each in "bc"]
    await end(images, first)
    assert await holder(images) == first.id
    await end(images, newest := await replacing(images, "d", "resize:10"))
    await end(images, second)
    assert await holder(images) == newest.id
