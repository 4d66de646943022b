"""The statements that find images by the beginning of their keys.

They read the table `image_folders`, which has a row for each folder above an image. The key `a/b/c.jpg` has these:

    depth  folder  rest
    0              a/b/c.jpg
    1      a/      b/c.jpg
    2      a/b/    c.jpg

The primary key has each folder's images in a page's order, so a page of a folder reads only what it returns. Any other
prefix, such as `a/b/c`, is found in the index of `rest` at depth 0, and all matches are then sorted. If there are many,
the next images of the folder that contains them all are tried first.
"""

from dataclasses import dataclass
from functools import cache
from os.path import commonprefix
from typing import Any

from sqlalchemy import ColumnElement, Select, bindparam, case, func, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.listing.paging import Order, Paging, written_out
from common.adapters.sql.images.tables import FOLDERS, IMAGES
from common.domain.images.label_checks import LONGEST_KEY

_F = FOLDERS.c
# As in migrations/versions/0022_folders.py: deeper folders have no rows.
MAX_DEPTH = 8
# Each row exists a second time with this owner, for an admin's list of all images.
_EVERYBODY = ""
# Up to this many keys are sorted at once.
FEW_KEYS = 1000
# How many of a folder's images are read before more keys than that are sorted.
NEXT_IMAGES = 3000

# `Matches.parameters` has the values for the parameters in these statements.
_OF_OWNER = _F.owner == bindparam("folders_of")
_IN_FOLDER = select(_F.image_id).where(_OF_OWNER, _F.depth == bindparam("depth"), _F.folder == bindparam("folder"))
_WITH_PREFIX = select(_F.image_id).where(
    _OF_OWNER, _F.depth == written_out(0), _F.rest.between(bindparam("low"), bindparam("high"))
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Matches:
    """The keys that begin with `prefix`.

    `folder` is the deepest folder with rows that contains them all, or None if they are few enough to sort at once.
    """

    prefix: str
    folder: str | None
    paging: Paging

    @property
    def parameters(self) -> dict[str, Any]:
        folder = self.folder or ""
        rest = self.prefix[len(folder) :]
        in_folder = {"folder": folder, "depth": folder.count("/"), "rest_low": rest, "rest_high": last_with(rest)}
        return self.paging.parameters | prefix_parameters(self.paging.owner, self.prefix) | in_folder

    def statements(self, *, is_postgres: bool, is_filtered: bool) -> list[Select[Any]]:
        """Returns statements that select the images in order, to be tried in turn until one fills the page.

        Only the last is sure to find all. `is_filtered`: the caller adds conditions.
        """
        order = self.paging.order
        limit = None if is_filtered else self.paging.limit
        is_whole_folder = self.folder is not None and self.folder.startswith(self.prefix)
        if is_whole_folder:
            return [_images_in_folder(order)]
        all_keys = _images_among(_all_keys(order), order, limit, is_postgres=is_postgres)
        if self.folder is None:
            return [all_keys]
        next_in_folder = _images_among(_next_in_folder(order, NEXT_IMAGES), order, limit, is_postgres=is_postgres)
        return [next_in_folder, all_keys]


async def matches(connection: AsyncConnection, prefix: str, paging: Paging) -> Matches:
    """Finds out whether many keys begin with the prefix, and if so, which folder contains them."""
    if _folder_of(prefix) == prefix:
        return Matches(prefix=prefix, folder=prefix, paging=paging)
    keys = (await connection.execute(_survey(FEW_KEYS), prefix_parameters(paging.owner, prefix))).one()
    are_few = keys.one_more is None
    if are_few:
        return Matches(prefix=prefix, folder=None, paging=paging)
    shared = commonprefix([keys.first, keys.last])  # noqa: RUF071 - keys are text, and no paths
    return Matches(prefix=prefix, folder=_folder_of(shared), paging=paging)


@cache  # building it takes longer than executing it
def _survey(few: int) -> Select[Any]:
    """Selects the first and the last key with the prefix, and the key that follows the first `few`."""
    key = _WITH_PREFIX.with_only_columns(_F.rest).limit(written_out(1))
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
    return order.applied(_WITH_PREFIX, _F.image_id)


@cache
def _next_in_folder(order: Order, count: int) -> Select[Any]:
    """Selects the ids with the prefix among the folder's next `count` images."""
    rows = ids_in_folder(order).add_columns(_F.rest).limit(written_out(count)).subquery().c
    return (
        select(rows.image_id)
        .where(rows.rest.between(bindparam("rest_low"), bindparam("rest_high")))
        .order_by(order.by(rows.image_id))
    )


@cache
def _images_among(ids: Select[Any], order: Order, limit: int | None, *, is_postgres: bool) -> Select[Any]:
    """Selects the images with the first `limit` ids, in the form with which each database stops at a full page."""
    if limit is not None:
        ids = ids.limit(written_out(limit))
    if not is_postgres:
        return select(IMAGES).where(IMAGES.c.id.in_(ids)).order_by(order.by(IMAGES.c.id))
    found = ids.subquery()
    return select(IMAGES).join_from(found, IMAGES, _is_image(found.c.image_id)).order_by(order.by(found.c.image_id))


def _is_image(image_id: ColumnElement[Any]) -> ColumnElement[bool]:
    """The join to `images`. No index has `coalesce`, so neither database begins with the images and reads them all."""
    return IMAGES.c.id == func.coalesce(image_id, image_id)


def ids_under(owner: str | None, prefix: str) -> Select[Any]:
    """Selects the images whose keys begin with a prefix."""
    if _folder_of(prefix) == prefix:
        return _IN_FOLDER.params(
            folders_of=_EVERYBODY if owner is None else owner, depth=prefix.count("/"), folder=prefix
        )
    return _WITH_PREFIX.params(prefix_parameters(owner, prefix))


async def bytes_under(connection: AsyncConnection, owner: str, prefix: str, at_least: int) -> int:
    """Sums the bytes of the originals whose keys begin with the prefix. A smaller one counts as `at_least`."""
    counted = case((IMAGES.c.size_bytes < at_least, at_least), else_=IMAGES.c.size_bytes)
    summing = _WITH_PREFIX.with_only_columns(func.sum(counted)).join_from(FOLDERS, IMAGES, _is_image(_F.image_id))
    return int(await connection.scalar(summing, prefix_parameters(owner, prefix)) or 0)


def _folder_of(key: str) -> str:
    """Returns the deepest folder with rows that contains the key."""
    return "".join(f"{name}/" for name in key.split("/", MAX_DEPTH)[:-1])


def prefix_parameters(owner: str | None, prefix: str) -> dict[str, Any]:
    """Returns the owner of the rows to read, and the first and last possible key with the prefix."""
    return {"folders_of": _EVERYBODY if owner is None else owner, "low": prefix, "high": last_with(prefix)}


def last_with(prefix: str) -> str:
    """Returns the last of all possible keys that begin with the prefix."""
    return prefix.ljust(LONGEST_KEY, "\U0010ffff")
