"""The statements that find images by their tags.

A page reads one tag's index in the page's order, until it is full.
"""

from functools import cache, partial
from typing import Any

from sqlalchemy import ColumnElement, FromClause, Select, Text, TextClause, bindparam, func, select, text, union_all
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.listing.paging import Order, Paging, written_out
from common.adapters.sql.images.tables import IMAGES, TAGS
from common.domain.images.label_checks import OTHER_LOWER_CASE, compared_tag

# How many images of each tag are sampled to tell which tag is the rarest.
_SAMPLE = 100
# Limits of the search for a tag's variants. The variant that was asked for is found beyond them, too.
_MAX_VARIANTS = 16
_MAX_STEPS = 1024


async def stored_variants(connection: AsyncConnection, tag: str, owner: str | None) -> list[str]:
    """Returns the stored tags that count as this one (see `compared_tag`), or the tag itself if there are none."""
    compared = compared_tag(tag)
    if not any(letter in compared for letter in OTHER_LOWER_CASE):
        return [tag]
    parameters = {"tag": tag, "compared": compared, "of_owner": owner}
    return list(await connection.scalars(_variants(has_owner=owner is not None), parameters)) or [tag]


@cache
def _variants(*, has_owner: bool) -> TextClause:
    """A tag with n such letters has 2^n variants.

    This goes letter by letter, and follows only what a stored tag begins with.
    """
    # Only constants are written into the text.
    of_owner = "owner = :of_owner AND" if has_owner else ""
    first_from = f"(SELECT tag FROM image_tags WHERE {of_owner} tag >= {{}} ORDER BY tag LIMIT 1)".format  # noqa: S608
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
            SELECT beginning AS spelling FROM (SELECT * FROM steps LIMIT {_MAX_STEPS}) AS taken WHERE rest = ''
            UNION SELECT CAST(:tag AS text)
        ) AS possible
        WHERE {first_from("spelling")} = spelling
        ORDER BY spelling <> :tag, spelling LIMIT {_MAX_VARIANTS}
    """)  # noqa: S608


@cache  # building it takes longer than executing it
def tagged(count: int, order: Order, *, has_owner: bool) -> Select[Any]:
    """Selects the rows that have all of `count` tags, in order.

    Parameters: `tag_0` and so on, `of_owner` and `before`.
    """
    tags = [bindparam(f"tag_{number}", type_=Text) for number in range(count)]

    having = partial(_having, has_owner=has_owner)

    def ordered(table: FromClause, tag: ColumnElement[str]) -> Select[Any]:
        return order.applied(having(table, tag), table.c.image_id)

    if count == 1:
        found = ordered(TAGS, tags[0])
    else:
        other = TAGS.alias()
        found = ordered(TAGS, _rarest({tag: ordered(other, tag) for tag in tags}, order))
        for tag in tags:
            # Not EXISTS, which PostgreSQL may turn into a join that reads all images of a common tag.
            found = found.where(
                having(other, tag).where(other.c.image_id == TAGS.c.image_id).scalar_subquery().is_not(None)
            )
    # No index has this expression, so neither database begins with the images and reads past all that lack the tag.
    image_id = func.coalesce(TAGS.c.image_id, TAGS.c.image_id)
    return found.with_only_columns(IMAGES).join_from(TAGS, IMAGES, IMAGES.c.id == image_id)


def _rarest(ordered: dict[ColumnElement[str], Select[Any]], order: Order) -> ColumnElement[str]:
    """Selects the tag whose sample reaches furthest.

    The databases' statistics don't know how rare an owner's tag is.
    """
    reaches = (select(tag.label("tag"), _reach(ids).label("reach")) for tag, ids in ordered.items())
    samples = union_all(*reaches).subquery()
    reach = samples.c.reach.desc() if order.oldest_first else samples.c.reach
    return select(samples.c.tag).order_by(reach.nulls_first()).limit(written_out(1)).scalar_subquery()


async def is_any_rarer(
    connection: AsyncConnection, tags: list[str], ids: Select[Any], paging: Paging, parameters: dict[str, Any]
) -> bool:
    """Whether the sample of one of the tags reaches further than that of `ids`, which are in the page's order."""
    statement = _reaches(ids, len(tags), paging.order, has_owner=paging.owner is not None)
    reaches: list[Any]
    reach, *reaches = (
        await connection.execute(statement, parameters | {f"tag_{number}": tag for number, tag in enumerate(tags)})
    ).one()
    return reach is not None and any(
        each is None or (each > reach if paging.oldest_first else each < reach) for each in reaches
    )


@cache
def _reaches(ids: Select[Any], count: int, order: Order, *, has_owner: bool) -> Select[Any]:
    tags = (_having(TAGS, bindparam(f"tag_{number}", type_=Text), has_owner=has_owner) for number in range(count))
    return select(_reach(ids), *(_reach(order.applied(each, TAGS.c.image_id)) for each in tags))


def _having(table: FromClause, tag: ColumnElement[str], *, has_owner: bool) -> Select[Any]:
    ids = select(table.c.image_id).where(table.c.tag == tag)
    return ids.where(table.c.owner == bindparam("of_owner")) if has_owner else ids


def _reach(ids: Select[Any]) -> ColumnElement[Any]:
    """Selects the id that follows the sample, or null if there are no more."""
    return ids.offset(written_out(_SAMPLE)).limit(written_out(1)).scalar_subquery()
