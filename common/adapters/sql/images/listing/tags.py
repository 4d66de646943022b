"""The statements that find images by their tags.

A page reads the index of its rarest tag, in the page's order, and checks the other tags for each image. The databases'
statistics don't know how rare a tag is for one owner, so it is measured: a tag's *reach* is the id of the image that
follows its next _SAMPLE images. The further that is from the page's start, the rarer the tag. A tag with no more
images than that has a reach of null, which counts as the furthest.
"""

from functools import cache
from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, FromClause, Select, Text, bindparam, func, select, union_all
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.listing.paging import Order, Paging, written_out
from common.adapters.sql.images.tables import IMAGES, TAGS

_SAMPLE = 100


@cache  # building it takes longer than executing it
def tagged(count: int, order: Order, *, has_owner: bool) -> Select[Any]:
    """Selects the images that have all of `count` tags, in order.

    Parameters: `tag_0` and so on, `of_owner` and `before`.
    """
    tags = _tag_parameters(count)
    if count == 1:
        found = _ids_in_order(TAGS, tags[0], order, has_owner=has_owner)
    else:
        other = TAGS.alias()
        rarest = _rarest({tag: _ids_in_order(other, tag, order, has_owner=has_owner) for tag in tags}, order)
        found = _ids_in_order(TAGS, rarest, order, has_owner=has_owner)
        for tag in tags:
            same_image = _ids_with(other, tag, has_owner=has_owner).where(other.c.image_id == TAGS.c.image_id)
            # Not EXISTS, which PostgreSQL may turn into a join that reads all images of a common tag.
            found = found.where(same_image.scalar_subquery().is_not(None))
    # No index has this expression, so neither database begins with the images and reads past all that lack the tag.
    image_id = func.coalesce(TAGS.c.image_id, TAGS.c.image_id)
    return found.with_only_columns(IMAGES).join_from(TAGS, IMAGES, IMAGES.c.id == image_id)


def _rarest(ids_by_tag: dict[ColumnElement[str], Select[Any]], order: Order) -> ColumnElement[str]:
    """Selects the tag with the furthest reach."""
    rows = (select(tag.label("tag"), _reach(ids).label("reach")) for tag, ids in ids_by_tag.items())
    reaches = union_all(*rows).subquery().c
    furthest_first = reaches.reach.desc() if order.oldest_first else reaches.reach
    return select(reaches.tag).order_by(furthest_first.nulls_first()).limit(written_out(1)).scalar_subquery()


async def is_any_rarer(
    connection: AsyncConnection, tags: list[str], ids: Select[Any], paging: Paging, parameters: dict[str, Any]
) -> bool:
    """Whether one of the tags is rarer than another filter, whose images `ids` selects in the page's order."""
    statement = _select_reaches(ids, len(tags), paging.order, has_owner=paging.owner is not None)
    tag_values = {f"tag_{number}": tag for number, tag in enumerate(tags)}
    reaches: list[UUID | None] = list((await connection.execute(statement, parameters | tag_values)).one())
    return any(_is_further(of_tag, reaches[0], paging.order) for of_tag in reaches[1:])


def _is_further(reach: UUID | None, other: UUID | None, order: Order) -> bool:
    if other is None:
        return False
    if reach is None:
        return True
    return reach > other if order.oldest_first else reach < other


@cache
def _select_reaches(ids: Select[Any], count: int, order: Order, *, has_owner: bool) -> Select[Any]:
    """Selects the reach of `ids`, and then that of each tag."""
    of_tags = [_reach(_ids_in_order(TAGS, tag, order, has_owner=has_owner)) for tag in _tag_parameters(count)]
    return select(_reach(ids), *of_tags)


def _reach(ids: Select[Any]) -> ColumnElement[Any]:
    return ids.offset(written_out(_SAMPLE)).limit(written_out(1)).scalar_subquery()


def _tag_parameters(count: int) -> list[ColumnElement[str]]:
    return [bindparam(f"tag_{number}", type_=Text) for number in range(count)]


def _ids_in_order(table: FromClause, tag: ColumnElement[str], order: Order, *, has_owner: bool) -> Select[Any]:
    return order.applied(_ids_with(table, tag, has_owner=has_owner), table.c.image_id)


def _ids_with(table: FromClause, tag: ColumnElement[str], *, has_owner: bool) -> Select[Any]:
    ids = select(table.c.image_id).where(table.c.tag == tag)
    return ids.where(table.c.owner == bindparam("of_owner")) if has_owner else ids
