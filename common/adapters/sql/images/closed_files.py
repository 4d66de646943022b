"""Remembers the files that were closed at a path. common/domain/visibility/closing.py says which those are.

A record outlasts its image, the trash and its account. It ends when an image of that file is restored or moved to the
path, or when the path is purged by force. An upload of the file ends it too, but only once that upload leaves the path
open again. No origin is asked until then, so storing an upload needs no further statement.

A file that is deleted from the trash is remembered for its whole account, which only a repeated import asks about.
"""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, Insert, Text, bindparam, delete, exists, or_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.tables import HIDDEN_FILES, IMAGES, IS_COPY, TRASHED_FILES
from common.domain.delivery.cache_tags import key_digest
from common.domain.images.image import Image, Original, Upload
from common.domain.visibility.closing import leaves_closed

_C = IMAGES.c
_T = TRASHED_FILES.c
# Stands for the account as a whole. No image key is empty.
_ANY_KEY = ""
FORGETTING_FILE = delete(TRASHED_FILES).where(
    _T.key_digest == bindparam("of_digest", type_=Text), _T.sha256 == bindparam("of_sha256", type_=Text)
)


class Records(NamedTuple):
    """The parameters of `remembering` and of FORGETTING_FILE."""

    added: list[dict[str, Any]]
    ended: list[dict[str, Any]]


def remembering(db: Database) -> Insert:
    return db.insert(TRASHED_FILES).on_conflict_do_nothing()


def records_of_leaving(images: Iterable[Image], *, is_trashing: bool) -> Records:
    """Returns what changes when these images leave their paths. Earlier versions count only if they are trashed."""
    records = Records(added=[], ended=[])
    for image in images:
        key = image.key_state.key if is_trashing and not image.is_copy else image.key
        if key is None:
            continue
        if leaves_closed(image, is_trashing=is_trashing):
            records.added.append(_record(image, key))
        elif not image.is_copy:
            records.ended.append(file_at(image, key))
    return records


def file_at(image: Original, key: str) -> dict[str, str]:
    """Returns the parameters of FORGETTING_FILE."""
    return {"of_digest": key_digest(image.owner, key), "of_sha256": image.sha256}


async def remember_closed(
    db: Database, connection: AsyncConnection, images: Iterable[Image], *, is_trashing: bool = True
) -> None:
    """Updates the records of the paths that these images leave. They must be as they were before that."""
    await _write(db, connection, records_of_leaving(images, is_trashing=is_trashing))


async def remember_trashed_versions(
    db: Database, connection: AsyncConnection, key: str, versions: Iterable[Upload]
) -> None:
    await _write(db, connection, Records(added=[_record(each, key) for each in versions if not each.is_copy], ended=[]))


async def remember_deleted(db: Database, connection: AsyncConnection, images: Sequence[Image]) -> None:
    """Updates the records of the paths and the accounts that lose these images."""
    records = records_of_leaving(images, is_trashing=False)
    records.added.extend(_record(each, _ANY_KEY) for each in images if each.is_trashed and not each.is_copy)
    await _write(db, connection, records)


async def forget_path(db: Database, owner: str, key: str) -> None:
    await db.execute(delete(TRASHED_FILES).where(_T.key_digest == key_digest(owner, key)))


async def is_closed(db: Database, owner: str, key: str | None, sha256: str) -> bool:
    """See `PathStore.is_closed`."""

    def is_remembered(at_key: str) -> ColumnElement[bool]:
        return exists().where(_T.key_digest == key_digest(owner, at_key), _T.sha256 == sha256)

    has_upload = exists().where(_C.sha256 == sha256, _C.owner == owner, ~_C.deleted, ~IS_COPY)
    was_trashed = or_(has_upload.where(_C.trashed_at.is_not(None)), is_remembered(_ANY_KEY))
    closed = was_trashed & ~has_upload.where(_C.trashed_at.is_(None))
    if key:
        closed |= is_remembered(key) & ~has_upload.where(_C.key == key)
    is_hidden_file = exists().where(HIDDEN_FILES.c.owner == owner, HIDDEN_FILES.c.sha256 == sha256)
    return bool((await db.execute(select(closed & ~is_hidden_file))).scalar())


def _record(image: Original, key: str) -> dict[str, Any]:
    """The `owner` stays empty, so that no record names an account that has been erased."""
    return {
        "key_digest": key_digest(image.owner, key),
        "sha256": image.sha256,
        "owner": "",
        "size_bytes": image.size_bytes,
    }


async def _write(db: Database, connection: AsyncConnection, records: Records) -> None:
    if records.ended:
        await connection.execute(FORGETTING_FILE, records.ended)
    if records.added:
        await connection.execute(remembering(db), records.added)
