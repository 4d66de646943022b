"""The statements that find images by the beginning of their keys, and folders.

They read the table `image_folders`.

Its primary key has each folder's images in order, so a page of a folder reads only what it returns. Its other index has
all keys in order, which serves any other prefix: a page is then sorted from all keys that match. If many match, the
page is first searched for among the next images of the folder that contains them all.
"""

from dataclasses import dataclass
from functools import cache
from os.path import commonprefix
from typing import Any

from sqlalchemy import ColumnElement, Select, TextClause, bindparam, case, func, select, text
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.listing.paging import Order, Paging, written_out
from common.adapters.sql.images.tables import FOLDERS, IMAGES
from common.domain.images.label_checks import LONGEST_KEY

_F = FOLDERS.c
# As in migrations/versions/0022_folders.py: how many levels of folders have rows, and the owner of the rows for admins.
_LEVELS = 8
_EVERYBODY = ""
# A text with this at its end is the first that follows the text.
_LEAST = "\x01"
# Up to this many keys are sorted at once.
FEW_KEYS = 1000
# How many of a folder's images are read before more keys than that are sorted.
NEXT_IMAGES = 3000

_OF_OWNER = _F.owner == bindparam("folders_of")
_IN_FOLDER = select(_F.image_id).where(_OF_OWNER, _F.depth == bindparam("depth"), _F.folder == bindparam("folder"))
# At the top level, `rest` is the whole key.
_MATCHING = select(_F.image_id).where(
    _OF_OWNER, _F.depth == written_out(0), _F.rest.between(bindparam("low"), bindparam("high"))
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Matches:
    """The keys that begin with `prefix`.

    Unless they are few, `folder` is the deepest folder with rows that contains them all.
    """

    prefix: str
    folder: str | None
    paging: Paging

    @property
    def parameters(self) -> dict[str, Any]:
        folder = self.folder or ""
        rest = self.prefix[len(folder) :]
        in_folder = {"folder": folder, "depth": folder.count("/"), "rest_low": rest, "rest_high": last_with(rest)}
        return self.paging.parameters | _range(self.paging.owner, self.prefix) | in_folder

    def statements(self, *, is_postgres: bool, is_filtered: bool) -> list[Select[Any]]:
        """Returns statements that select the images in order, to be tried in turn until one fills the page.

        Only the last is sure to find all. `is_filtered`: the caller adds conditions.
        """
        order = self.paging.order
        limit = None if is_filtered else self.paging.limit
        if self.folder is not None and self.folder.startswith(self.prefix):
            return [_images_in_folder(order)]
        all_keys = _images_among(_all_keys(order), order, limit, is_postgres=is_postgres)
        if self.folder is None:
            return [all_keys]
        return [_images_among(_next_in_folder(order, NEXT_IMAGES), order, limit, is_postgres=is_postgres), all_keys]


async def matches(connection: AsyncConnection, prefix: str, paging: Paging) -> Matches:
    if _folder_of(prefix) == prefix:
        return Matches(prefix=prefix, folder=prefix, paging=paging)
    keys = (await connection.execute(_survey(FEW_KEYS), _range(paging.owner, prefix))).one()
    if keys.one_more is None:
        return Matches(prefix=prefix, folder=None, paging=paging)
    shared = commonprefix([keys.first, keys.last])  # noqa: RUF071 - keys are text, and no paths
    return Matches(prefix=prefix, folder=_folder_of(shared), paging=paging)


@cache  # building it takes longer than executing it
def _survey(few: int) -> Select[Any]:
    key = _MATCHING.with_only_columns(_F.rest).limit(written_out(1))
    return select(
        key.order_by(_F.rest).scalar_subquery().label("first"),
        key.order_by(_F.rest.desc()).scalar_subquery().label("last"),
        key.order_by(_F.rest).offset(written_out(few)).scalar_subquery().label("one_more"),
    )


@cache
def ids_in_folder(order: Order) -> Select[Any]:
    return order.applied(_IN_FOLDER, _F.image_id)


@cache
def _images_in_folder(order: Order) -> Select[Any]:
    return ids_in_folder(order).with_only_columns(IMAGES).join_from(FOLDERS, IMAGES, _is_image(_F.image_id))


@cache
def _all_keys(order: Order) -> Select[Any]:
    return order.applied(_MATCHING, _F.image_id)


@cache
def _next_in_folder(order: Order, count: int) -> Select[Any]:
    rows = ids_in_folder(order).add_columns(_F.rest).limit(written_out(count)).subquery().c
    return (
        select(rows.image_id)
        .where(rows.rest.between(bindparam("rest_low"), bindparam("rest_high")))
        .order_by(order.by(rows.image_id))
    )


@cache
def _images_among(ids: Select[Any], order: Order, limit: int | None, *, is_postgres: bool) -> Select[Any]:
    """Selects the images with the first `limit` of these ids.

    Each database gets the form with which it stops at a full page.
    """
    if limit is not None:
        ids = ids.limit(written_out(limit))
    if not is_postgres:
        return select(IMAGES).where(IMAGES.c.id.in_(ids)).order_by(order.by(IMAGES.c.id))
    found = ids.subquery()
    return select(IMAGES).join_from(found, IMAGES, _is_image(found.c.image_id)).order_by(order.by(found.c.image_id))


def _is_image(image_id: ColumnElement[Any]) -> ColumnElement[bool]:
    """No index has this expression, so neither database begins with the images and reads past all that don't match."""
    return IMAGES.c.id == func.coalesce(image_id, image_id)


def ids_under(owner: str | None, prefix: str) -> Select[Any]:
    """Selects the images whose keys begin with a prefix."""
    if _folder_of(prefix) == prefix:
        return _IN_FOLDER.params(
            folders_of=_EVERYBODY if owner is None else owner, depth=prefix.count("/"), folder=prefix
        )
    return _MATCHING.params(_range(owner, prefix))


async def bytes_under(connection: AsyncConnection, owner: str, prefix: str, at_least: int) -> int:
    """See `Catalog.bytes_under`."""
    counted = case((IMAGES.c.size_bytes < at_least, at_least), else_=IMAGES.c.size_bytes)
    summing = _MATCHING.with_only_columns(func.sum(counted)).join_from(FOLDERS, IMAGES, _is_image(_F.image_id))
    return int(await connection.scalar(summing, _range(owner, prefix)) or 0)


async def folders_in(
    connection: AsyncConnection, owner: str | None, prefix: str, after: str | None, limit: int
) -> list[str]:
    """See `Catalog.folders`."""
    depth = prefix.count("/") + 1
    parameters = _range(owner, prefix) | {"depth": depth, "known": len(prefix), "max_folders": limit}
    if after is not None:
        parameters["low"] = after.removesuffix("/") + "0"
    return list(await connection.scalars(_folders(connection.dialect.name, has_rows=depth <= _LEVELS), parameters))


@cache
def _folders(dialect: str, *, has_rows: bool) -> TextClause:
    """Jumps from each folder to the next: `0` follows the slash, so `a0` is the first text after all keys in `a/`.

    A level without rows of its own is found in the keys, and that reads past the level's plain files.
    """
    slash = _next_slash(dialect)
    folder, column, level = (
        ("folder", "folder", ":depth")
        if has_rows
        else (f"substr(rest, 1, :known + {slash})", "rest", f"0 AND {slash} > 0")
    )
    # Only constants are written into the text.
    first_from = f"""(
        SELECT {folder} FROM image_folders WHERE owner = :folders_of AND depth = {level} \
AND {column} BETWEEN {{}} AND :high
        ORDER BY {column} LIMIT 1
    )""".format  # noqa: S608
    return text(f"""
        WITH RECURSIVE found (number, path) AS (
            SELECT 1, {first_from(":low")}
            UNION ALL
            SELECT number + 1, {first_from("substr(path, 1, length(path) - 1) || '0'")}
            FROM found WHERE path IS NOT NULL AND number < :max_folders
        )
        SELECT path FROM found WHERE path IS NOT NULL ORDER BY number
    """)  # noqa: S608


async def entries_in(
    connection: AsyncConnection, owner: str | None, prefix: str, after: str | None, limit: int
) -> list[str]:
    """See `Catalog.folders`, with `with_keys`."""
    low = f"{after[:-1]}0" if after and after.endswith("/") else (after or prefix) + _LEAST
    parameters = _range(owner, prefix) | {"low": low, "least": _LEAST, "known": len(prefix), "max_entries": limit}
    return list(await connection.scalars(_entries(connection.dialect.name), parameters))


@cache
def _entries(dialect: str) -> TextClause:
    """Steps from a key to the next, and jumps over a folder's keys as `_folders` does."""
    slash = _next_slash(dialect)
    # Only constants are written into the text.
    first_from = f"""(
        SELECT CASE WHEN {slash} > 0 THEN substr(rest, 1, :known + {slash}) ELSE rest END
        FROM image_folders WHERE owner = :folders_of AND depth = 0 AND rest BETWEEN {{}} AND :high
        ORDER BY rest LIMIT 1
    )""".format  # noqa: S608
    past = """CASE substr(path, length(path))
        WHEN '/' THEN substr(path, 1, length(path) - 1) || '0' ELSE path || :least END"""
    return text(f"""
        WITH RECURSIVE found (number, path) AS (
            SELECT 1, {first_from(":low")}
            UNION ALL
            SELECT number + 1, {first_from(past)}
            FROM found WHERE path IS NOT NULL AND number < :max_entries
        )
        SELECT path FROM found WHERE path IS NOT NULL ORDER BY number
    """)  # noqa: S608


def _next_slash(dialect: str) -> str:
    return f"{'strpos' if dialect == 'postgresql' else 'instr'}(substr(rest, :known + 1), '/')"


def _folder_of(key: str) -> str:
    """Returns the deepest folder with rows that contains the key."""
    return "".join(f"{name}/" for name in key.split("/", _LEVELS)[:-1])


def _range(owner: str | None, prefix: str) -> dict[str, Any]:
    return {"folders_of": _EVERYBODY if owner is None else owner, "low": prefix, "high": last_with(prefix)}


def last_with(prefix: str) -> str:
    """Returns the last of all possible keys that begin with the prefix."""
    return prefix.ljust(LONGEST_KEY, "\U0010ffff")
