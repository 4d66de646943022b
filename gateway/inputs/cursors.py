"""Cursors: opaque text that says where the next page of a list begins.

A cursor only works for the caller and query that it was made for. That prevents mistakes; it needs no secret, because a cursor
shows nothing that its caller may not see.
"""

import hashlib
import json
from uuid import UUID

from common.errors import InvalidParameter


def cursor_of(position: UUID, *query: str | None) -> str:
    """Returns the cursor for the page after `position`. `query`: the caller and what they asked for."""
    return f"{position}.{hashlib.sha256(json.dumps([str(position), *query]).encode()).hexdigest()[:32]}"


def position_in(cursor: str, *query: str | None) -> UUID:
    """Returns the position in a cursor. Raises InvalidParameter if `cursor_of` didn't make the cursor for this query."""
    try:
        position = UUID(cursor.partition(".")[0])
    except ValueError:
        position = None
    if position is None or cursor_of(position, *query) != cursor:
        raise InvalidParameter("cursor", "doesn't belong to this list; begin again without a cursor")
    return position
