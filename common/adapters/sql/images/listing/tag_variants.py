"""Finds the spellings in which a tag is stored.

Tags are stored in lower case, but a few capitals have two small forms (OTHER_LOWER_CASE), such as Greek sigma. Tags
that differ only in those letters are *variants* of each other, and a search for one finds all.
"""

from functools import cache

from sqlalchemy import TextClause, text
from sqlalchemy.ext.asyncio import AsyncConnection

from common.domain.images.label_checks import OTHER_LOWER_CASE, compared_tag

# Limits of the search. The variant that was asked for is found beyond them, too.
_MAX_VARIANTS = 16
_MAX_STEPS = 1024


async def stored_variants(connection: AsyncConnection, tag: str, owner: str | None) -> list[str]:
    """Returns the stored variants of a tag, or the tag itself if there are none."""
    compared = compared_tag(tag)
    if not any(letter in compared for letter in OTHER_LOWER_CASE):
        return [tag]
    parameters = {"tag": tag, "compared": compared, "of_owner": owner}
    return list(await connection.scalars(_select_variants(has_owner=owner is not None), parameters)) or [tag]


@cache
def _select_variants(*, has_owner: bool) -> TextClause:
    """A tag with n such letters has 2^n variants, too many to try. So the query builds them letter by letter.

    Each of its `steps` moves a letter from `rest` to `beginning`, in each of the `ways` to write that letter: as it is
    (the row of nulls), or in its other form. A beginning is dropped as soon as no stored tag starts with it.
    """
    of_owner = "owner = :of_owner AND" if has_owner else ""

    def first_tag_from(start: str) -> str:
        return f"(SELECT tag FROM image_tags WHERE {of_owner} tag >= {start} ORDER BY tag LIMIT 1)"  # noqa: S608 - constants

    other_forms = ", ".join(f"('{letter}', '{other}')" for letter, other in OTHER_LOWER_CASE.items())
    longer = "(beginning || coalesce(other, substr(rest, 1, 1)))"
    begins_stored_tag = f"substr({first_tag_from(longer)}, 1, length({longer})) = {longer}"
    return text(f"""
        WITH RECURSIVE ways (letter, other) AS (VALUES (NULL, NULL), {other_forms}),
        steps (beginning, rest) AS (
            SELECT CAST('' AS text), CAST(:compared AS text)
            UNION ALL
            SELECT {longer}, substr(rest, 2) FROM steps JOIN ways ON letter IS NULL OR letter = substr(rest, 1, 1)
            WHERE rest <> '' AND {begins_stored_tag}
        )
        SELECT spelling FROM (
            SELECT beginning AS spelling FROM (SELECT * FROM steps LIMIT {_MAX_STEPS}) AS taken WHERE rest = ''
            UNION SELECT CAST(:tag AS text)
        ) AS possible
        WHERE {first_tag_from("spelling")} = spelling
        ORDER BY spelling <> :tag, spelling LIMIT {_MAX_VARIANTS}
    """)  # noqa: S608 - only constants
