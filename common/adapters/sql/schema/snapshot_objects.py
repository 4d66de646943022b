"""Lists the objects that a snapshot's rows refer to: originals, results, and the files of direct uploads.

The snapshot must have this release's tables. All calls block.
"""

from collections.abc import Iterator
from typing import NamedTuple
from uuid import UUID

from sqlalchemy import select
from sqlalchemy.dialects import sqlite

from common.adapters.sql.images.tables import IMAGES, IS_COPY
from common.adapters.sql.schema.snapshot import Snapshot
from common.adapters.sql.sources.pins import IS_PINNED
from common.domain.accounts.ticket import INCOMING
from common.domain.sources.variant import VariantId
from common.ports.blob_store import Bucket

_HAS_ORIGINAL = "NOT deleted AND original_deleted_at IS NULL"


class StoredObject(NamedTuple):
    """An object that a snapshot's rows refer to.

    Attributes:
        size_bytes: None for the file of a direct upload, which may not have been sent.
        is_cache: A source can make the object again. So it may be lost, or exist only in the source's folder.
        is_remakable: It is a result whose image has its original.
    """

    bucket: Bucket
    key: str
    size_bytes: int | None
    sha256: str
    content_type: str
    is_cache: bool = False
    is_remakable: bool = False

    @property
    def is_required(self) -> bool:
        return self.size_bytes is not None and not self.is_cache

    def __str__(self) -> str:
        return f"{self.bucket}/{self.key}"


def list_objects(snapshot: Snapshot) -> Iterator[StoredObject]:
    yield from _list_originals(snapshot)
    yield from _list_results(snapshot)
    yield from _list_direct_uploads(snapshot)


def count_objects(snapshot: Snapshot) -> int:
    """Returns how many objects `list_objects` yields."""
    results = snapshot.query_number("SELECT count(*) FROM renditions WHERE result_key IS NOT NULL")
    direct_uploads = snapshot.query_number("SELECT count(*) FROM tickets WHERE sha256 IS NOT NULL")
    originals = snapshot.query_number(f"SELECT count(*) FROM images WHERE {_HAS_ORIGINAL}")  # noqa: S608 - no input
    return originals + results + direct_uploads


def has_object(snapshot: Snapshot, bucket: Bucket, key: str) -> bool:
    """Returns whether `list_objects` yields this object."""
    # Each key begins with its row's id, which SQLite stores without hyphens.
    row_id = key.removeprefix(INCOMING).partition("/")[0].replace("-", "")
    if bucket is Bucket.PROCESSED:
        rows = snapshot.query("SELECT 1 FROM renditions WHERE id = ? AND result_key = ?", row_id, key)
    elif key.startswith(INCOMING):
        rows = snapshot.query("SELECT 1 FROM tickets WHERE id = ? AND sha256 IS NOT NULL", row_id)
    else:
        rows = snapshot.query(f"SELECT 1 FROM images WHERE id = ? AND {_HAS_ORIGINAL}", row_id)  # noqa: S608 - no input
    return rows.fetchone() is not None


def list_variants(snapshot: Snapshot) -> Iterator[VariantId]:
    """Lists the variants, which `list_objects` leaves out."""
    for image_id, name in snapshot.query("SELECT image_id, name FROM variants"):
        yield VariantId(UUID(image_id), name)


def _list_originals(snapshot: Snapshot) -> Iterator[StoredObject]:
    unpinned_copies = select(IMAGES.c.id).where(IS_COPY, ~IS_PINNED)
    subquery = unpinned_copies.compile(dialect=sqlite.dialect(), compile_kwargs={"literal_binds": True})
    rows = snapshot.query(
        f"SELECT id, size_bytes, sha256, content_type, id IN ({subquery}) "  # noqa: S608 - no input
        f"FROM images NOT INDEXED WHERE {_HAS_ORIGINAL}"
    )
    for image_id, size_bytes, sha256, content_type, is_cache in rows:
        yield StoredObject(Bucket.RAW, str(UUID(image_id)), size_bytes, sha256, content_type, is_cache)


def _list_results(snapshot: Snapshot) -> Iterator[StoredObject]:
    rows = snapshot.query(
        "SELECT result_key, result_size_bytes, result_sha256, result_content_type, by_source, "
        "(SELECT original_deleted_at IS NULL FROM images WHERE images.id = image_id) "
        "FROM renditions WHERE result_key IS NOT NULL"
    )
    for key, size_bytes, sha256, content_type, is_cache, is_remakable in rows:
        yield StoredObject(Bucket.PROCESSED, key, size_bytes, sha256, content_type, is_cache, is_remakable)


def _list_direct_uploads(snapshot: Snapshot) -> Iterator[StoredObject]:
    for ticket_id, sha256 in snapshot.query("SELECT id, sha256 FROM tickets WHERE sha256 IS NOT NULL"):
        yield StoredObject(Bucket.RAW, f"{INCOMING}{UUID(ticket_id)}", None, sha256, "application/octet-stream")
