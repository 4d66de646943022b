"""The migration gives codes and times to the errors that earlier releases have stored as sentences."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest
from sqlalchemy import select

from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.jobs.tables import CHORES, RETENTION_CLOCK
from common.adapters.sql.schema.migrate import upgrade
from common.domain.images.key_state import Superseded
from common.domain.images.rendition import Failure, FailureCode
from common.domain.jobs.job_selection import JobSelection
from common.domain.wrong_clock import RetentionClock
from tests.support.rows.earlier_rows import add_old_row, on
from tests.support.servers.databases import opened

# The revision of 1.57.0.
RELEASED = "0054"
EARLY, LATE, UPDATED = (datetime(2026, 1, day, tzinfo=UTC) for day in (1, 2, 3))
MINUTE = timedelta(minutes=1)
UNREADABLE = "The image's file is unreadable in the object store. `image-processor verify` says how to restore it."
PASSED_ON = "A worker lacks fonts, and leaves the picture to others."
# As 1.31.0 wrote them.
CAUSES = {
    "The object store was unavailable.": "outage",
    "The temporary folder was full.": "outage",
    "The object store can't find the original or a watermark. Workers keep trying for a while.": "missing-file",
    f"The watermark 1 can't be used. {UNREADABLE}": "unreadable-file",
    "The image's file is archived. Restore it with the object store's own tools.": "archived-file",
    PASSED_ON: "passed-on",
    "A worker lacks a plugin, or is too old for swirl:3: unknown step.": "missing-ability",
    "fill:face and redact:faces need models that the worker lacks. Install them.": "missing-ability",
    "It waits for another rendition of the image.": "other-rendition",
    "The worker was stopped while it processed the image.": "worker-lost",
    "An error in the program: KeyError.": "program-error",
    "The renderer crashed on this picture. Try it in another format.": "attempt-failed",
}


@pytest.fixture
async def url(database_at):
    return await database_at(RELEASED)


async def stored(url, **columns):
    """Adds a row as an earlier release has left it, and returns its id."""
    row = {"status": "queued", "updated_at": UPDATED, "fence": 2, "attempts": 1, "outages": 1}
    return await add_old_row(url, **row | columns)


async def delayed(url, sentence, **columns):
    errors = {"first_error": sentence, "first_error_at": EARLY, "last_error": sentence, "last_error_at": LATE}
    return await stored(url, **errors | columns)


async def failed(url, code, detail, **columns):
    return await stored(url, status="failed", due_at=None, failure_code=code, failure_detail=detail, **columns)


async def test_errors_get_their_codes_and_times(url):
    sentences = {sentence: await delayed(url, sentence) for sentence in CAUSES}
    suffixed = f"{PASSED_ON} Tried by: kind-1 kind-2"
    cause = {"cause_code": "unfit-worker", "tried_by": "kind-3"}
    with_suffix = await delayed(url, suffixed)
    with_stale_code = await delayed(url, suffixed, **cause, cause_at=EARLY)
    with_code = await delayed(url, "It was full. Tried by: kind-3", **cause, cause_at=LATE)
    without_times = await delayed(url, "It waits.", **cause, first_error_at=None, last_error_at=None)
    retried = await stored(url, cause_code="outage", tried_by="", cause_at=EARLY)

    await asyncio.to_thread(upgrade, url)

    async with opened(url) as store:
        assert {
            sentence: (await store.job(each)).rendition.delay.code for sentence, each in sentences.items()
        } == CAUSES
        for each in (with_suffix, with_stale_code):
            found = await store.job(each)
            assert (found.cause_code, found.tried_by) == ("passed-on", "kind-1 kind-2")
            assert (found.first_error.detail, found.last_error.detail) == (PASSED_ON, PASSED_ON)
            assert (found.first_error.at, found.last_error.at, found.rendition.updated_at) == (EARLY, LATE, UPDATED)
        found = await store.job(with_code)
        assert (found.cause_code, found.tried_by, found.last_error.detail) == ("unfit-worker", "kind-3", "It was full.")
        found = await store.job(without_times)
        assert (found.cause_code, found.first_error.at, found.last_error.at) == ("unfit-worker", UPDATED, UPDATED)
        cause_of_retried = select(*RENDITIONS.c["cause_code", "tried_by"]).where(RENDITIONS.c.id == retried)
        assert (await store.execute(cause_of_retried)).one() == (None, None)
        assert await store.end_outage_pauses(MINUTE, 100) == 2


async def test_failures_get_their_codes_and_times(url):
    cancelled = await failed(url, "limit-exceeded", "cancelled: By its owner.")
    without_font = await failed(url, "limit-exceeded", "missing-font: No font has: x.")
    too_large = await failed(url, "limit-exceeded", "Too large.", failed_at=EARLY, failed_fence=2)
    failed_again = await failed(url, "cancelled", "By its owner.", failed_at=EARLY, failed_fence=1)
    retried = await stored(url, failure_detail="cancelled: By its owner.", failed_at=EARLY, failed_fence=1)

    await asyncio.to_thread(upgrade, url)

    async with opened(url) as store:
        assert [
            (await store.job(each)).rendition.failure for each in (cancelled, without_font, too_large, retried)
        ] == [
            Failure(code=FailureCode.CANCELLED, detail="By its owner."),
            Failure(code=FailureCode.MISSING_FONT, detail="No font has: x."),
            Failure(code=FailureCode.LIMIT_EXCEEDED, detail="Too large."),
            None,
        ]
        assert (await store.job(retried)).is_retried
        times = dict((await store.execute(select(RENDITIONS.c.id, RENDITIONS.c.failed_at))).all())
        assert [times[each] for each in (cancelled, too_large, failed_again, retried)] == [
            UPDATED,
            EARLY,
            UPDATED,
            None,
        ]
        selection = JobSelection(state="failed", code=FailureCode.CANCELLED, failed_since=UPDATED)
        assert set((await store.job_ids(selection, before=None, limit=10))[0]) == {cancelled, failed_again}


async def test_a_failed_remake_says_whether_its_file_was_unreadable(url):
    async def remade(detail, was_unreadable=None, fence=None):
        failure = {"remake_failure_code": "source-missing", "remake_failure_detail": detail}
        return await stored(url, **failure, remake_was_unreadable=was_unreadable, remake_failed_fence=fence)

    expected = {
        await remade(UNREADABLE): True,
        await remade("Other words."): False,
        await remade("Other words.", True, fence=1): False,
        await remade("Other words.", True, fence=2): True,
        await remade(UNREADABLE, False, fence=2): False,
    }

    await asyncio.to_thread(upgrade, url)

    async with opened(url) as store:
        assert {each: (await store.job(each)).rendition.remake_failure.is_unreadable for each in expected} == expected


@pytest.mark.parametrize("ran_at", [None, EARLY])
async def test_a_missing_retention_clock_starts_from_the_chore_of_the_trash(url, ran_at):
    chores = [{"name": "events", "due_at": UPDATED}, {"name": "trash", "due_at": LATE}]
    await on(url, lambda connection: connection.execute(CHORES.insert().values(chores)))
    if ran_at:
        await on(url, lambda connection: connection.execute(RETENTION_CLOCK.insert().values(id=1, ran_at=ran_at)))

    await asyncio.to_thread(upgrade, url)

    async with opened(url) as store:
        assert await store.retention_clock() == RetentionClock(ran_at or LATE)


async def test_a_completed_replacement_that_still_waits_gets_its_key(url):
    result = {"status": "completed", "due_at": None, "result_key": "a/1", "result_size_bytes": 1}
    old = await stored(url, **result, key="a.jpg", sha256="a" * 64, accepted_at=EARLY)
    new = await stored(url, **result, wanted_key="a.jpg", sha256="b" * 64, accepted_at=LATE, replaces=old)

    await asyncio.to_thread(upgrade, url)

    async with opened(url) as store:
        assert (await store.by_key("alice", "a.jpg")).id == new
        assert (await store.upload(old)).key_state == Superseded("a.jpg")
