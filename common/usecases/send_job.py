"""Publish an image's message, with the trace that it belongs to."""

from common.domain.image import Image
from common.domain.message import JobMessage
from common.observability.tracing import span, traceparent
from common.ports import Ports


async def send_job(ports: Ports, image: Image) -> None:
    """Publishes the message. Raises Unavailable if the broker hasn't confirmed it."""
    with span("publish", "producer", priority=image.priority):
        job = JobMessage(image_id=image.id, request_id=image.request_id, traceparent=traceparent(), alone=image.is_tried_alone)
        await ports.queue.publish(job, image.priority)
