"""What users can see of images and jobs, as plain data. Only this is compared.

Stores have their own clocks, so a time shows only whether it is set. Versions are left to promises.py.
"""

from dataclasses import fields, is_dataclass
from datetime import datetime
from decimal import Decimal
from enum import Enum
from uuid import UUID

from common.domain.images.key_state import key_fields

OF_UPLOAD = (
    *("id", "owner", "filename", "content_type", "size_bytes", "sha256", "width", "height", "request_id"),
    *("known_frames", "pages", "duration", "tags", "metadata", "focus", "replaces"),
    *("hold", "private", "original_deleted_at"),
)
OF_IMAGE = ("priority", "status", "failure", "completed_at", "processing", "attempts", "result", "kept_placeholder")
OF_RENDITION = (
    *("id", "image_id", "owner", "filename", "processing", "asked_by", "status", "attempts", "failure", "result"),
    *("completed_at", "remake", "remake_failure", "remade_at"),
)
OF_JOB = (
    *("queue", "lane", "task", "fence", "outages", "crashes", "is_retried"),
    *("first_error", "last_error", "cause_code", "tried_by"),
)


def plain(value):
    match value:
        case Enum():
            return value.name.lower()
        case datetime():
            return "some time"
        case UUID():
            return str(value)
        case Decimal():
            return float(value)
        case dict():
            return {plain(name): plain(each) for name, each in value.items()}
        case list() | tuple():
            return [plain(each) for each in value]
        case set():
            return sorted(plain(each) for each in value)
    return _parts(value, [each.name for each in fields(value)]) if is_dataclass(value) else value


def _parts(value, names):
    return {name: plain(getattr(value, name)) for name in names}


def upload(found):
    if found is None:
        return None
    return _parts(found, OF_UPLOAD) | plain(key_fields(found.key_state)) | {"copy": found.copy and _copy(found.copy)}


def _copy(found):
    return "hidden" if found.is_hidden else _parts(found, ("validator", "purged_at"))


def rendition(found):
    return found and _parts(found, OF_RENDITION)


def image(found):
    if found is None:
        return None
    if found.deleted:
        return {"id": str(found.id), "deleted": True}
    return {
        **upload(found),
        **_parts(found, OF_IMAGE),
        "created_at": found.created_at.isoformat(),
        "renditions": [rendition(each) for each in found.renditions],
        "names": [[name, str(each.id)] for name, each in found.named().items()],
    }


def images(found):
    """For images that come in any order."""
    return [image(each) for each in sorted(found, key=lambda each: each.id)]


def is_visible(found):
    """Nobody sees the job that has checked a replacement without renditions, once it is completed."""
    return not (found.rendition.processing == "none" and found.rendition.status == "completed")


def job(found):
    if found is None:
        return None
    if not is_visible(found):
        return {"id": str(found.id)}
    # Whether the broker has confirmed a message makes no difference to users.
    state = "queued" if found.state == "offered" else plain(found.state or found.rendition.status)
    return rendition(found.rendition) | _parts(found, OF_JOB) | {"state": state, "file": found.original.sha256}


def jobs(found):
    """For jobs that come in any order."""
    return [job(each) for each in sorted(found, key=lambda each: each.id)]


def event(found):
    return plain([found.type, found.image_id, found.row_id, found.owner, sorted(found.key_digests)])
