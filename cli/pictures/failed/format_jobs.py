"""Formats jobs for `image-processor failed`: as rows of a table, as JSON, and as counts.

A job makes one rendition of an image. It holds the fields of that rendition and of the image's upload.
"""

import json
from dataclasses import asdict
from datetime import datetime
from typing import Any
from uuid import UUID

from cli.messages import counted, printable
from common.domain.images.image import UPLOAD_FIELDS, Image, Upload
from common.domain.images.key_state import key_fields
from common.domain.jobs.job import Job

_ROW_FORMAT = "{:<36}  {:<20}  {:<18}  {:>8}  {:<36}  {}"
HEADER = _ROW_FORMAT.format("IMAGE", "FAILED AT", "CODE", "ATTEMPTS", "OWNER", "FILE")

# For an image with several jobs, `show` takes these fields from the image as a whole.
_IMAGE_FIELDS = ("status", "failure", "delay", "completed_at", "updated_at", "version")
# A failure has these fields only while a worker handles it. The database doesn't store them.
_UNSTORED_FIELDS = ("mark_id", "cpu_seconds", "lacking", "is_unreadable")


def count_phrase(image_ids: list[UUID], adjective: str = "") -> str:
    """Returns `3 images`, or `5 renditions of 3 images` if the numbers differ.

    `image_ids` has an entry for each rendition.
    """
    images = len(set(image_ids))
    if images == len(image_ids):
        return counted(images, f"{adjective}image")
    return f"{counted(len(image_ids), f'{adjective}rendition')} of {counted(images, 'image')}"


def to_json(job: Job[Upload], *other_jobs: Job[Upload], indent: int | None = None) -> str:
    """Returns every field of a job and its upload, in ASCII.

    If the image has `other_jobs`, the state is that of the whole image, and `rows` lists each job.
    """
    fields = _flatten(job)
    if other_jobs:
        jobs = [job, *other_jobs]
        image = Image.of(job.original, [each.rendition for each in jobs], job.priority, job.created_at)
        image_fields = asdict(image, dict_factory=_stored_fields)
        fields |= {name: image_fields[name] for name in _IMAGE_FIELDS}
        fields["rows"] = [_flatten(each) for each in jobs]
    return json.dumps(fields, default=_as_text, indent=indent)


def _as_text(value: object) -> str:
    return value.isoformat() if isinstance(value, datetime) else str(value)


def _stored_fields(fields: list[tuple[str, Any]]) -> dict[str, Any]:
    return {name: value for name, value in fields if name not in _UNSTORED_FIELDS}


def _flatten(job: Job[Upload]) -> dict[str, Any]:
    """Returns the job's fields beside its upload's and its rendition's."""
    whole = job.original
    own = asdict(job, dict_factory=_stored_fields)
    upload = {name: own["original"][name] for name in UPLOAD_FIELDS}
    rendition: dict[str, Any] = own.pop("rendition")
    del own["original"], own["state"]
    del upload["own_version"], upload["changed_at"], upload["key_state"]
    upload |= key_fields(whole.key_state)
    if job.rendition.is_first:
        # The first rendition stands for its image too, so changes to the image's labels count.
        rendition["version"] += whole.own_version
        if whole.changed_at:
            rendition["updated_at"] = max(job.rendition.updated_at, whole.changed_at)
    return upload | rendition | own | {"deleted": False}  # a deleted image has no jobs


def to_row(job: Job) -> str:
    """Returns a failed rendition as a row under HEADER, with its processing and the error's text on a second line."""
    rendition = job.rendition
    code = rendition.failure.code if rendition.failure else ""
    detail = rendition.failure.detail if rendition.failure else ""
    row = _ROW_FORMAT.format(
        str(job.image_id),
        f"{rendition.updated_at:%Y-%m-%d %H:%M:%SZ}",
        code,
        rendition.attempts,
        job.owner,
        rendition.filename,
    )
    return f"{printable(row)}\n    {printable(rendition.processing)}  {printable(detail)}"
