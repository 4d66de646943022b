"""The statements that list what is directly in a folder, from the table that folders.py describes.

A recursive query finds each path with one look-up in an index, and then jumps past all keys below it.
`0` is the character after the slash, so `a0` is the first text after all keys in `a/`.

Only constants are written into the SQL. Its parameters are `folders_of` (the owner), `low` and `high` (the range of
paths), `known` (the prefix's length), `max_paths`, and `depth` or `least`.
"""

from functools import cache

from sqlalchemy import TextClause, text
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.listing.folders import MAX_DEPTH, prefix_parameters

# The lowest character in a key. Appended to a key, it gives the first text after that key.
_LEAST = "\x01"
_PAST_FOLDER = "substr(path, 1, length(path) - 1) || '0'"
_PAST_FOLDER_OR_KEY = f"CASE substr(path, length(path)) WHEN '/' THEN {_PAST_FOLDER} ELSE path || :least END"


async def folders_in(
    connection: AsyncConnection, owner: str | None, prefix: str, after: str | None, limit: int
) -> list[str]:
    """Returns the folders after `after`, in order. A folder is a key up to its first slash after the prefix."""
    depth = prefix.count("/") + 1
    parameters = prefix_parameters(owner, prefix) | {"depth": depth, "known": len(prefix), "max_paths": limit}
    if after is not None:
        parameters["low"] = _past_folder(after)
    statement = _select_folders(connection.dialect.name, has_rows=depth <= MAX_DEPTH)
    return list(await connection.scalars(statement, parameters))


async def entries_in(
    connection: AsyncConnection, owner: str | None, prefix: str, after: str | None, limit: int
) -> list[str]:
    """Returns what `folders_in` does, and between them the keys that have no slash after the prefix."""
    if not after:
        low = prefix + _LEAST
    elif after.endswith("/"):
        low = _past_folder(after)
    else:
        low = after + _LEAST
    parameters = prefix_parameters(owner, prefix)
    parameters |= {"low": low, "least": _LEAST, "known": len(prefix), "max_paths": limit}
    return list(await connection.scalars(_select_entries(connection.dialect.name), parameters))


def _past_folder(folder: str) -> str:
    return folder.removesuffix("/") + "0"


@cache
def _select_folders(dialect: str, *, has_rows: bool) -> TextClause:
    if has_rows:
        return _walk(path="folder", where="depth = :depth", indexed="folder", past_path=_PAST_FOLDER)
    # Such deep folders are cut out of the whole keys, which reads past the files beside them.
    slash = _next_slash(dialect)
    folder = f"substr(rest, 1, :known + {slash})"
    return _walk(path=folder, where=f"depth = 0 AND {slash} > 0", indexed="rest", past_path=_PAST_FOLDER)


@cache
def _select_entries(dialect: str) -> TextClause:
    slash = _next_slash(dialect)
    folder_or_key = f"CASE WHEN {slash} > 0 THEN substr(rest, 1, :known + {slash}) ELSE rest END"
    return _walk(path=folder_or_key, where="depth = 0", indexed="rest", past_path=_PAST_FOLDER_OR_KEY)


def _walk(*, path: str, where: str, indexed: str, past_path: str) -> TextClause:
    """Selects `path` of the first row from `:low` on, then of the first row from `past_path` on, and so on.

    All arguments are SQL. `where` chooses the rows, and `indexed` is the column that sorts them.
    """

    def first_path_from(start: str) -> str:
        return f"""(
            SELECT {path} FROM image_folders
            WHERE owner = :folders_of AND {where} AND {indexed} BETWEEN {start} AND :high
            ORDER BY {indexed} LIMIT 1
        )"""  # noqa: S608 - only constants

    return text(f"""
        WITH RECURSIVE found (number, path) AS (
            SELECT 1, {first_path_from(":low")}
            UNION ALL
            SELECT number + 1, {first_path_from(past_path)}
            FROM found WHERE path IS NOT NULL AND number < :max_paths
        )
        SELECT path FROM found WHERE path IS NOT NULL ORDER BY number
    """)  # noqa: S608 - only constants


def _next_slash(dialect: str) -> str:
    """Returns SQL for the position of the first slash after the prefix, which is 0 if there is none."""
    find = "strpos" if dialect == "postgresql" else "instr"
    return f"{find}(substr(rest, :known + 1), '/')"
