"""The statements that find images by their tags. A page reads one tag's index in the page's order, until it is full."""

from functools import cache
from typing import Any

from sqlalchemy import (
    ColumnElement,
    FromClause,
    Integer,
    Select,
    Text,
    TextClause,
    bindparam,
    func,
    literal_column,
    select,
    text,
    union_all,
)
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.rows import IMAGES, TAGS
from common.domain.labels import OTHER_LOWER_CASE, compared_tag

# How many images of each tag are looked at to tell which tag is the rarest.
_SAMPLE = 100
# Limits of the search for a tag's spellings. The spelling that was asked for is found beyond them, too.
_MOST_SPELLINGS, _MOST_STEPS = 16, 1024


async def spellings(connection: AsyncConnection, tag: str, owner: str | None) -> list[str]:
    """Returns the stored tags that count as this one (see `compared_tag`), or the tag itself if there are none."""
    compared = compared_tag(tag)
    if not any(letter in compared for letter in OTHER_LOWER_CASE):
        return [tag]
    parameters = {"tag": tag, "compared": compared, "of_owner": owner}
    return list(await connection.scalars(_spellings(has_owner=owner is not None), parameters)) or [tag]


@cache
def _spellings(*, has_owner: bool) -> TextClause:
    """A tag with n such letters has 2^n spellings. This goes letter by letter, and follows only what a stored tag begins with."""
    # Only constants are written into the text.
    of_owner = "owner = :of_owner AND" if has_owner else ""
    first_from = f"(SELECT tag FROM image_tags WHERE {of_owner} tag >= {{}} ORDER BY tag LIMIT 1)".format  # noqa: S608 # nosec B608
    others = ", ".join(f"('{letter}', '{other}')" for letter, other in OTHER_LOWER_CASE.items())
    longer = "(beginning || coalesce(other, substr(rest, 1, 1)))"
    return text(f"""
        WITH RECURSIVE ways (letter, other) AS (VALUES (NULL, NULL), {others}),
        steps (beginning, rest) AS (
            SELECT CAST('' AS text), CAST(:compared AS text)
            UNION ALL
            SELECT {longer}, substr(rest, 2) FROM steps JOIN ways ON letter IS NULL OR letter = substr(rest, 1, 1)
            WHERE rest <> '' AND substr({first_from(longer)}, 1, length({longer})) = {longer}
        )
        SELECT spelling FROM (
            SELECT beginning AS spelling FROM (SELECT * FROM steps LIMIT {_MOST_STEPS}) AS taken WHERE rest = ''
            UNION SELECT CAST(:tag AS text)
        ) AS possible
        WHERE {first_from("spelling")} = spelling
        ORDER BY spelling <> :tag, spelling LIMIT {_MOST_SPELLINGS}
    """)  # noqa: S608 # nosec B608


@cache  # to make it takes longer than to execute it
def tagged(count: int, *, has_owner: bool, has_before: bool, oldest_first: bool) -> Select[Any]:
    """Selects the rows that have all of `count` tags, in order. Parameters: `tag_0` and so on, `of_owner` and `before`."""
    tags = [bindparam(f"tag_{number}", type_=Text) for number in range(count)]

    def having(table: FromClause, tag: ColumnElement[str]) -> Select[Any]:
        ids = select(table.c.image_id).where(table.c.tag == tag)
        return ids.where(table.c.owner == bindparam("of_owner")) if has_owner else ids

    def newest(table: FromClause, tag: ColumnElement[str]) -> Select[Any]:
        return in_order(having(table, tag), table.c.image_id, has_before=has_before, oldest_first=oldest_first)

    if count == 1:
        found = newest(TAGS, tags[0])
    else:
        other = TAGS.alias()
        found = newest(TAGS, _rarest({tag: newest(other, tag) for tag in tags}, oldest_first=oldest_first))
        for tag in tags:
            # Not EXISTS, which PostgreSQL may turn into a join that reads all images of a common tag.
            found = found.where(having(other, tag).where(other.c.image_id == TAGS.c.image_id).scalar_subquery().is_not(None))
    # No index has this expression, so neither database begins with the images and reads past all that lack the tag.
    image_id = func.coalesce(TAGS.c.image_id, TAGS.c.image_id)
    return found.with_only_columns(IMAGES).join_from(TAGS, IMAGES, IMAGES.c.id == image_id)


def in_order(rows: Select[Any], image_id: ColumnElement[Any], *, has_before: bool, oldest_first: bool) -> Select[Any]:
    """Sorts the rows, and begins after the parameter `before`."""
    if has_before:
        rows = rows.where(image_id > bindparam("before") if oldest_first else image_id < bindparam("before"))
    return rows.order_by(image_id if oldest_first else image_id.desc())


def _rarest(newest: dict[ColumnElement[str], Select[Any]], *, oldest_first: bool) -> ColumnElement[str]:
    """Selects the tag whose sample reaches furthest. The databases' statistics don't know how rare an owner's tag is."""
    # Written out, so that PostgreSQL can keep one plan for all tags.
    one, sample = (literal_column(str(number), Integer) for number in (1, _SAMPLE))
    reaches = (select(tag.label("tag"), ids.offset(sample).limit(one).label("reach")) for tag, ids in newest.items())
    samples = union_all(*reaches).subquery()
    reach = samples.c.reach.desc() if oldest_first else samples.c.reach
    return select(samples.c.tag).order_by(reach.nulls_first()).limit(one).scalar_subquery()
