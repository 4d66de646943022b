"""Publish an image's message, with the trace that it belongs to."""

import asyncio
from datetime import timedelta

from common.domain.jobs.job import Job
from common.domain.jobs.message import JobMessage
from common.errors import Unavailable
from common.observability.telemetry import PUBLISH_DEFERRED, log
from common.observability.tracing import span, traceparent
from common.ports import Ports

# The gateway publishes at once. If the broker hasn't confirmed that after this time, the dispatcher publishes.
FIRST_DISPATCH = timedelta(seconds=5)
# How long a request waits for the broker's confirmation.
WAIT_SECONDS = 2.0


async def send_job(ports: Ports, job: Job) -> None:
    """Publishes the message.

    Raises Unavailable if the broker hasn't confirmed it.
    """
    with span("publish", "producer", priority=job.queue):
        message = JobMessage(
            job_id=job.id, request_id=job.request_id, traceparent=traceparent(), is_quarantined=job.is_quarantined
        )
        await ports.queue.publish(message, job.queue)


async def publish(ports: Ports, job: Job, stale_after: timedelta, *, is_new_image: bool = False) -> None:
    """Sends the message of a job.

    If the queue or the database is unavailable, the dispatcher sends it a few seconds later.
    """
    try:
        await _send_promptly(ports, job)
        if is_new_image:
            await ports.dispatch.mark_published(job.id, stale_after)
        else:
            await ports.dispatch.mark_queued(job.id, job.fence, stale_after)
    except Unavailable as error:
        PUBLISH_DEFERRED.inc()
        log.warning("publish left to the dispatcher", image_id=str(job.id), service=error.service, reason=error.reason)


async def wake_workers(ports: Ports, job: Job) -> None:
    """Sends two messages for a document's job that has a turn already.

    A broker may give one back to the busy worker that sends it. With two, the document reaches ever more workers.
    If they are lost, the dispatcher notices the waiting job.
    """
    try:
        await _send_promptly(ports, job)
        await _send_promptly(ports, job)
    except Unavailable as error:
        PUBLISH_DEFERRED.inc()
        log.warning("publish left to the dispatcher", image_id=str(job.id), service=error.service, reason=error.reason)


async def _send_promptly(ports: Ports, job: Job) -> None:
    """Publishes the message, or raises Unavailable after WAIT_SECONDS.

    The sending goes on then: an adapter replaces a silent connection only when it reaches its own time limit.
    """
    sending = asyncio.create_task(send_job(ports, job))
    # Otherwise asyncio would log a late failure as never retrieved.
    sending.add_done_callback(lambda _: sending.cancelled() or sending.exception())
    await asyncio.wait([sending], timeout=WAIT_SECONDS)
    if not sending.done():
        raise Unavailable("queue", f"no confirmation in {WAIT_SECONDS:g} s")
    sending.result()
