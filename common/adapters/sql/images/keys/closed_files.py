"""Remembers the files that were closed at a path. common/domain/visibility/closing.py says which those are.

A record outlasts its image, the trash and its account. It ends when an image of that file is restored or moved to the
path, or when the path is purged by force. An upload of the file ends it too, but only once that upload leaves the path
open again. No origin is asked until then, so storing an upload needs no further statement.

Only a repeated import asks about two further kinds of record: of a file that was deleted from the account's trash, and
of one that was moved away from a key.
"""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, Insert, Text, bindparam, delete, exists
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.tables import TRASHED_FILES
from common.domain.delivery.cache_tags import key_digest
from common.domain.images.image import Image, Original, Upload
from common.domain.visibility.closing import leaves_closed

_T = TRASHED_FILES.c
# Stands for the account as a whole. No image key is empty.
ANY_KEY = ""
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
    records.added.extend(_record(each, ANY_KEY) for each in images if each.is_trashed and not each.is_copy)
    await _write(db, connection, records)


async def forget_path(db: Database, owner: str, key: str) -> None:
    digests = key_digest(owner, key), key_digest(owner, moved_from(key))
    await db.execute(delete(TRASHED_FILES).where(_T.key_digest.in_(digests)))


def record_of_move(image: Original, key: str) -> dict[str, Any]:
    """Returns the parameters of `remembering` for an upload that is moved away from the key."""
    return _record(image, moved_from(key))


def moved_from(key: str) -> str:
    """Returns the name under which moves are remembered. No image key has a control code."""
    return f"\0{key}"


def is_remembered(owner: str, key: str, sha256: str) -> ColumnElement[bool]:
    return exists().where(_T.key_digest == key_digest(owner, key), _T.sha256 == sha256)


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
