"""How long jobs pause during and after an outage, and while the store denies their files."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock, patch

import pytest

from common.config.settings import load
from common.domain.images.rendition import Cause, DelayCode, FailureCode, ImageStatus
from common.domain.jobs.job import RetryPolicy
from common.domain.jobs.message import JobMessage
from common.errors import Full, PassedOn, RenderInterrupted, Unavailable, Unreadable
from common.ports.blob_store import Bucket
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.job_runner import process_job
from tests.support.worlds.world import LEASE, STALE, World
from worker.app import retry_policy
from worker.jobs.policy import ProcessPolicy
from worker.jobs.postpone_job import pass_on, postpone
from worker.jobs.resume_jobs import Recovery

OUTAGE = Unavailable("object store", "refused")
RETRY = RetryPolicy(max_attempts=50, max_outages=12)


@pytest.fixture
def world(tmp_path, monkeypatch):
    monkeypatch.setattr("random.random", lambda: 1)
    return World(tmp_path)


async def work(world, image, seconds, error=None, *, is_fit=True, retry=RETRY):
    """Checks the worker every 5 s, and tries the job if it is due.

    Returns the job.
    """
    world.renderer.error = error
    for _ in range(seconds // 5):
        await asyncio.sleep(5)
        world.let_pass(timedelta(seconds=5))
        if is_fit:
            await world.recovery.resume_after_outage(world.ports)
        await world.process(image, retry=retry)
    return await world.images.job(image.id)


@pytest.mark.parametrize(
    ("error", "resumes"),
    [
        (OUTAGE, True),
        (Full("disk of the worker", "no space"), True),
        (KeyError("a bug"), False),
        (Unreadable("bit rot"), False),
        (RenderInterrupted(FailureCode.MEMORY_LIMIT, "It took too much."), False),
    ],
)
@pytest.mark.parametrize("is_restarted", [False, True])
@in_virtual_time
async def test_only_an_outages_jobs_resume(world, error, resumes, is_restarted):
    await world.recovery.resume_after_outage(world.ports)
    await work(world, image := await world.submit(), 200, error, is_fit=False)
    if is_restarted:
        world.recovery = Recovery()

    assert (await work(world, image, 5)).rendition.status.is_final == resumes


@in_virtual_time
async def test_an_attempt_that_fails_just_after_the_outage_resumes_too(world):
    await world.recovery.resume_after_outage(world.ports)
    await work(world, image := await world.submit(), 200, OUTAGE, is_fit=False)
    await work(world, image, 30, OUTAGE)

    assert (await work(world, image, 5)).rendition.status is ImageStatus.COMPLETED


@in_virtual_time
async def test_jobs_resume_after_an_outage_of_the_database(world):
    await world.recovery.resume_after_outage(world.ports)
    image = await world.submit()
    world.renderer.error = Unavailable("database", "refused")
    policy = ProcessPolicy(lease=LEASE, retry=RetryPolicy(first_delay=STALE), stale_after=STALE, database_timeout=LEASE)
    message = JobMessage(job_id=image.id, request_id="")
    refusal = Mock(side_effect=world.renderer.error)
    with patch.object(world.ports.jobs, "requeue", refusal), patch.object(world.ports.upkeep, "claim_chore", refusal):
        attempt = asyncio.create_task(
            process_job(world.ports, world.renderer, policy, message, world.claimer, recovery=world.recovery)
        )
        await asyncio.sleep(1.5)
        await world.recovery.resume_after_outage(world.ports)
    await attempt

    assert (await work(world, image, 5)).rendition.status is ImageStatus.COMPLETED


@in_virtual_time
async def test_a_file_that_keeps_failing_keeps_its_growing_pauses(world):
    await work(world, await world.submit(), 600, OUTAGE)

    assert world.renderer.calls == 10


@pytest.mark.slow
@in_virtual_time
async def test_a_store_that_comes_and_goes_fails_no_image_sooner(world):
    image = await world.submit()
    for is_fit in [True, False] * 30:
        await work(world, image, 10, OUTAGE, is_fit=is_fit)

    assert (await work(world, image, 5)).rendition.status is ImageStatus.COMPLETED


@in_virtual_time
async def test_forty_workers_share_one_search_and_then_ask_nothing(world):
    ports = replace(world.ports, upkeep=Mock(wraps=world.ports.upkeep), dispatch=Mock(wraps=world.ports.dispatch))
    workers = [Recovery() for _ in range(40)]
    calls = []
    for each in workers:
        each.record_outage()
    for _ in range(20):
        await asyncio.gather(*(each.resume_after_outage(ports) for each in workers), asyncio.sleep(5))
        calls.append((len(ports.upkeep.mock_calls), len(ports.dispatch.mock_calls)))

    assert (calls[0], calls[13]) == ((40, 1), calls[-1])


@pytest.mark.slow
@pytest.mark.parametrize(("storage_type", "seconds"), [("s3", 900), ("local", 0)])
@in_virtual_time
async def test_a_missing_original_is_awaited_from_the_first_denial(world, storage_type, seconds):
    retry = retry_policy(load(storage_type=storage_type, storage_path=world.folder))
    await work(world, image := await world.submit(), 5, OUTAGE)
    world.let_pass(timedelta(hours=1))
    await world.blobs.delete(Bucket.RAW, image.raw_key)

    waiting = await work(world, image, seconds, retry=retry)
    assert (waiting.rendition.status, waiting.fence) == (ImageStatus.QUEUED, 1 + seconds // 15)
    assert (await work(world, image, 5, retry=retry)).rendition.failure.code is FailureCode.SOURCE_MISSING


@in_virtual_time
async def test_one_check_resumes_more_than_a_batch(world, monkeypatch):
    monkeypatch.setattr("worker.jobs.resume_jobs.BATCH", 1)
    images = [await world.submit() for _ in range(2)]
    world.renderer.error = OUTAGE
    for image in images:
        await world.process(image, retry=RetryPolicy(first_delay=STALE))
    world.renderer.error = None

    await world.recovery.resume_after_outage(world.ports)

    for image in images:
        assert (await work(world, image, 5, is_fit=False)).rendition.status is ImageStatus.COMPLETED


async def pauses_of(world, postponing, count):
    """Returns the seconds of the pauses of a job that had many claims before, and is now postponed again and again."""
    job = await world.submit()
    for _ in range(20):
        await world.images.release([await world.images.claim(job.id, LEASE)])
    pauses = []
    for _ in range(count):
        with patch.object(world.ports.jobs, "release", wraps=world.ports.jobs.release) as release:
            await postponing(await world.images.claim(job.id, LEASE))
        pause = release.call_args.args[1]
        pauses.append(pause.total_seconds())
        world.let_pass(pause)
    return pauses


async def test_a_postponed_jobs_pause_grows_with_its_wait(world):
    cause = Cause(DelayCode.MISSING_ABILITY, "")

    pauses = await pauses_of(world, lambda job: postpone(world.ports, job, RETRY, cause), 12)

    assert pauses == pytest.approx([1, 1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300], rel=0.2)


async def test_the_pause_of_a_job_that_is_passed_on_grows_slowly(world):
    pauses = await pauses_of(world, lambda job: pass_on(world.ports, job, RETRY, PassedOn("fonts", "")), 20)

    assert pauses[0] == pytest.approx(0.25, abs=0.1)
    assert 5 < pauses[-1] < 10
