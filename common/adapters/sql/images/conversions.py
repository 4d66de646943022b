"""Converts between the domain's types and the rows of `images` and `renditions`, for the SQL adapters only."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import fields
from datetime import datetime
from typing import Any, cast
from uuid import UUID

from common.adapters.sql.columns import Row
from common.adapters.sql.images.embedded_columns import embedded_columns, to_embedded
from common.adapters.sql.images.joins import image_half
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.jobs.scheduler import PRIORITIES, URGENCIES, lane_name, lane_named
from common.adapters.sql.jobs.states import STATUSES
from common.domain.images.image import UPLOAD_FIELDS, Image, Original, OriginCopy, Priority, Upload
from common.domain.images.key_state import key_fields, key_state_of
from common.domain.images.label_checks import compact
from common.domain.images.labels import LABEL_NAMES, Labels
from common.domain.images.rendition import (
    AskedBy,
    Delay,
    DelayCode,
    Failure,
    FailureCode,
    ImageStatus,
    Remake,
    Rendition,
    Result,
)
from common.domain.images.stored_privacy import privacy_fields, privacy_labels
from common.domain.jobs.job import AttemptError, Check, Job, JobState

_CONVERTED = ("names", "followers", "tags", "frames", "private", "public_from", "embedded")
# The fields whose columns have the same name and need no conversion.
_OF_UPLOAD = [name for name in UPLOAD_FIELDS if name in IMAGES.c and name not in _CONVERTED]
_OF_ORIGINAL = [field.name for field in fields(Original) if field.name in _OF_UPLOAD]
_PLAIN_LABELS = [name for name in LABEL_NAMES if name not in ("tags", "metadata", "focus")]

# Each field of a Result, with the name of its column.
OF_RESULT = [(field.name, f"result_{field.name}") for field in fields(Result)]


def to_original(row: Row) -> Original:
    return Original(**_converted_file_fields(row), **{name: row[name] for name in _OF_ORIGINAL})


def to_upload(row: Row) -> Upload:
    return Upload(
        **_converted_file_fields(row),
        names=json.loads(row["names"]) if row["names"] else {},
        followers=json.loads(row["followers"]) if row["followers"] else {},
        tags=tuple(json.loads(row["tags"])) if row["tags"] else (),
        metadata=json.loads(row["metadata_json"]) if row["metadata_json"] else {},
        focus=None if row["focus_x"] is None else (row["focus_x"], row["focus_y"]),
        **privacy_labels(row),
        key_state=key_state_of(row),
        kept_placeholder=row["placeholder_color"] and (row["placeholder_color"], row["placeholder_thumbhash"]),
        embedded=to_embedded(row),
        own_version=row["version"],
        changed_at=None if row["updated_at"] == row["created_at"] else row["updated_at"],
        **{name: row[name] for name in _OF_UPLOAD},
    )


def to_rendition(row: Row, filename: str) -> Rendition:
    """`filename` is the image's."""
    return Rendition(
        # What was asked for
        id=row["id"],
        image_id=row["image_id"],
        owner=row["owner"],
        filename=filename,
        version=row["version"],
        updated_at=row["updated_at"],
        processing=row["processing"],
        asked_by=AskedBy(row["asked_by"]),
        is_legacy=row["is_legacy"],
        # How it ended
        status=ImageStatus(row["outcome"] or STATUSES[row["state"]]),
        completed_at=row["completed_at"],
        result=None if row["result_key"] is None else Result(**{name: row[column] for name, column in OF_RESULT}),
        failure=_to_failure(row),
        # The attempts
        attempts=row["attempts"],
        delay=_to_delay(row),
        # The remake
        remake=_to_remake(row),
        remade_at=row["remade_at"],
        remake_failure=_to_remake_failure(row),
    )


def to_job(rendition_row: Row, image_row: Row, *, has_others: bool = True, is_outdated: bool = False) -> Job:
    """Only the job of a first rendition gets the whole upload, because only its `image_row` has the LONG_COLUMNS.

    If that row `is_outdated`, the job gets only the file's facts.
    """
    has_upload = rendition_row["id"] == image_row["id"] and not is_outdated
    original = to_upload(image_row) if has_upload else to_original(image_row)
    return _to_job(rendition_row, original, has_others=has_others)


def to_joined_job(row: Row) -> Job:
    """Converts a row of `select_jobs`."""
    return to_job(row, image_half(row), has_others=bool(row["has_others"]))


def to_jobs(upload: Upload, rendition_rows: Sequence[Row]) -> list[Job[Upload]]:
    """Converts all rows of one image. The jobs begin with the first rendition's."""
    return [
        _to_job(row, upload, has_others=len(rendition_rows) > 1 or row["id"] != upload.id)
        for row in sorted(rendition_rows, key=_upload_first)
    ]


def to_image(image_row: Row, rendition_rows: Iterable[Row]) -> Image:
    """Returns an image as readers see it, which is without the renditions that only links have asked for."""
    listed = sorted((row for row in rendition_rows if row["asked_by"] != AskedBy.LINK), key=_upload_first)
    renditions = [to_rendition(row, image_row["filename"]) for row in listed]
    return Image.of(to_upload(image_row), renditions, Priority(image_row["priority"]), image_row["created_at"])


def to_images(rows: Iterable[Row]) -> list[Image]:
    """Converts the rows of `select_images`. The images keep the order of their rows."""
    return [to_image(image_row, rendition_rows) for image_row, rendition_rows in rows_by_image(rows)]


def rows_by_image(rows: Iterable[Row]) -> list[tuple[Row, Sequence[Row]]]:
    """Splits the rows of `select_images` into each image's row and those of its renditions."""
    image_rows = []
    rendition_rows: dict[UUID, list[Row]] = {}
    for row in rows:
        if row["has_labels"]:
            image_rows.append(image_half(row))
        if row["id"] is not None:
            rendition_rows.setdefault(row["image_id"], []).append(row)
    return [(row, rendition_rows.get(row["id"], ())) for row in image_rows]


def new_image_row(image: Image) -> dict[str, Any]:
    """Returns the columns of a new image, except `accepted_at`."""
    return {
        **{name: getattr(image, name) for name in _OF_UPLOAD},
        "version": image.own_version,
        "created_at": image.created_at,
        "updated_at": image.changed_at or image.created_at,
        "priority": image.priority,
        "frames": image.frames or None,
        "duration_ms": None if image.duration is None else round(1000 * image.duration),
        "is_original_only": image.first is None,
        "by_source": image.is_copy,
        "names": names_column(image.names),
        "followers": names_column(image.followers),
        **key_fields(image.key_state),
        **label_columns(image),
        **copy_columns(image.copy),
        **embedded_columns(image.embedded),
        "read_due_at": image.created_at if image.needs_reading else None,
    }


def new_rendition_row(job: Job, image_version: int, *, by_source: bool = False) -> dict[str, Any]:
    """Returns the columns of a new job, except `due_at`, `cost` and `turn`.

    `by_source`: it is stored together with a source's copy.
    """
    rendition = job.rendition
    return {
        # What was asked for
        "id": rendition.id,
        "image_id": rendition.image_id,
        "owner": rendition.owner,
        "version": rendition.version,
        "created_at": job.created_at,
        "updated_at": rendition.updated_at,
        "processing": rendition.processing,
        "asked_by": rendition.asked_by,
        "priority": job.priority,
        "is_legacy": rendition.is_legacy,
        "is_check": isinstance(job.task, Check),
        "by_source": by_source,
        "reserved_bytes": rendition.expected_bytes,
        # How it ended
        "completed_at": rendition.completed_at,
        # The attempts
        "fence": job.fence,
        "attempts": rendition.attempts,
        "outages": job.outages,
        "crashes": job.crashes,
        "is_retried": job.is_retried,
        # The job
        "state": JobState.NEW,
        "image_version": image_version,
        **scheduling_columns(job),
        # The remake
        "remade_at": rendition.remade_at,
        "repair_asked_at": job.repair_asked_at,
    }


def finished_rendition_row(job: Job) -> dict[str, Any]:
    """Returns the columns of a rendition that is added with its result."""
    no_job = dict.fromkeys(("state", "account", "urgency", "image_version"))
    outcome = {"outcome": ImageStatus.COMPLETED, **result_columns(cast(Result, job.rendition.result))}
    return new_rendition_row(job, image_version=0) | no_job | outcome | {"cost": 0}


def scheduling_columns(job: Job) -> dict[str, Any]:
    return {"account": lane_name(job.lane), "urgency": URGENCIES[job.queue]}


def copy_columns(copy: OriginCopy | None) -> dict[str, Any]:
    is_retired = copy is not None and copy.is_hidden
    return {
        "copy_validator": copy.validator if copy and not is_retired else None,
        "copy_checked_at": copy and copy.checked_at,
        "copy_purged_at": copy and copy.purged_at,
        "copy_is_hidden": is_retired,
    }


def placeholder_columns(color: str | None, thumbhash: str | None, *, is_final: bool) -> dict[str, Any]:
    return {
        "placeholder_color": color,
        "placeholder_thumbhash": thumbhash,
        "placeholder_is_final": None if color is None else is_final,
    }


def label_columns(labels: Labels) -> dict[str, Any]:
    """Returns the column of every label. It is null if the label isn't set."""
    focus_x, focus_y = labels.focus or (None, None)
    return {
        "tags": compact(labels.tags) if labels.tags else None,
        "metadata_json": compact(labels.metadata) if labels.metadata else None,
        "focus_x": focus_x,
        "focus_y": focus_y,
        **{name: getattr(labels, name) or None for name in _PLAIN_LABELS},
        **privacy_fields(labels),
    }


def result_columns(result: Result) -> dict[str, Any]:
    return {column: getattr(result, name) for name, column in OF_RESULT}


def names_column(names: Mapping[str, str]) -> str | None:
    return json.dumps(names) if names else None


def _upload_first(row: Row) -> tuple[bool, UUID]:
    return row["id"] != row["image_id"], row["id"]


def _converted_file_fields(row: Row) -> dict[str, Any]:
    return {
        "frames": row["frames"] or 0,
        "duration": None if row["duration_ms"] is None else row["duration_ms"] / 1000,
        "copy": _to_copy(row) if row["copy_checked_at"] else None,
    }


def _to_copy(row: Row) -> OriginCopy:
    return OriginCopy(
        validator=row["copy_validator"] or "",
        checked_at=row["copy_checked_at"],
        purged_at=row["copy_purged_at"],
        is_hidden=row["copy_is_hidden"],
    )


def _to_job[Known: Original](row: Row, original: Known, *, has_others: bool) -> Job[Known]:
    last_error = _to_error(row["last_error"], row["last_error_at"])
    return Job(
        rendition=to_rendition(row, original.filename),
        original=original,
        has_others=has_others,
        # What was asked for
        created_at=row["created_at"],
        priority=Priority(row["priority"]),
        # The attempts
        fence=row["fence"],
        outages=row["outages"],
        crashes=row["crashes"],
        is_retried=row["is_retried"],
        first_error=_to_error(row["first_error"], row["first_error_at"]),
        last_error=last_error,
        cause_code=_delay_code(row["cause_code"]) if last_error else None,
        tried_by=row["tried_by"] if last_error else "",
        # The job
        state=row["state"] and JobState(row["state"]),
        # The remake
        repair_asked_at=row["repair_asked_at"],
    )


def _to_error(detail: str | None, at: datetime) -> AttemptError | None:
    return None if detail is None else AttemptError(detail=detail, at=at)


def _to_failure(row: Row) -> Failure | None:
    if row["failure_code"] is None:
        return None
    return Failure(code=FailureCode(row["failure_code"]), detail=row["failure_detail"])


def _to_delay(row: Row) -> Delay | None:
    if row["last_error"] is None or row["state"] != JobState.DELAYED:
        return None
    return Delay(code=_delay_code(row["cause_code"]), reason=row["last_error"], until=row["due_at"])


def _to_remake(row: Row) -> Remake | None:
    if row["state"] is None or row["outcome"] != ImageStatus.COMPLETED:
        return None
    return Remake(
        processing=row["remake_processing"],
        name=row["remake_name"],
        status=STATUSES[row["state"]],
        priority=PRIORITIES[row["urgency"]],
        is_for_link=lane_named(row["account"]).is_linked,
        reserved_bytes=row["reserved_bytes"],
    )


def _to_remake_failure(row: Row) -> Failure | None:
    if row["remake_failure_code"] is None:
        return None
    return Failure(
        code=FailureCode(row["remake_failure_code"]),
        detail=row["remake_failure_detail"],
        is_unreadable=row["remake_was_unreadable"],
    )


def _delay_code(stored: str) -> DelayCode:
    """A later version may write a code that this one lacks."""
    return DelayCode(stored) if stored in tuple(DelayCode) else DelayCode.ATTEMPT_FAILED
