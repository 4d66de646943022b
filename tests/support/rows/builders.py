"""Domain values for tests, each with a sensible default for what the test does not care about."""

from dataclasses import fields, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from common.domain.ids import uuid7
from common.domain.images.image import UPLOAD_FIELDS, Image, Priority, Upload
from common.domain.images.key_state import holding
from common.domain.images.rendition import Cause, DelayCode, Failure, FailureCode, ImageStatus, Rendition
from common.domain.jobs.job import AttemptError, Job

RENDITION_FIELDS = {each.name for each in fields(Rendition)}


def job(**changes: Any) -> Job:
    """Builds a job with default values.

    `changes` may also name the fields of its upload and its rendition, and a `key` that the upload holds.
    """
    now = datetime.now(UTC).replace(microsecond=0)
    values: dict[str, Any] = {
        "id": uuid7(),
        "owner": "alice",
        "filename": "cat.jpg",
        "content_type": "image/jpeg",
        "size_bytes": 1234,
        "sha256": "0" * 64,
        "width": 1600,
        "height": 1200,
        "processing": "resize:800|grayscale",
        "priority": Priority.NORMAL,
        "created_at": now,
        "updated_at": now,
        "request_id": "request-1",
    }
    values |= {"key_state": holding(changes.pop("key", None))} | changes
    values.setdefault("image_id", values["id"])
    rendition = Rendition(**{name: values[name] for name in RENDITION_FIELDS if name in values})
    upload = Upload(**{name: values[name] for name in UPLOAD_FIELDS if name in values} | {"id": rendition.image_id})
    own = {name: value for name, value in values.items() if name not in (*RENDITION_FIELDS, *UPLOAD_FIELDS)}
    return Job(**own, rendition=rendition, original=upload)


def with_rendition(old: Job, **changes: Any) -> Job:
    """Returns the job with other values in its rendition."""
    return replace(old, rendition=replace(old.rendition, **changes))


def image_of(jobs: list[Job]) -> Image:
    """Returns the image of these jobs, which must begin with its first one."""
    first = jobs[0]
    return Image.of(first.original, [each.rendition for each in jobs], first.priority, first.created_at)


def image(**changes: Any) -> Image:
    """Returns an image with one rendition."""
    return image_of([job(**changes)])


def rendition_of(upload: Image | Job, processing: str, **changes: Any) -> Job:
    """A new job of a further rendition."""
    return job(owner=upload.owner, image_id=upload.id, has_others=True, processing=processing, **changes)


def several(*processings: str, **changes: Any) -> Image:
    """A new upload with a rendition of each processing; their names are `a`, `b` and so on."""
    names = dict(zip("abcdefgh", processings, strict=False))
    first = job(processing=processings[0], names=names, **changes)
    return image_of([first, *(with_rendition(first, id=uuid7(), processing=each) for each in processings[1:])])


def failed_image(**changes: Any) -> Job:
    """After three attempts."""
    failure = Failure(code=FailureCode.MEMORY_LIMIT, detail="Too big – sorry.")
    at = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
    errors = {
        "first_error": AttemptError(detail="The object store was away.", at=at),
        "last_error": AttemptError(detail="Too big – sorry.", at=at + timedelta(minutes=1)),
    }
    return job(**({"status": ImageStatus.FAILED, "attempts": 3, "outages": 1, "failure": failure} | errors | changes))


def cause(detail, code=DelayCode.ATTEMPT_FAILED):
    return Cause(code, detail)
