"""The columns of the tables for images.

The revisions in migrations/ create the tables, with their constraints and indexes.
"""

from datetime import datetime, timedelta
from decimal import Decimal
from uuid import UUID

from sqlalchemy import BigInteger, Column, Double, SmallInteger, Table, Text, literal_column, text
from sqlmodel import Field, SQLModel

from common.adapters.sql.columns import EXACT_DECIMAL, UtcDateTime
from common.domain.images.rendition import AskedBy
from common.domain.images.stored_privacy import NEVER

# The condition of the indexes `images_trashed`, `images_in_trash` and `images_owner_in_trash`. SQLite uses such an
# index only for queries with the same condition.
IN_TRASH = text("trashed_at IS NOT NULL AND NOT deleted")
# Likewise for `images_to_purge`.
TO_PURGE = text("trashed_at IS NOT NULL AND NOT deleted AND NOT hold")
# Likewise for `images_held` and `images_owner_held`. A held image is never `deleted`.
IS_HELD = text("hold")
# Likewise for `images_retention`.
IN_RETENTION_QUEUE = text(
    "retention_from IS NOT NULL AND original_deleted_at IS NULL AND NOT deleted "
    "AND (retention_skipped_version IS NULL OR retention_skipped_version <> version)"
)
# How long an idempotency key is valid.
KEY_LIFE = timedelta(hours=24)


class ImageRow(SQLModel, table=True):
    """An upload.

    Nobody sees a `deleted` one. It has no renditions, and stays until its row in `deletions` is finished.
    """

    __tablename__ = "images"

    # Clients see `version` plus the versions of the listed renditions. It takes over the version of one that leaves.
    id: UUID = Field(primary_key=True)
    version: int
    created_at: datetime = Field(sa_type=UtcDateTime)
    updated_at: datetime = Field(sa_type=UtcDateTime)
    deleted: bool
    # A row in `holds` covers it. A trigger then refuses to mark it as deleted.
    hold: bool

    # The file, and the request that brought it. `frames` is null if they weren't counted.
    # An upload that `is_original_only` asked for no rendition.
    owner: str = Field(sa_type=Text)
    filename: str = Field(sa_type=Text)
    content_type: str = Field(sa_type=Text)
    size_bytes: int = Field(sa_type=BigInteger)
    sha256: str = Field(sa_type=Text)
    width: int
    height: int
    frames: int | None
    pages: int | None
    duration_ms: int | None
    is_original_only: bool
    priority: str = Field(sa_type=Text)
    request_id: str = Field(sa_type=Text)
    traceparent: str | None = Field(sa_type=Text)

    # With `original_deleted_at`, only the results are left, and `size_bytes` counts for no quota.
    # An original's age counts from `original_restored_at` if an upload has brought it back, and else from `created_at`.
    original_deleted_at: datetime | None = Field(sa_type=UtcDateTime)
    original_restored_at: datetime | None = Field(sa_type=UtcDateTime)
    # Null until retention has come to the image: see changing/retention.py. It looks at the original again once
    # `retention_from` is old enough, but not while the image has the version at which it was skipped.
    retention_from: datetime | None = Field(sa_type=UtcDateTime)
    retention_skipped_version: int | None

    # The names and labels. The first four are JSON, as text: jsonb would reorder their members.
    names: str | None = Field(sa_type=Text)
    followers: str | None = Field(sa_type=Text)
    tags: str | None = Field(sa_type=Text)
    metadata_json: str | None = Field(sa_type=Text)
    focus_x: Decimal | None = Field(sa_column=Column(EXACT_DECIMAL))
    focus_y: Decimal | None = Field(sa_column=Column(EXACT_DECIMAL))
    public_from: datetime | None = Field(sa_type=UtcDateTime)
    public_until: datetime | None = Field(sa_type=UtcDateTime)
    # See common/domain/images/stored_privacy.py. Only `public_from` says for sure whether the image is private.
    private: bool | None
    start_if_public: datetime | None = Field(sa_type=UtcDateTime)

    # The key and the trash. `replaces` outlives the image that it names.
    # `accepted_at` is when an image came with a key, by the database's clock. The later image wins the key.
    # A replacement that `may_uncover` takes the key whatever its holder hides.
    key: str | None = Field(sa_type=Text)
    wanted_key: str | None = Field(sa_type=Text)
    former_key: str | None = Field(sa_type=Text)
    replaces: UUID | None
    accepted_at: datetime | None = Field(sa_type=UtcDateTime)
    trashed_at: datetime | None = Field(sa_type=UtcDateTime)
    trashed_key: str | None = Field(sa_type=Text)
    trashed_with: UUID | None
    may_uncover: bool | None

    # The placeholder of an upload that `is_original_only`. A better one may replace it until it is final.
    placeholder_color: str | None = Field(sa_type=Text)
    placeholder_thumbhash: str | None = Field(sa_type=Text)
    placeholder_is_final: bool | None

    # What the file says about itself. `embedded` is null until that was read, and embedded_columns.py has its form.
    # `read_thoroughness` is null if an earlier release has read it.
    # From `read_due_at` on, a worker should read the file.
    embedded: str | None = Field(sa_type=Text)
    embedded_words: str | None = Field(sa_type=Text)
    camera: str | None = Field(sa_type=Text)
    latitude: float | None = Field(sa_type=Double)
    longitude: float | None = Field(sa_type=Double)
    taken_at: str | None = Field(sa_type=Text)
    read_thoroughness: int | None
    read_due_at: datetime | None = Field(sa_type=UtcDateTime)

    # A copy of a source's file. With `by_source`, it counts for no quota. A retired copy has no validator.
    by_source: bool
    copy_validator: str | None = Field(sa_type=Text)
    copy_checked_at: datetime | None = Field(sa_type=UtcDateTime)
    copy_purged_at: datetime | None = Field(sa_type=UtcDateTime)
    copy_is_hidden: bool
    charged_to: str | None = Field(sa_type=Text)
    use_score: int | None


class _Request(SQLModel):
    """What was asked for. An upload's first rendition has the image's id.

    One that `is_check` only proves that a replacement can be read, and keeps no picture.
    `by_source`: a source's copy was stored with it. It then counts for no quota, and doesn't pin the copy.
    `reserved_bytes` counts in the quota until the picture, or its remake, has ended.
    """

    id: UUID = Field(primary_key=True)
    image_id: UUID
    owner: str = Field(sa_type=Text)
    version: int
    created_at: datetime = Field(sa_type=UtcDateTime)
    updated_at: datetime = Field(sa_type=UtcDateTime)
    processing: str = Field(sa_type=Text)
    asked_by: str = Field(sa_type=Text)
    priority: str = Field(sa_type=Text)
    is_legacy: bool
    is_check: bool
    by_source: bool
    reserved_bytes: int = Field(sa_type=BigInteger)


class _Outcome(SQLModel):
    """How it ended. `outcome` is `completed` or `failed`, and null until then."""

    outcome: str | None = Field(sa_type=Text)
    completed_at: datetime | None = Field(sa_type=UtcDateTime)
    result_key: str | None = Field(sa_type=Text)
    result_content_type: str | None = Field(sa_type=Text)
    result_size_bytes: int | None = Field(sa_type=BigInteger)
    result_sha256: str | None = Field(sa_type=Text)
    result_width: int | None
    result_height: int | None
    result_color: str | None = Field(sa_type=Text)
    result_thumbhash: str | None = Field(sa_type=Text)
    failure_code: str | None = Field(sa_type=Text)
    failure_detail: str | None = Field(sa_type=Text)
    failed_at: datetime | None = Field(sa_type=UtcDateTime)


class _Attempts(SQLModel):
    """How the attempts went. `cause_code` and `tried_by` belong to `last_error`, and are null without it."""

    # The estimated milliseconds of a turn that begins with this job.
    cost: int = Field(sa_type=BigInteger)
    fence: int
    attempts: int
    outages: int
    crashes: int
    is_retried: bool
    first_error: str | None = Field(sa_type=Text)
    first_error_at: datetime | None = Field(sa_type=UtcDateTime)
    last_error: str | None = Field(sa_type=Text)
    last_error_at: datetime | None = Field(sa_type=UtcDateTime)
    cause_code: str | None = Field(sa_type=Text)
    tried_by: str | None = Field(sa_type=Text)


class _Job(SQLModel):
    """The job, which is all null once nothing is left to do.

    Its `state` is one of:
    - `new`: it has no message yet.
    - `queued`: it has had a message since `queued_at`.
    - `offered`: it may be claimed, but is due for a message, as while it is dispatched or quarantined.
    - `running`, or `delayed` until its next attempt.
    - `failing`: its dead letter isn't confirmed.
    `account` shares the workers: `images of OWNER` or `links of OWNER`. `urgency` goes from 0 to 2.
    `turn` is set only while it waits in the scheduler: see jobs/scheduler.py.
    From `due_at` on, somebody should put it on the queue (again).
    `image_version` repeats the image's. If a worker's statement returns another, the image that it read is stale.
    """

    state: str | None = Field(sa_type=Text)
    account: str | None = Field(sa_type=Text)
    urgency: int | None = Field(sa_type=SmallInteger)
    turn: int | None = Field(sa_type=BigInteger)
    due_at: datetime | None = Field(sa_type=UtcDateTime)
    queued_at: datetime | None = Field(sa_type=UtcDateTime)
    image_version: int | None


class _Remake(SQLModel):
    """A remake is the job of a completed rendition."""

    remake_processing: str | None = Field(sa_type=Text)
    remake_name: str | None = Field(sa_type=Text)
    remade_at: datetime | None = Field(sa_type=UtcDateTime)
    repair_asked_at: datetime | None = Field(sa_type=UtcDateTime)
    remake_failure_code: str | None = Field(sa_type=Text)
    remake_failure_detail: str | None = Field(sa_type=Text)
    remake_was_unreadable: bool | None


class RenditionRow(_Remake, _Job, _Attempts, _Outcome, _Request, table=True):
    """A picture of an image, with the job that makes it. The last base's columns come first."""

    __tablename__ = "renditions"


class DeletionRow(SQLModel, table=True):
    """Objects that are still to be removed: see `Deletion`. From `due_at` on, a worker should try that."""

    __tablename__ = "deletions"

    id: UUID = Field(primary_key=True)
    due_at: datetime = Field(sa_type=UtcDateTime)
    is_image: bool
    must_list: bool
    owner: str = Field(sa_type=Text)
    result_key: str | None = Field(sa_type=Text)
    original_of: UUID | None


class HoldRow(SQLModel, table=True):
    """The hold of one image covers another, or that image itself: see changing/holds.py."""

    __tablename__ = "holds"

    image_id: UUID = Field(primary_key=True)
    covered_id: UUID = Field(primary_key=True)


class RetiredResultRow(SQLModel, table=True):
    """An object that a remake has replaced or a command has freed, until it is deleted."""

    __tablename__ = "retired_results"

    key: str = Field(sa_type=Text, primary_key=True)
    image_id: UUID
    retired_at: datetime = Field(sa_type=UtcDateTime)


class TagRow(SQLModel, table=True):
    """A tag of an image that isn't deleted.

    Triggers write these rows: see migrations/versions/0017_tags_and_keys.py.
    """

    __tablename__ = "image_tags"

    owner: str = Field(sa_type=Text, primary_key=True)
    tag: str = Field(sa_type=Text, primary_key=True)
    image_id: UUID = Field(primary_key=True)


class FolderRow(SQLModel, table=True):
    """A folder that contains an image's key, which is `folder` and then `rest`.

    `depth`: how many slashes `folder` has. Triggers write these rows: see migrations/versions/0022_folders.py.
    """

    __tablename__ = "image_folders"

    owner: str = Field(sa_type=Text, primary_key=True)
    depth: int = Field(primary_key=True)
    folder: str = Field(sa_type=Text, primary_key=True)
    image_id: UUID = Field(primary_key=True)
    rest: str = Field(sa_type=Text)


class PartlyEndedRow(SQLModel, table=True):
    """An image whose upload may have both ended and unfinished renditions. It can have several rows.

    Triggers write these rows: see migrations/versions/0070_backlog_pages.py.
    """

    __tablename__ = "partly_ended"

    image_id: UUID = Field(primary_key=True)
    id: UUID = Field(primary_key=True)
    owner: str = Field(sa_type=Text)


class _Total(SQLModel):
    """How many of an owner's images have a tag.

    The empty tag has the owner's usage. A true total is the sum over both tables below, read in one statement. Triggers
    write these rows: see migrations/versions/0043_totals.py, and triggers.sql in migrations/split_of_images/.

    Of a tag's `images`, `trashed` are in the trash, and `earlier` are earlier versions outside it: see revision 0080.
    """

    owner: str = Field(sa_type=Text, primary_key=True)
    tag: str = Field(sa_type=Text, primary_key=True)
    images: int = Field(sa_type=BigInteger)
    jobs: int = Field(sa_type=BigInteger)
    size_bytes: int = Field(sa_type=BigInteger)
    trashed: int = Field(sa_type=BigInteger)
    earlier: int = Field(sa_type=BigInteger)


class TotalRow(_Total, table=True):
    __tablename__ = "totals"


class TotalChangeRow(_Total, table=True):
    __tablename__ = "total_changes"

    id: int = Field(sa_type=BigInteger, primary_key=True)


class TextRow(SQLModel, table=True):
    """The searched text of an image that isn't deleted.

    Triggers write these rows: see migrations/versions/0044_search_index.py.

    `forms`: its `stored_form`, the file's `compared_name`, and its `searched_form` if that differs. While it is null,
    the image is a candidate in every search.

    Only SQLite uses `number`, for its index, and `given`, for text that Python has yet to normalize.
    """

    __tablename__ = "image_texts"

    number: int | None
    image_id: UUID = Field(primary_key=True)
    owner: str = Field(sa_type=Text)
    forms: str | None = Field(sa_type=Text)
    given: str | None = Field(sa_type=Text)


class IdempotencyKeyRow(SQLModel, table=True):
    """A key that an owner has used, the fingerprint of the upload, and its image."""

    __tablename__ = "idempotency_keys"

    owner: str = Field(sa_type=Text, primary_key=True)
    key: str = Field(sa_type=Text, primary_key=True)
    fingerprint: str = Field(sa_type=Text)
    image_id: UUID
    created_at: datetime = Field(sa_type=UtcDateTime)


class HiddenFileRow(SQLModel, table=True):
    """A file that must not come back: see `HiddenFile`."""

    __tablename__ = "hidden_files"

    image_id: UUID = Field(primary_key=True)
    owner: str = Field(sa_type=Text)
    sha256: str | None = Field(sa_type=Text)
    size_bytes: int | None = Field(sa_type=BigInteger)
    key: str | None = Field(sa_type=Text)
    reason: str | None = Field(sa_type=Text)
    binds_all: bool
    is_takedown: bool
    created_at: datetime | None = Field(sa_type=UtcDateTime)


class TrashedFileRow(SQLModel, table=True):
    """A file that was closed at an image key, so that no origin's file of the same bytes takes its place.

    It outlasts its image and its account, and so has only digests. `owner` is empty, except in rows from before
    revision 0073. See closed_files.py.
    """

    __tablename__ = "trashed_files"

    key_digest: str = Field(sa_type=Text, primary_key=True)
    sha256: str = Field(sa_type=Text, primary_key=True)
    owner: str = Field(sa_type=Text)
    size_bytes: int = Field(sa_type=BigInteger)


IMAGES: Table = SQLModel.metadata.tables["images"]
RENDITIONS: Table = SQLModel.metadata.tables["renditions"]
DELETIONS: Table = SQLModel.metadata.tables["deletions"]
HOLDS: Table = SQLModel.metadata.tables["holds"]
KEYS: Table = SQLModel.metadata.tables["idempotency_keys"]
HIDDEN_FILES: Table = SQLModel.metadata.tables["hidden_files"]
TRASHED_FILES: Table = SQLModel.metadata.tables["trashed_files"]
TAGS: Table = SQLModel.metadata.tables["image_tags"]
TEXTS: Table = SQLModel.metadata.tables["image_texts"]
FOLDERS: Table = SQLModel.metadata.tables["image_folders"]
PARTLY_ENDED: Table = SQLModel.metadata.tables["partly_ended"]
TOTALS: Table = SQLModel.metadata.tables["totals"]
TOTAL_CHANGES: Table = SQLModel.metadata.tables["total_changes"]
RETIRED_RESULTS: Table = SQLModel.metadata.tables["retired_results"]

# The image is a copy of a source's file.
IS_COPY = IMAGES.c.copy_checked_at.is_not(None)
IS_PRIVATE = IMAGES.c.public_from.is_not_distinct_from(NEVER)
# The image lists this rendition. It doesn't list those that only a link has asked for.
IS_LISTED = RENDITIONS.c.asked_by != literal_column(f"'{AskedBy.LINK}'", Text)
# The rendition has its image's id: it is the first that the upload asked for, or a check.
IS_FIRST = RENDITIONS.c.id == RENDITIONS.c.image_id
# The order in which everybody locks renditions. A further one has the lower id if its gateway's clock is behind.
UPLOAD_FIRST = (~IS_FIRST, RENDITIONS.c.id)
