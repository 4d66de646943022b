"""Lets the search index have headlines and places, and find words despite odd white space, dashes and invisible signs.

Forms with such characters are *untidy*. They stay, because earlier programs look for them, and get a tidy copy behind
them. Only those rows are rewritten. Revision 0044 builds the triggers with the SQL from here.
"""
# ruff: noqa: S608 - all SQL is put together from constants

from types import ModuleType
from uuid import UUID

import sqlalchemy as sa
from alembic import context, op

from migrations import online

revision = "0082"
down_revision = "0081"

# As in `searched_form`.
_DASHES = (0x58A, 0x5BE, 0x2010, *range(0x2012, 0x2016), 0x2043, 0x2212, 0x2E17, 0x2E3A, 0x2E3B)
_BREAKS = (*range(0xA, 0xE), *range(0x1C, 0x20), 0x85, 0x1680, 0x2028, 0x2029)
_DIRECTIONS = (0x61C, 0x200E, 0x200F, *range(0x202A, 0x202F), *range(0x2066, 0x206A))
_JOINERS = (0xAD, 0x180E, *range(0x200B, 0x200E), *range(0x2060, 0x2065), 0xFEFF)
_VARIATIONS = range(0xFE00, 0xFE10)
_INVISIBLE = (*_DIRECTIONS, *_JOINERS, *_VARIATIONS)
_ODD = (*_DASHES, *_BREAKS, *_INVISIBLE)


def _one_of(codes: tuple[int, ...]) -> str:
    return "[" + "".join(rf"\u{code:04x}" for code in codes) + "]"


_IS_UNTIDY_ON_POSTGRES = f"""forms COLLATE "C" ~ '{_one_of(_ODD)}|  '"""
WITH_COPY_ON_POSTGRES = f"""CASE WHEN {_IS_UNTIDY_ON_POSTGRES}
    THEN forms || chr(9) || regexp_replace(regexp_replace(regexp_replace(forms,
        '{_one_of(_DASHES)}', '-', 'g'),
        '{_one_of(_INVISIBLE)}', '', 'g'),
        '{_one_of((ord(" "), *_BREAKS))}{{2,}}|{_one_of(_BREAKS)}', ' ', 'g')
    ELSE forms END"""

# Each odd character becomes the one at its place in the second text, or nothing.
_ODD_ON_SQLITE = f"char({', '.join(map(str, _ODD))})"
_PLAIN = f"'{'-' * len(_DASHES)}{' ' * len(_BREAKS)}'"
_IS_UNTIDY_ON_SQLITE = f"(instr(forms, '  ') OR forms GLOB '*[' || {_ODD_ON_SQLITE} || ']*')"
# SQLite has neither `translate` nor patterns. Each space becomes a pair of control characters, and where two pairs
# meet, their inner halves are removed.
ADD_COPY_ON_SQLITE = f"""
    UPDATE image_texts SET forms = forms || char(9) || (
        WITH RECURSIVE steps (place, copy) AS (
            SELECT 1, forms UNION ALL
            SELECT place + 1, replace(copy, substr({_ODD_ON_SQLITE}, place, 1), substr({_PLAIN}, place, 1))
            FROM steps WHERE place <= {len(_ODD)}
        )
        SELECT replace(replace(replace(copy, ' ', char(1, 2)), char(2, 1), ''), char(1, 2), ' ')
        FROM steps WHERE place > {len(_ODD)}
    ) WHERE {_IS_UNTIDY_ON_SQLITE}"""

_IN_BATCH = "AND id BETWEEN :first AND :last"
_WITH_WORDS = "SELECT id FROM images WHERE embedded_words <> ''"


def joined_texts(alt: str) -> str:
    """Tabs separate an image's texts, so that two spaces in a row are part of one text."""
    character = "chr" if online.is_postgres() else "char"
    tab = f"{character}(9)"
    name, alt = (f"replace({text}, {tab}, {character}(10))" for text in ("NEW.filename", alt))
    others = ("coalesce(NEW.key, NEW.trashed_key)", "NEW.tags", alt, "NEW.embedded", "NEW.embedded_words")
    return name + "".join(f" || coalesce({tab} || nullif({text}, ''), '')" for text in others)


def upgrade() -> None:
    if not _replace_triggers(since_0082=True):
        return
    if online.is_postgres():
        online.in_batches("images", _rewrite_on_postgres)
    else:
        _rewrite_on_sqlite()


def _rewrite_on_postgres(first: UUID, last: UUID) -> None:
    database = op.get_bind()
    texts = _search_index().select_texts("FROM images AS NEW", _IN_BATCH, since_0082=True)
    outdated = f"SELECT id FROM ({texts}) AS batch WHERE {_IS_UNTIDY_ON_POSTGRES} UNION {_WITH_WORDS} {_IN_BATCH}"
    # Without the lock, the text of an image that is deleted meanwhile would stay.
    locked = sa.text(f"SELECT id FROM images WHERE id = ANY(ARRAY({outdated})) FOR SHARE")
    ids = database.scalars(locked, {"first": first, "last": last}).all()
    if ids:
        insert = _search_index().insert_texts("FROM images AS NEW", "AND id = ANY(:ids)", since_0082=True)
        database.execute(sa.text("DELETE FROM image_texts WHERE image_id = ANY(:ids)"), {"ids": ids})
        database.execute(sa.text(insert), {"ids": ids})


def _rewrite_on_sqlite() -> None:
    index = _search_index()
    texts = index.select_texts("FROM images AS NEW", "", since_0082=True)
    forms = f"SELECT id, coalesce(forms, stored_form(given)) AS forms FROM ({texts}) LIMIT -1 OFFSET 0"
    outdated = f"SELECT id FROM ({forms}) WHERE {_IS_UNTIDY_ON_SQLITE} UNION {_WITH_WORDS}"
    op.execute(f"CREATE TEMP TABLE outdated AS {outdated}")
    op.execute("DELETE FROM image_texts WHERE image_id IN outdated")
    op.execute(index.insert_texts("FROM images AS NEW", "AND id IN outdated", since_0082=True))
    index.normalize_on_sqlite()
    op.execute(f"{ADD_COPY_ON_SQLITE} AND image_id IN outdated")
    op.execute("DROP TABLE outdated")


def downgrade() -> None:
    # This takes the words out of the search index. The tidy copies do no harm.
    op.execute("UPDATE images SET embedded_words = '' WHERE embedded_words <> ''")
    _replace_triggers(since_0082=False)


def _replace_triggers(*, since_0082: bool) -> bool:
    """Returns False for a database without trigrams, which has none."""
    if not context.script.get_revision("0071").module.has_search_triggers():
        return False
    _search_index().drop_triggers()
    _search_index().create_triggers(since_0082=since_0082)
    return True


def _search_index() -> ModuleType:
    return context.script.get_revision("0044").module
