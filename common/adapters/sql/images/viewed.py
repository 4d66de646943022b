"""Reads an image together with what decides who may see it."""

from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, FromClause, case, func, select

from common.adapters.sql.columns import Row, first_or_none
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Parameters, PreparedStatement
from common.adapters.sql.images.conversions import to_upload
from common.adapters.sql.images.tables import IMAGES, RENDITIONS
from common.adapters.sql.jobs.states import OF_IMAGE
from common.adapters.sql.sources.refusals import is_image_refused, may_be_remembered
from common.domain.delivery.cache_tags import key_digest
from common.domain.images.image import Upload
from common.domain.visibility.hiding import path_bindings
from common.domain.visibility.viewers import Standing, Viewed

_C = IMAGES.c
_R = RENDITIONS.c
_AWAITED_STEPS = case((_R.state.is_not(None), _R.remake_processing))
# No canonical processing has this character.
_SEPARATOR = "\n"


def _of_first_rendition(value: ColumnElement[Any]) -> ColumnElement[Any]:
    """Looks up a value of the first rendition. That costs nothing for a source's copy, which has none."""
    lookup = select(value).where(_R.id == _C.id).correlate(IMAGES).scalar_subquery()
    return case((~_C.is_original_only, lookup))


def _awaited_by_names() -> ColumnElement[Any]:
    """Looks up the steps that remakes await, each as NAME=STEPS, only for an image that names can bind."""
    awaited = func.coalesce(_R.remake_name, "").concat("=").concat(_AWAITED_STEPS)
    lookup = select(func.aggregate_strings(awaited, _SEPARATOR)).where(_R.image_id == _C.id)
    may_be_bound = (_C.is_original_only | (_C.pages > 1)) & _C.names.is_not(None)
    return case((may_be_bound, lookup.correlate(IMAGES).scalar_subquery()))


# Select these beside the columns of `images`, for `to_viewed`.
STANDING = (
    _of_first_rendition(_AWAITED_STEPS).label("awaited_steps"),
    _of_first_rendition(_R.processing).label("first_steps"),
    _awaited_by_names().label("awaited_by_names"),
    is_image_refused(IMAGES).label("is_refused"),
)


class ViewedImages:
    def __init__(self, db: Database) -> None:
        self._db = db
        selecting = select(IMAGES, *STANDING, path_flag(IMAGES))
        self._selecting = db.prepared(selecting.where(_C.id == OF_IMAGE, ~_C.deleted))

    async def by_id(self, image_id: UUID) -> Viewed | None:
        row = await read_with_refusal(self._db, self._selecting, {"of_image": image_id})
        return None if row is None else to_viewed(to_upload(row), row)


def path_flag(image: FromClause) -> ColumnElement[bool]:
    """Returns the column that `read_with_refusal` needs beside `owner` and `key`."""
    return may_be_remembered(image).label("may_be_remembered")


async def read_with_refusal(db: Database, selecting: PreparedStatement, parameters: Parameters) -> Row | None:
    """Reads a row with `is_image_refused`, for an image whose path isn't known yet.

    SQL can't compute the digest of a key. So the row is read again in the rare case that its path may remember it.
    """
    row = first_or_none(await db.rows(selecting, {**parameters, "of_purge": ""}))
    if row is None or not row["may_be_remembered"]:
        return row
    return first_or_none(await db.rows(selecting, {**parameters, "of_purge": key_digest(row["owner"], row["key"])}))


def to_viewed(upload: Upload, row: Row) -> Viewed:
    """`row` has the upload's STANDING."""
    content = [steps for steps in (row["awaited_steps"], row["first_steps"]) if steps]
    # The database gives them in any order, but equal bindings must give equal variants.
    lines = sorted(row["awaited_by_names"].split(_SEPARATOR)) if row["awaited_by_names"] else []
    awaited = [(name, steps) for name, _, steps in (line.partition("=") for line in lines)]
    bindings = path_bindings(content, upload.names, awaited)
    return Viewed.of(upload, Standing.of(upload, bindings, is_refused=bool(row["is_refused"])))
