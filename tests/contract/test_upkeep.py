"""What Upkeep promises, of every adapter and the fake."""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta
from uuid import UUID, uuid4

import pytest
from sqlalchemy import text

from common.adapters.sql.jobs.upkeep import Upkeep
from common.domain.ids import uuid7
from common.domain.images.change import Change
from common.domain.images.entry import Entry
from common.domain.images.image import IdempotencyKey
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.due_work import DueWork
from common.domain.jobs.job import Job
from common.domain.sign_of_life import SignRecord
from common.domain.sources.variant import VariantId, VariantUse
from tests.support.api.webhooks import webhook
from tests.support.polling import eventually
from tests.support.rows.builders import image
from tests.support.rows.image_stores import EVERY_STATE, HOUR, PAST, added, age_keys, claimed, completed, failed, queued
from tests.support.rows.stores import AllStores

DAY = timedelta(days=1)
MINUTE = timedelta(minutes=1)
NO_TIME = timedelta(0)
AT_ONCE = 20
# As far as the clocks of this process and of a database on the same machine, and the time of a test, may be apart.
ABOUT = 60.0


def id_of(time: datetime) -> UUID:
    """One that an upload had at that time: RFC 9562, 5.7."""
    random = uuid4().int & ((1 << 62) - 1)
    return UUID(int=int(time.timestamp() * 1000) << 80 | 7 << 76 | 2 << 62 | random)


async def uploaded(images: AllStores, make: Callable[..., Awaitable[Job]], age: timedelta) -> Job:
    time = datetime.now(UTC) - age
    return await make(images, id=id_of(time), created_at=time, updated_at=time)


# ---- scan


async def test_a_scan_of_variants_goes_on_after_any_of_them(images, upkeep):
    rows = [await completed(images) for _ in range(2)]
    variants = sorted(VariantId.of(row.id, f"resize:{width}") for row in rows for width in (1, 2, 3))
    await images.ports["variants"].record("shop", dict.fromkeys(variants, VariantUse(1, datetime.now(UTC))), 1, 10)

    assert await upkeep.scan_variants(None, 2) == variants[:2]
    assert await upkeep.scan_variants(variants[1], 10) == variants[2:]


async def test_images_with_the_owners_work_are_found_together(images, upkeep):
    plain, tagged, not_asked_for = [(await completed(images)).id for _ in range(3)]
    for each in (tagged, not_asked_for):
        await images.change(each, None, Change(labels={"tags": ("cat",)}))

    assert await upkeep.pinned([plain, tagged, uuid7()]) == {tagged}


async def test_a_scan_goes_through_every_row_in_the_order_of_ids(images: AllStores, upkeep: Upkeep) -> None:
    rows = [await make(images) for make in EVERY_STATE.values() for _ in range(3)]
    deleted = rows.pop(4)
    await images.mark_deleted(deleted.id, None, HOUR)
    assert await upkeep.scan_deletions(None, 4) == [deleted.id]
    assert await upkeep.scan_deletions(deleted.id, 4) == []

    seen: list[Entry] = []
    while batch := await upkeep.scan(seen[-1].id if seen else None, 4):
        assert len(batch) <= 4
        seen += batch

    assert [row.job for row in seen] == sorted(rows, key=lambda row: str(row.id))


async def test_a_scan_goes_on_after_a_row_that_is_gone(images: AllStores, upkeep: Upkeep) -> None:
    first = await added(images)
    second = await added(images)
    await images.mark_deleted(first.id, None, HOUR)
    await images.remove(first.id)
    assert [entry.job for entry in await upkeep.scan(first.id, 10)] == [second]
    assert list(await upkeep.scan(second.id, 10)) == []


# ---- forget_expired_keys


async def test_keys_are_forgotten_when_their_day_is_over(images: AllStores, upkeep: Upkeep) -> None:
    for number in range(5):
        await images.add(image(), HOUR, IdempotencyKey(text=f"old {number}", fingerprint="1"))
    await age_keys(images, DAY + MINUTE)
    young = IdempotencyKey(text="young", fingerprint="1")
    first = (await images.add(image(), HOUR, young)).image

    assert [await upkeep.forget_expired_keys(2) for _ in range(4)] == [2, 2, 1, 0]

    assert (await images.add(image(), HOUR, young)).image == first
    await age_keys(images, DAY - MINUTE)
    assert await upkeep.forget_expired_keys(10) == 0


async def test_a_key_that_is_used_anew_as_it_is_forgotten_is_not_lost(images: AllStores, upkeep: Upkeep) -> None:
    keys = [IdempotencyKey(text=str(number), fingerprint="1") for number in range(AT_ONCE // 2)]
    for _ in range(5):
        for key in keys:
            await images.add(image(), HOUR, key)
        await age_keys(images, DAY + MINUTE)
        used = asyncio.gather(*(images.add(image(), HOUR, key) for key in keys))
        forgetting = asyncio.gather(*(upkeep.forget_expired_keys(3) for _ in range(5)))
        anew, _ = await asyncio.gather(used, forgetting)
        assert [(await images.add(image(), HOUR, key)).image for key in keys] == [each.image for each in anew]


# ---- chores


async def test_a_turn_is_for_who_asks_first_and_comes_again(upkeep: Upkeep) -> None:
    assert [await upkeep.claim_chore("sweep", HOUR) for _ in range(3)] == [True, False, False]
    # each chore has its own
    assert await upkeep.claim_chore("expire", HOUR)


async def test_a_chore_can_be_claimed_again_after_its_interval(upkeep: Upkeep) -> None:
    every = timedelta(milliseconds=100)
    assert await upkeep.claim_chore("sweep", every)
    await eventually(lambda: upkeep.claim_chore("sweep", every), "the interval to pass")


async def test_of_concurrent_callers_one_does_the_chore(images: AllStores, upkeep: Upkeep) -> None:
    await asyncio.gather(*(images.get(uuid7()) for _ in range(AT_ONCE)))  # given as many connections
    for chore in map(str, range(5)):
        responses = await asyncio.gather(*(upkeep.claim_chore(chore, HOUR) for _ in range(AT_ONCE)))
        assert responses.count(True) == 1


async def test_a_chore_that_is_due_much_too_late_is_due_at_once(upkeep: Upkeep) -> None:
    """The clock was a year ahead for a moment, or the chore is to be done more often from now on."""
    assert await upkeep.claim_chore("sweep", 365 * DAY)
    assert [await upkeep.claim_chore("sweep", HOUR) for _ in range(3)] == [True, False, False]


# ---- backlog, now


async def test_the_backlog_of_nothing(images: AllStores, upkeep: Upkeep) -> None:
    await completed(images)
    settled = await failed(images)
    await images.finish(settled.id, settled.fence)
    nothing = dict.fromkeys((ImageStatus.UPLOADED, ImageStatus.QUEUED, ImageStatus.PROCESSING), 0)
    found = await upkeep.backlog()
    assert (found.images, found.oldest_seconds, found.overdue_seconds) == (nothing, nothing, 0.0)


async def test_the_backlog_is_what_is_not_final(images: AllStores, upkeep: Upkeep) -> None:
    for make, days in (
        (added, 2),
        (added, 7),
        (queued, 3),
        (claimed, 4),
        (claimed, 5),
        (claimed, 6),
        (completed, 8),
        (failed, 9),
    ):
        await uploaded(images, make, days * DAY)
    await images.mark_deleted((await uploaded(images, queued, 10 * DAY)).id, None, PAST)

    found = await upkeep.backlog()

    assert found.images == {ImageStatus.UPLOADED: 2, ImageStatus.QUEUED: 1, ImageStatus.PROCESSING: 3}
    assert {status: round(seconds / DAY.total_seconds()) for status, seconds in found.oldest_seconds.items()} == {
        ImageStatus.UPLOADED: 7,
        ImageStatus.QUEUED: 3,
        ImageStatus.PROCESSING: 6,
    }
    assert found.overdue_seconds == 0


async def test_overdue_seconds_come_from_the_most_overdue_row(images: AllStores, upkeep: Upkeep) -> None:
    for due_in in (HOUR, -HOUR, -2 * HOUR):
        await added(images, due_in)
    assert (await upkeep.backlog()).overdue_seconds == pytest.approx(7200, abs=ABOUT)
    # a failed image whose dead letter is not safe is, too
    await failed(images, -3 * HOUR)
    assert (await upkeep.backlog()).overdue_seconds == pytest.approx(3 * 3600, abs=ABOUT)


async def test_the_stores_clock(upkeep: Upkeep) -> None:
    assert abs(await upkeep.now() - datetime.now(UTC)).total_seconds() < ABOUT


async def test_due_work_names_waiting_due_and_deleted_jobs(images):
    done = await completed(images)
    await claimed(images)
    assert await images.due_work() == set()
    job = await queued(images)
    assert await images.due_work() == {DueWork.WAITING}
    await images.claim(job.id, PAST)
    assert await images.due_work() == {DueWork.JOBS}
    await images.claim(job.id, HOUR)
    assert await images.due_work() == set()
    await images.mark_deleted(done.id, None, PAST)
    assert await images.due_work() == {DueWork.JOBS}


@pytest.mark.parametrize("images", ["sqlite", "postgres"], indirect=True)
async def test_due_work_names_deliveries_and_erasures(images):
    await images.add_webhook(hook := webhook(), 1)
    assert await images.due_work() == set()
    await completed(images)
    assert await images.due_work() == {DueWork.DELIVERIES}
    await images.change_webhook(hook.id, enabled=False)
    await images.begin_erasure("bob")
    assert await images.due_work() == {DueWork.ERASURES}


async def test_only_a_server_has_a_connection_usage(images, request):
    usage = await images.connection_usage()
    assert 1 <= usage[0] < usage[1] if request.node.callspec.params["images"] == "postgres" else usage is None


async def test_the_rows_are_estimated(images):
    for _ in range(3):
        await images.add(image(), HOUR)
    if getattr(images, "is_postgres", False):
        await images.execute(text("ANALYZE images, renditions, variants"))

    assert await images.estimated_rows() == 3


async def test_a_database_knows_only_its_own_claims(upkeep):
    for token in (b"first", b"second"):
        await upkeep.record_claim(token)

    known = [token for token in (b"first", b"second", b"other", b"", b"\0\xff") if await upkeep.has_claim(token)]
    assert known == [b"first", b"second"]


async def test_one_of_many_programs_replaces_the_sign_record(upkeep):
    first = SignRecord(number=1, changed_at=await upkeep.now())
    second = SignRecord(
        number=1, changed_at=first.changed_at + HOUR, watched="a 2", watched_for=HOUR, has_seen_life=True
    )

    for old, new in [(None, first), (first, second)]:
        assert await upkeep.sign_record() == old
        replaced = await asyncio.gather(*(upkeep.replace_sign_record(old, new) for _ in range(AT_ONCE)))
        assert replaced.count(True) == 1

    assert await upkeep.sign_record() == second
    assert (await upkeep.instance()).isalnum()


async def test_programs_that_start_at_once_get_one_database_id(upkeep):
    [database_id] = set(await asyncio.gather(*(upkeep.database_id() for _ in range(AT_ONCE))))

    assert database_id.isalnum()
    assert await upkeep.database_id() == database_id
