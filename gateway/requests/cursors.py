"""Cursors: opaque text that says where the next page of a list begins.

A cursor only works for the caller and query that it was made for. That prevents mistakes; it needs no secret, because a
cursor shows nothing that its caller may not see.
"""

import hashlib
import json
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from uuid import UUID

from pydantic import TypeAdapter

from common.domain.accounts.principal import is_subject
from common.domain.images.embedded import is_taken_at
from common.domain.images.label_checks import checked_key, checked_tags
from common.domain.jobs.job_selection import JobPosition
from common.errors import InvalidParameter

_TIME = "%Y%m%dT%H%M%S%f"


def cursor_of(position: UUID | str, *query: str | None) -> str:
    """Returns the cursor for the page after `position`.

    `query`: the caller and what they asked for.
    """
    return f"{position}.{hashlib.sha256(json.dumps([str(position), *query]).encode()).hexdigest()[:32]}"


def position_in(cursor: str, *query: str | None) -> UUID:
    """Returns the position in a cursor.

    Raises InvalidParameter if `cursor_of` didn't make the cursor for this query.
    """
    return _read(cursor, UUID, query)


def cursor_of_text(text: str, *query: str | None) -> str:
    """In hex, so that the cursor needs no escaping in an address."""
    return cursor_of(text.encode().hex(), *query)


def tag_in(cursor: str, *query: str | None) -> str:
    """Returns the tag in a cursor.

    Raises InvalidParameter.
    """
    return checked_tags([_read(cursor, _from_hex, query)], "cursor")[0]


def account_in(cursor: str, *query: str | None) -> str:
    """Returns the account in a cursor.

    Raises InvalidParameter.
    """
    if is_subject(account := _read(cursor, _from_hex, query)):
        return account
    raise InvalidParameter("cursor", "names no account; begin again without a cursor")


def cursor_of_folder(folder: str, key_prefix: str, *query: str | None) -> str:
    """Without `key_prefix`, because an address with both could be too long."""
    return cursor_of_text(folder.removeprefix(key_prefix), *query, key_prefix)


def folder_in(cursor: str, key_prefix: str, *query: str | None) -> str | None:
    """Returns the folder in a cursor.

    Raises InvalidParameter.
    """
    return checked_key(key_prefix + _read(cursor, _from_hex, (*query, key_prefix)), "cursor")


def cursor_of_image(image_id: UUID, taken_at: str, *query: str | None) -> str:
    return cursor_of(f"{image_id}_{taken_at.encode().hex()}" if taken_at else image_id, *query)


def image_in(cursor: str, *query: str | None) -> tuple[UUID, str]:
    """Returns the id and the time in a cursor of images.

    Raises InvalidParameter.
    """
    return _read(cursor, _image_position, query)


def _image_position(text: str) -> tuple[UUID, str]:
    image_id, _, in_hex = text.partition("_")
    taken_at = _from_hex(in_hex)
    if taken_at and not is_taken_at(taken_at):
        raise ValueError("not a time")
    return UUID(image_id), taken_at


def cursor_of_job(position: JobPosition, *query: str | None) -> str:
    return cursor_of(f"{position.id}_{position.due_at:{_TIME}}" if position.due_at else position.id, *query)


def job_in(cursor: str, *query: str | None) -> JobPosition:
    """Returns the position in a cursor of jobs.

    Raises InvalidParameter.
    """
    return _read(cursor, _job_position, query)


def _job_position(text: str) -> JobPosition:
    job_id, _, time = text.partition("_")
    return JobPosition(datetime.strptime(time, _TIME).replace(tzinfo=UTC) if time else None, UUID(job_id))


def json_in[T](cursor: str, shape: TypeAdapter[T], *query: str | None) -> T:
    """Returns the value whose JSON `cursor_of_text` was given.

    Raises InvalidParameter.
    """
    return _read(cursor, lambda text: shape.validate_json(_from_hex(text)), query)


def _from_hex(text: str) -> str:
    return bytes.fromhex(text).decode()


def _read[T](cursor: str, parse: Callable[[str], T], query: tuple[str | None, ...]) -> T:
    position = cursor.partition(".")[0]
    if cursor_of(position, *query) == cursor:
        with suppress(ValueError):
            return parse(position)
    raise InvalidParameter("cursor", "doesn't belong to this list; begin again without a cursor")
