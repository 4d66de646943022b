"""Images in each state, for the suites of ImageStore's promises.

Leases end by being negative: nobody waits for a clock.
"""

from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from sqlalchemy import select, update

from common.adapters.sql.images.tables import KEYS, RENDITIONS
from common.domain.images.deletion import Deletion
from common.domain.images.rendition import Failure, FailureCode, ImageStatus, Result
from common.domain.jobs.job import Job, jobs_of
from tests.support.rows.builders import cause, image
from tests.support.rows.stores import AllStores

HOUR = timedelta(hours=1)
PAST = -HOUR
RESULT = Result(key="a/1", content_type="image/jpeg", size_bytes=3_000_000_000, sha256="f" * 64, width=800, height=600)
ERROR = "The object store was away."
FAILURE = Failure(code=FailureCode.CORRUPT_IMAGE, detail="The picture ends before its end: “abgeschnitten”.")


async def added(images: AllStores, due_in: timedelta = HOUR, **changes: Any) -> Job:
    return jobs_of((await images.add(image(**changes), due_in)).image)[0]


async def queued(images: AllStores, **changes: Any) -> Job:
    new = await added(images, **changes)
    confirmed = await images.mark_queued(new.id, 0, HOUR)
    assert confirmed is not None
    return confirmed


async def claimed(images: AllStores, lease: timedelta = HOUR, **changes: Any) -> Job:
    new = await added(images, **changes)
    held = await images.claim(new.id, lease)
    assert held is not None
    return held


async def completed(images: AllStores, **changes: Any) -> Job:
    held = await claimed(images, **changes)
    done = (await images.complete(held.id, held.fence, RESULT)).job
    assert done is not None
    return done


async def failed(images: AllStores, due_in: timedelta = HOUR, **changes: Any) -> Job:
    held = await claimed(images, **changes)
    lost = (await images.fail(held.id, held.fence, FAILURE, due_in)).job
    assert lost is not None
    return lost


Make = Callable[..., Awaitable[Job]]
EVERY_STATE: dict[ImageStatus, Make] = {
    ImageStatus.UPLOADED: added,
    ImageStatus.QUEUED: queued,
    ImageStatus.PROCESSING: claimed,
    ImageStatus.COMPLETED: completed,
    ImageStatus.FAILED: failed,
}
in_every_state = pytest.mark.parametrize("make", EVERY_STATE.values(), ids=EVERY_STATE.keys())

Write = Callable[[AllStores, Job, int], Awaitable[object]]
FENCED: dict[str, Write] = {
    "mark_queued": lambda images, row, fence: images.mark_queued(row.id, fence, PAST),
    "renew": lambda images, row, fence: images.renew(row.id, fence, PAST),
    "complete": lambda images, row, fence: images.complete(row.id, fence, RESULT),
    "requeue": lambda images, row, fence: images.requeue(row.id, fence, PAST, cause(ERROR), outage=True),
    "fail": lambda images, row, fence: images.fail(row.id, fence, FAILURE, PAST),
}


async def age_messages(images: AllStores, age: timedelta = HOUR) -> None:
    """Every message there is was put in its queue that much earlier."""
    async with images._from_pool(images._engine) as connection:
        job = RENDITIONS.c
        for at in set(await connection.scalars(select(job.queued_at).where(job.queued_at.is_not(None)))):
            await connection.execute(update(RENDITIONS).where(job.queued_at == at).values(queued_at=at - age))
        # A message that was stale at once has had its time now.
        was_stale = (job.state == "offered") & (job.queued_at < job.due_at) & (job.crashes < 2)
        await connection.execute(update(RENDITIONS).where(was_stale).values(state="queued"))


async def due(images: AllStores) -> list[Job]:
    """What is due now; still due afterwards."""
    return await images.take_due(100, PAST)


async def due_deletions(images: AllStores) -> list[Deletion]:
    """Likewise."""
    return await images.take_due_deletions(100, PAST)


async def age_keys(images: AllStores, age: timedelta) -> None:
    """Every key there is was used that long ago: what is stored is changed, as nobody can change a database's clock."""
    used = datetime.now(UTC) - age
    await images.execute(update(KEYS).values(created_at=used))
