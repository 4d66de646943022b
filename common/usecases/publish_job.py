"""Publish an image's message, with the trace that it belongs to."""

from datetime import timedelta

from common.domain.job import Job
from common.domain.message import JobMessage
from common.errors import Unavailable
from common.observability.telemetry import PUBLISH_DEFERRED, log
from common.observability.tracing import span, traceparent
from common.ports import Ports

# The gateway publishes at once. If the broker hasn't confirmed that after this time, the dispatcher publishes.
FIRST_DISPATCH = timedelta(seconds=5)


async def send_job(ports: Ports, job: Job) -> None:
    """Publishes the message. Raises Unavailable if the broker hasn't confirmed it."""
    with span("publish", "producer", priority=job.priority):
        message = JobMessage(
            image_id=job.id, request_id=job.request_id, traceparent=traceparent(), is_quarantined=job.is_quarantined
        )
        await ports.queue.publish(message, job.priority)


async def publish(ports: Ports, job: Job, stale_after: timedelta, *, is_new_image: bool = False) -> None:
    """Sends the message of a job. If the queue or the database is unavailable, the dispatcher sends it a few seconds later."""
    try:
        await send_job(ports, job)
        if is_new_image:
            await ports.dispatch.mark_published(job.id, stale_after)
        else:
            await ports.dispatch.mark_queued(job.id, job.fence, stale_after)
    except Unavailable as error:
        PUBLISH_DEFERRED.inc()
        log.warning("publish left to the dispatcher", image_id=str(job.id), service=error.service, reason=error.reason)
