"""The tables' columns, and the conversion between rows and jobs. Private to this package. The revisions in migrations/ create the
tables, with their constraints and indexes."""

import json
from collections.abc import Mapping
from dataclasses import fields
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

from sqlalchemy import BigInteger, Column, DateTime, Dialect, Integer, RowMapping, Table, Text, TypeDecorator, text
from sqlmodel import Field, SQLModel

from common.adapters.earlier_releases import real_processing, real_type, stored_type
from common.domain import sentinels
from common.domain.event import EventType
from common.domain.image import NO_PROCESSING, UPLOAD_FIELDS, OriginCopy, Priority, Upload
from common.domain.job import AttemptError, Job
from common.domain.labels import compact
from common.domain.rendition import AskedBy, Failure, FailureCode, ImageStatus, Result

Row = RowMapping | Mapping[str, Any]

# The condition of the index `images_status`, which leaves out the status that most rows have. SQLite uses that index only for
# queries with the same condition.
NOT_COMPLETED = text("status <> 'completed'")
# Likewise for the index `images_trashed`.
IN_TRASH = text("trashed_at IS NOT NULL AND NOT deleted")


class UtcDateTime(TypeDecorator[datetime]):
    """An aware time in UTC, to the microsecond. SQLite has no time zones, so its column holds UTC as text that sorts."""

    impl = DateTime(timezone=True)
    cache_ok = True

    def process_bind_param(self, value: datetime | None, dialect: Dialect) -> datetime | None:
        return value.astimezone(UTC) if value is not None else None

    def process_result_value(self, value: datetime | None, dialect: Dialect) -> datetime | None:
        return value.replace(tzinfo=UTC) if value is not None else None


class ImageRow(SQLModel, table=True):
    """One job. The first job of an image has no `upload_id`, and `has_more` if there are others. They repeat its columns about
    the file.

    `due_at`: from when on somebody should put the image on the queue (again); null once it is finished.
    `queued_at`: when its message was put in the queue; null while a worker has the image or while it waits for its next attempt.
    `turn`: the job's place among those that wait (see turns.py); null if it is claimed with another job of its image.
    `cost`: what a turn that begins with this job is estimated to take, in milliseconds.
    `result_size_bytes`: until there is a result, how large it may become. `names`, `tags`, `metadata_json`: JSON.
    `deaths`: the job's `crashes`. common/domain/sentinels.py explains the values that have a second meaning.
    `processing` and the content types: see common/adapters/earlier_releases.py.
    `accepted_at`: of an image that came with a key, when that was, by the database's clock. The later one wins the key.
    `by_source`: also set in the rows with which a copy was stored. `focus`: as in `0.3x0.7`.
    `deleted`: nobody sees the image, and the row stays only until its objects are removed."""

    __tablename__ = "images"

    id: UUID = Field(primary_key=True)
    owner: str = Field(sa_type=Text)
    status: str = Field(sa_type=Text)
    filename: str = Field(sa_type=Text)
    content_type: str = Field(sa_type=Text)
    size_bytes: int = Field(sa_type=BigInteger)
    sha256: str = Field(sa_type=Text)
    width: int
    height: int
    processing: str = Field(sa_type=Text)
    priority: str = Field(sa_type=Text)
    fence: int
    attempts: int
    outages: int
    version: int
    failure_code: str | None = Field(sa_type=Text)
    failure_detail: str | None = Field(sa_type=Text)
    result_key: str | None = Field(sa_type=Text)
    result_content_type: str | None = Field(sa_type=Text)
    result_size_bytes: int | None = Field(sa_type=BigInteger)
    result_sha256: str | None = Field(sa_type=Text)
    result_width: int | None
    result_height: int | None
    created_at: datetime = Field(sa_type=UtcDateTime)
    updated_at: datetime = Field(sa_type=UtcDateTime)
    completed_at: datetime | None = Field(sa_type=UtcDateTime)
    due_at: datetime | None = Field(sa_type=UtcDateTime)
    queued_at: datetime | None = Field(sa_type=UtcDateTime)
    request_id: str = Field(sa_type=Text)
    deleted: bool
    first_error: str | None = Field(sa_type=Text)
    first_error_at: datetime | None = Field(sa_type=UtcDateTime)
    last_error: str | None = Field(sa_type=Text)
    last_error_at: datetime | None = Field(sa_type=UtcDateTime)
    traceparent: str | None = Field(sa_type=Text)
    deaths: int
    frames: int
    upload_id: UUID | None
    has_more: bool
    asked_by: str = Field(sa_type=Text)
    names: str | None = Field(sa_type=Text)
    result_color: str | None = Field(sa_type=Text)
    result_thumbhash: str | None = Field(sa_type=Text)
    tags: str | None = Field(sa_type=Text)
    metadata_json: str | None = Field(sa_type=Text)
    key: str | None = Field(sa_type=Text)
    is_legacy: bool
    turn: int | None = Field(sa_type=BigInteger)
    cost: int = Field(sa_type=BigInteger)
    copy_validator: str | None = Field(sa_type=Text)
    copy_checked_at: datetime | None = Field(sa_type=UtcDateTime)
    replaces: UUID | None
    wanted_key: str | None = Field(sa_type=Text)
    former_key: str | None = Field(sa_type=Text)
    accepted_at: datetime | None = Field(sa_type=UtcDateTime)
    focus: str | None = Field(sa_type=Text)
    by_source: bool
    charged_to: str | None = Field(sa_type=Text)
    use_score: int | None
    trashed_at: datetime | None = Field(sa_type=UtcDateTime)
    trashed_key: str | None = Field(sa_type=Text)


class TagRow(SQLModel, table=True):
    """A tag of an image that isn't deleted. Triggers write these rows: see migrations/versions/0017_tags_and_keys.py."""

    __tablename__ = "image_tags"

    owner: str = Field(sa_type=Text, primary_key=True)
    tag: str = Field(sa_type=Text, primary_key=True)
    image_id: UUID = Field(primary_key=True)


class FolderRow(SQLModel, table=True):
    """A folder that contains an image's key, which is `folder` and then `rest`. `depth`: how many slashes `folder` has. Triggers
    write these rows: see migrations/versions/0022_folders.py."""

    __tablename__ = "image_folders"

    owner: str = Field(sa_type=Text, primary_key=True)
    depth: int = Field(primary_key=True)
    folder: str = Field(sa_type=Text, primary_key=True)
    image_id: UUID = Field(primary_key=True)
    rest: str = Field(sa_type=Text)


class LinkedCopyRow(SQLModel, table=True):
    """A source's copy for which the service has issued a link."""

    __tablename__ = "linked_copies"

    image_id: UUID = Field(primary_key=True)


class IdempotencyKeyRow(SQLModel, table=True):
    """A key that an owner has used, the fingerprint of the upload, and its image."""

    __tablename__ = "idempotency_keys"

    owner: str = Field(sa_type=Text, primary_key=True)
    key: str = Field(sa_type=Text, primary_key=True)
    fingerprint: str = Field(sa_type=Text)
    image_id: UUID
    created_at: datetime = Field(sa_type=UtcDateTime)


class ChoreRow(SQLModel, table=True):
    """A periodic chore that one of the workers does, and when it is due again."""

    __tablename__ = "chores"

    name: str = Field(sa_type=Text, primary_key=True)
    due_at: datetime = Field(sa_type=UtcDateTime)


class EventRow(SQLModel, table=True):
    """Something that became final or was deleted. Triggers on `images` write these rows: see migrations/versions/0011_events.py.

    Events are in the order of `position` and `id`. On PostgreSQL, `position` is the number of the transaction that wrote the event.
    `row_id`: the row of the rendition that became final."""

    __tablename__ = "events"

    # SQLite counts only in a column of this type.
    position: int = Field(sa_column=Column(BigInteger().with_variant(Integer, "sqlite"), nullable=False))
    id: UUID = Field(primary_key=True)
    type: str = Field(sa_type=Text)
    image_id: UUID
    row_id: UUID
    owner: str = Field(sa_type=Text)
    created_at: datetime = Field(sa_type=UtcDateTime)


class WebhookRow(SQLModel, table=True):
    """`types`: a JSON array. `failing_since`: when the first attempt failed after the last success, if any."""

    __tablename__ = "webhooks"

    id: UUID = Field(primary_key=True)
    owner: str = Field(sa_type=Text)
    url: str = Field(sa_type=Text)
    types: str = Field(sa_type=Text)
    secret: str = Field(sa_type=Text)
    created_at: datetime = Field(sa_type=UtcDateTime)
    enabled: bool
    disabled_reason: str | None = Field(sa_type=Text)
    failing_since: datetime | None = Field(sa_type=UtcDateTime)


class DeliveryRow(SQLModel, table=True):
    """An event on its way to a webhook. A trigger on `events` writes these rows: see migrations/versions/0012_webhooks.py.

    `created_at`: when the event happened. `due_at`: null once it was delivered or has failed."""

    __tablename__ = "deliveries"

    webhook_id: UUID = Field(primary_key=True)
    event_id: UUID = Field(primary_key=True)
    type: str = Field(sa_type=Text)
    image_id: UUID
    row_id: UUID
    owner: str = Field(sa_type=Text)
    created_at: datetime = Field(sa_type=UtcDateTime)
    status: str = Field("pending", sa_type=Text)
    attempts: int = 0
    last_attempt_at: datetime | None = Field(sa_type=UtcDateTime)
    last_status: int | None
    last_error: str | None = Field(sa_type=Text)
    due_at: datetime | None = Field(sa_type=UtcDateTime)


class TicketRow(SQLModel, table=True):
    """A ticket or a direct upload. `image_ids` are separated by spaces.

    `filename` is that of a direct upload's file. For other tickets, it is a JSON object with the sent name of each image."""

    __tablename__ = "tickets"

    id: UUID = Field(primary_key=True)
    owner: str = Field(sa_type=Text)
    secret_hash: str | None = Field(sa_type=Text)
    terms: str = Field(sa_type=Text)
    max_bytes: int = Field(sa_type=BigInteger)
    expires_at: datetime = Field(sa_type=UtcDateTime)
    max_uploads: int
    image_ids: str = Field(sa_type=Text)
    sha256: str | None = Field(sa_type=Text)
    filename: str | None = Field(sa_type=Text)


class IssuerKeysRow(SQLModel, table=True):
    """The public keys that a gateway last fetched from `address`, as JSON. `fetched_at`: when that fetch began."""

    __tablename__ = "issuer_keys"

    address: str = Field(primary_key=True, sa_type=Text)
    document: str = Field(sa_type=Text)
    fetched_at: datetime = Field(sa_type=UtcDateTime)


class ApiKeyRow(SQLModel, table=True):
    """An API key. Revoking it deletes the row."""

    __tablename__ = "api_keys"

    name: str = Field(primary_key=True, sa_type=Text)
    secret_hash: str = Field(sa_type=Text)
    account: str = Field(sa_type=Text)
    role: str = Field(sa_type=Text)
    created_at: datetime = Field(sa_type=UtcDateTime)
    expires_at: datetime | None = Field(sa_type=UtcDateTime)
    last_used_on: date | None


# How long an idempotency key is valid.
KEY_LIFE = timedelta(hours=24)

# Programs of a later version may write others, which this one leaves out.
KNOWN_EVENTS = tuple(EventType)

METADATA = SQLModel.metadata
IMAGES: Table = METADATA.tables["images"]
# The order of an upload's rows. A rendition has the lower id if its gateway's clock is behind.
UPLOAD_FIRST = (IMAGES.c.upload_id.is_not(None), IMAGES.c.id)
KEYS: Table = METADATA.tables["idempotency_keys"]
TICKETS: Table = METADATA.tables["tickets"]
ISSUER_KEYS: Table = METADATA.tables["issuer_keys"]
API_KEYS: Table = METADATA.tables["api_keys"]
TAGS: Table = METADATA.tables["image_tags"]
FOLDERS: Table = METADATA.tables["image_folders"]
LINKED_COPIES: Table = METADATA.tables["linked_copies"]
CHORES: Table = METADATA.tables["chores"]
EVENTS: Table = METADATA.tables["events"]
WEBHOOKS: Table = METADATA.tables["webhooks"]
DELIVERIES: Table = METADATA.tables["deliveries"]

# The fields of a Job, and of its Upload, whose columns have the same name and content.
_OF_JOB = [field.name for field in fields(Job) if field.name in IMAGES.c and field.name not in ("first_error", "last_error")]
OF_RESULT = [(field.name, f"result_{field.name}") for field in fields(Result)]
_OF_UPLOAD = [name for name in UPLOAD_FIELDS if name not in ("id", "names", "tags", "metadata", "focus", "copy", "content_type")]


def new_row(job: Job) -> dict[str, Any]:
    """Returns the columns of a new job, except `due_at`."""
    return {
        **{name: getattr(job.upload, name) for name in _OF_UPLOAD},
        **{name: getattr(job, name) for name in _OF_JOB},
        "content_type": stored_type(job.upload.content_type),
        "deaths": job.crashes,
        "upload_id": None if job.is_first else job.image_id,
        "has_more": job.is_first and job.has_others,
        "status": ImageStatus.UPLOADED,
        "names": names_column(job.upload.names),
        "result_size_bytes": job.expected_bytes or None,
        **label_columns(job.upload),
        **copy_columns(job.upload.copy),
    }


def copy_columns(copy: OriginCopy | None) -> dict[str, Any]:
    return {"copy_validator": copy and copy.validator, "copy_checked_at": copy and copy.checked_at}


def label_columns(upload: Upload) -> dict[str, str | None]:
    return {
        "tags": compact(upload.tags) if upload.tags else None,
        "metadata_json": compact(upload.metadata) if upload.metadata else None,
        "focus": "x".join(map(str, upload.focus)) if upload.focus else None,
    }


def completed_stand_in(upload: Upload) -> dict[str, Any]:
    """Returns the columns that complete an upload without renditions."""
    return {
        "status": ImageStatus.COMPLETED,
        "due_at": None,
        "result_key": sentinels.empty_result_key(upload.id),
        "result_content_type": stored_type(upload.content_type),
        "result_size_bytes": 0,
        "result_sha256": sentinels.placeholder_mark(is_final=True),
        "result_width": upload.width,
        "result_height": upload.height,
    }


def names_column(names: Mapping[str, str]) -> str | None:
    return json.dumps(names) if names else None


def _to_point(column: str) -> tuple[Decimal, Decimal]:
    x, y = column.split("x")
    return Decimal(x), Decimal(y)


def to_upload(row: Row) -> Upload:
    return Upload(
        id=row["upload_id"] or row["id"],
        content_type=real_type(row["content_type"]),
        names=json.loads(row["names"]) if row["names"] else {},
        tags=tuple(json.loads(row["tags"])) if row["tags"] else (),
        metadata=json.loads(row["metadata_json"]) if row["metadata_json"] else {},
        focus=_to_point(row["focus"]) if row["focus"] else None,
        copy=OriginCopy(validator=row["copy_validator"], checked_at=row["copy_checked_at"]) if row["copy_checked_at"] else None,
        **{name: row[name] for name in _OF_UPLOAD},
    )


def to_job(row: Row) -> Job:
    values = {name: row[name] for name in _OF_JOB}
    values |= {"status": ImageStatus(row["status"]), "priority": Priority(row["priority"]), "asked_by": AskedBy(row["asked_by"])}
    values["processing"] = real_processing(row["processing"])
    values["by_source"] = row["by_source"] and values["asked_by"] is AskedBy.LINK
    if row["failure_code"] is not None:
        values["failure"] = Failure(code=FailureCode(row["failure_code"]), detail=row["failure_detail"])
    values["is_retried"] = sentinels.is_retried(row["failure_code"], row["failure_detail"])
    values |= {"crashes": row["deaths"], "has_message": row["queued_at"] is not None, "is_finished": row["due_at"] is None}
    if row["result_key"] is not None and values["processing"] != NO_PROCESSING:
        result = {name: row[column] for name, column in OF_RESULT}
        values["result"] = Result(**result | {"content_type": real_type(result["content_type"])})
    if values["processing"] == NO_PROCESSING and row["result_color"] is not None:
        values["kept_placeholder"] = row["result_color"], row["result_thumbhash"]
    for name in ("first_error", "last_error"):
        if row[name] is not None:
            values[name] = AttemptError(detail=row[name], at=row[f"{name}_at"])
    upload = to_upload(row)
    return Job(**values, upload=upload, image_id=upload.id, has_others=row["has_more"] or row["upload_id"] is not None)
