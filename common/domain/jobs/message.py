"""The queue message.

It says that something may be waiting for an image, and the image's row says what.

So a message may be lost, or delivered twice. `image_id` is all that a reader needs: messages may get more members in
later versions, and programs of both versions can run side by side.

A dead letter is for people and their programs. Its `image_id` is always the image's, so it has the job's as `job_id`.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from common.domain.images.image import Priority, Upload
from common.domain.jobs.job import Job
from common.errors import UnreadableMessage

TRACEPARENT = "traceparent"


@dataclass(frozen=True, slots=True, kw_only=True)
class JobMessage:
    """The message that asks a worker to do a job.

    `job_id` is sent as `image_id`. For a first rendition, the two are the same.
    `request_id` is the message's correlation id, so that the logs tell a picture's whole life. `traceparent` is the
    sender's span. `queue` is the queue that the message came from. `is_quarantined`: the worker processes nothing else
    meanwhile.
    """

    job_id: UUID
    request_id: str
    traceparent: str | None = None
    queue: Priority | None = None
    is_quarantined: bool = False


def encode(message: JobMessage) -> bytes:
    return json.dumps({"image_id": str(message.job_id)} | ({"alone": True} if message.is_quarantined else {})).encode()


def decode(body: bytes, request_id: str | None, queue: Priority | None = None) -> JobMessage:
    """Reads a job's message from the body that the broker delivered.

    That may be a dead letter that somebody has moved back. Raises UnreadableMessage.
    """
    try:
        content = json.loads(body)
        job_id = UUID(content.get("job_id") or content["image_id"])
    except ValueError, RecursionError, LookupError, TypeError, AttributeError:
        raise UnreadableMessage("The message is not a JSON object with the UUID of an image as image_id.") from None
    return JobMessage(
        job_id=job_id, request_id=request_id or "", queue=queue, is_quarantined=content.get("alone") is True
    )


def encode_dead_letter(job: Job) -> bytes:
    """Returns the body that says which rendition of which image has failed.

    The rendition's name and the image key are null unless the job has its upload.
    """
    name = None
    image_key = None
    if isinstance(job.original, Upload):
        name = job.original.name_of(job.rendition)
        # A replacement that has failed never gets its key, but its owner knows it by that key.
        image_key = job.original.key_state.key
    content = {"image_id": str(job.image_id), "rendition": name, "key": image_key, "job_id": str(job.id)}
    return json.dumps(content).encode()


def dead_letter_headers(job: Job) -> dict[str, str | int]:
    """Why an image failed, for people who look at `images.dead` in RabbitMQ's console.

    Times are in RFC 3339.
    """
    rendition = job.rendition
    if rendition.failure is None:
        raise ValueError("not a failed image")
    headers: dict[str, str | int] = {
        "x-failure-code": rendition.failure.code,
        "x-failure-detail": rendition.failure.detail,
        "x-attempts": rendition.attempts,
        "x-failed-at": rendition.updated_at.isoformat(),
    }
    for name, error in (("first", job.first_error), ("last", job.last_error)):
        if error is not None:
            headers |= {f"x-{name}-error": error.detail, f"x-{name}-error-at": error.at.isoformat()}
    return headers


def read_traceparent(headers: Mapping[str, Any]) -> str | None:
    value = headers.get(TRACEPARENT)
    return value if isinstance(value, str) and value else None
