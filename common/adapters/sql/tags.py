"""The statement that finds images by their tags. It reads one tag's index from the newest image on, until the page is full."""

from functools import cache
from typing import Any

from sqlalchemy import ColumnElement, FromClause, Integer, Select, Text, bindparam, func, literal_column, select, union_all

from common.adapters.sql.rows import IMAGES, TAGS

# How many images of each tag are looked at to tell which tag is the rarest.
_SAMPLE = 100


@cache  # to make it takes longer than to execute it
def tagged(count: int, *, has_owner: bool, has_before: bool) -> Select[Any]:
    """Selects the rows that have all of `count` tags, newest first. Parameters: `tag_0` and so on, `of_owner` and `before`."""
    tags = [bindparam(f"tag_{number}", type_=Text) for number in range(count)]

    def having(table: FromClause, tag: ColumnElement[str]) -> Select[Any]:
        ids = select(table.c.image_id).where(table.c.tag == tag)
        return ids.where(table.c.owner == bindparam("of_owner")) if has_owner else ids

    def newest(table: FromClause, tag: ColumnElement[str]) -> Select[Any]:
        ids = having(table, tag).order_by(table.c.image_id.desc())
        return ids.where(table.c.image_id < bindparam("before")) if has_before else ids

    if count == 1:
        found = newest(TAGS, tags[0])
    else:
        other = TAGS.alias()
        found = newest(TAGS, _rarest({tag: newest(other, tag) for tag in tags}))
        for tag in tags:
            # Not EXISTS, which PostgreSQL may turn into a join that reads all images of a common tag.
            found = found.where(having(other, tag).where(other.c.image_id == TAGS.c.image_id).scalar_subquery().is_not(None))
    # No index has this expression, so neither database begins with the images and reads past all that lack the tag.
    image_id = func.coalesce(TAGS.c.image_id, TAGS.c.image_id)
    return found.with_only_columns(IMAGES).join_from(TAGS, IMAGES, IMAGES.c.id == image_id)


def _rarest(newest: dict[ColumnElement[str], Select[Any]]) -> ColumnElement[str]:
    """Selects the tag whose sample reaches furthest back. The databases' statistics don't know how rare an owner's tag is."""
    # Written out, so that PostgreSQL can keep one plan for all tags.
    one, sample = (literal_column(str(number), Integer) for number in (1, _SAMPLE))
    reaches = (select(tag.label("tag"), ids.offset(sample).limit(one).label("reach")) for tag, ids in newest.items())
    samples = union_all(*reaches).subquery()
    return select(samples.c.tag).order_by(samples.c.reach.nulls_first()).limit(one).scalar_subquery()
