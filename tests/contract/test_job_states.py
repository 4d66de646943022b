"""The state diagram in docs/architecture.md, on every adapter and the fake."""

from common.domain.images.rendition import Failure, FailureCode
from common.domain.jobs.job import JobState
from tests.support.rows.builders import cause
from tests.support.rows.image_stores import ERROR, FAILURE, HOUR, PAST, RESULT, added


async def test_each_write_leads_to_its_state(images):
    job = await added(images)
    steps = [
        (lambda: images.mark_queued(job.id, job.fence, HOUR), JobState.QUEUED),
        (lambda: images.claim(job.id, HOUR), JobState.RUNNING),
        (lambda: images.requeue(job.id, job.fence, PAST, cause(ERROR), outage=False), JobState.DELAYED),
        (lambda: images.take_due(1, HOUR), JobState.OFFERED),
        (lambda: images.claim(job.id, PAST), JobState.RUNNING),
        (lambda: images.take_due(1, HOUR), JobState.OFFERED),
        (lambda: images.fail(job.id, job.fence, FAILURE, HOUR), JobState.FAILING),
        (lambda: images.finish(job.id, job.fence), None),
        (lambda: images.retry_failed(job.id), JobState.DELAYED),
        (lambda: images.claim(job.id, HOUR), JobState.RUNNING),
        (lambda: images.complete(job.id, job.fence, RESULT), None),
    ]
    job = (await images.scan(None, 1))[0].job
    assert job.state is JobState.NEW
    for write, state in steps:
        await write()
        job = (await images.scan(None, 1))[0].job
        assert job.state is state


async def test_a_missing_font_is_read_as_it_was_written(images):
    job = await added(images)
    failure = Failure(code=FailureCode.MISSING_FONT, detail="No font has it.")
    await images.fail(job.id, job.fence, failure, HOUR)
    job = (await images.scan(None, 1))[0].job
    assert job.rendition.failure == failure
