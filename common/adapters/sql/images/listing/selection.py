"""The statements that find the images of a deletion. Each reads an index of tags or keys, and no other images."""

from typing import Any
from uuid import UUID

from sqlalchemy import Select, select, true
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.listing.folders import ids_under, last_with
from common.adapters.sql.images.listing.paging import Order, written_out
from common.adapters.sql.images.listing.tag_variants import stored_variants
from common.adapters.sql.images.listing.trash_and_versions import HAS_OTHER_KEY, other_key
from common.adapters.sql.images.tables import IMAGES, TAGS
from common.domain.images.image_selection import ImageSelection

_C = IMAGES.c


async def candidate_ids(
    connection: AsyncConnection, selection: ImageSelection, before: UUID | None, limit: int
) -> list[UUID]:
    order = Order(has_before=before is not None, oldest_first=False)
    if selection.tag is not None:
        tags = await stored_variants(connection, selection.tag, selection.owner)
        queries = [_with_tag(selection.owner, tag) for tag in tags]
    else:
        prefix = selection.key_prefix or ""
        is_postgres = connection.dialect.name == "postgresql"
        queries = [ids_under(selection.owner, prefix), _with_other_key(selection, prefix, is_postgres=is_postgres)]

    found: set[UUID] = set()
    for query in queries:
        page = order.applied(query, query.selected_columns[0]).limit(written_out(limit))
        found.update(await connection.scalars(page, {"before": before}))
    return sorted(found, reverse=True)[:limit]


def _with_tag(owner: str, tag: str) -> Select[Any]:
    return select(TAGS.c.image_id).where(TAGS.c.owner == owner, TAGS.c.tag == tag)


def _with_other_key(selection: ImageSelection, prefix: str, *, is_postgres: bool) -> Select[Any]:
    """Finds all before it sorts them, so that neither database reads the library in the order of its ids."""
    key = other_key(is_postgres=is_postgres)
    found = select(_C.id).where(
        HAS_OTHER_KEY,
        _C.owner == selection.owner,
        key >= prefix,
        key <= last_with(prefix),
        true() if selection.with_trash else _C.trashed_at.is_(None),
    )
    return select(found.cte("found").prefix_with("MATERIALIZED").c.id)
