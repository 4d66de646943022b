"""Selects renditions together with their images, so that one statement sees both at the same moment.

A joined row has the columns of both tables. Where they share a name, the image's ends in `_of_image`.
"""

from typing import Any

from sqlalchemy import ColumnElement, FromClause, Integer, Select, case, func, literal_column, or_, select, true

from common.adapters.sql.columns import Row
from common.adapters.sql.images.tables import IMAGES, IS_LISTED, RENDITIONS

_R = RENDITIONS.c
_OTHER = RENDITIONS.alias("other")
_SHARED_NAMES = {column.name: f"{column.name}_of_image" for column in IMAGES.c if column.name in _R}
# These can take 100 kilobytes, so only one of an image's joined rows has them.
LONG_COLUMNS = ("names", "followers", "tags", "metadata_json", "embedded", "embedded_words")
_ZERO = literal_column("0", Integer)
_ONE = literal_column("1", Integer)


def select_jobs(renditions: FromClause = RENDITIONS, *, is_postgres: bool) -> Select[Any]:
    """Selects renditions with their images and `has_others`, for `to_joined_job`.

    `renditions` is the table, or a subquery or CTE with all of its columns. Any further columns are selected too.
    Only a first rendition comes with the image's names, tags, metadata and embedded facts.
    """
    joined, image = join_image(renditions, is_postgres=is_postgres)
    is_first = renditions.c.id == renditions.c.image_id
    columns = _image_columns(image, has_long_columns=is_first)
    return select(renditions, *columns, has_others(renditions).label("has_others")).select_from(joined)


def join_image(renditions: FromClause, *, is_postgres: bool) -> tuple[FromClause, FromClause]:
    """Joins each rendition with its image. Returns the join, and the alias that has the image's columns.

    A PostgreSQL connection keeps the plans that it made while the tables were small, and a plain join would go on
    reading a whole index. LATERAL with OFFSET 0 leaves the planner no choice but to look up each image by its id.
    """
    if not is_postgres:
        image = IMAGES.alias("image")
        return renditions.join(image, image.c.id == renditions.c.image_id), image
    lookup = select(IMAGES).where(IMAGES.c.id == renditions.c.image_id).correlate(renditions)
    found = lookup.suffix_with("OFFSET 0").lateral("image")
    return renditions.join(found, true()), found


def of_image(column: ColumnElement[Any], renditions: FromClause = RENDITIONS) -> ColumnElement[Any]:
    """Looks up one value of a rendition's image, where no join fits: in an UPDATE, or in a condition."""
    lookup = select(column).select_from(IMAGES).where(IMAGES.c.id == renditions.c.image_id)
    return lookup.correlate_except(IMAGES).scalar_subquery()


def has_others(renditions: FromClause = RENDITIONS) -> ColumnElement[bool]:
    """Returns `Job.has_others`: whether it takes more than this rendition to tell all about its image."""
    other = select(_OTHER.c.id).where(_OTHER.c.image_id == renditions.c.image_id, _OTHER.c.id != renditions.c.id)
    # Not EXISTS, for which PostgreSQL may read all renditions.
    other_id = other.correlate_except(_OTHER).limit(_ONE).scalar_subquery()
    return or_(renditions.c.id != renditions.c.image_id, other_id.is_not(None))


def select_images(*, is_postgres: bool, with_links: bool = False) -> Select[Any]:
    """Selects images with their listed renditions and checks, for `to_images`. The rows have no particular order.

    An image without renditions has one row, whose `id` is null. One row of each image has `has_labels`.
    `with_links`: also the renditions that only links have asked for.
    """
    is_its = (_R.image_id == IMAGES.c.id) & (true() if with_links else IS_LISTED)
    if is_postgres:
        # The window function has the effect of OFFSET 0 in `join_image`.
        numbered = select(RENDITIONS, func.row_number().over().label("number")).where(is_its)
        renditions: FromClause = numbered.correlate(IMAGES).lateral("rendition")
        joined = IMAGES.outerjoin(renditions, true())
        is_leading = renditions.c.number == _ONE
    else:
        renditions = RENDITIONS.alias("rendition")
        is_wanted = true() if with_links else renditions.c.asked_by != IS_LISTED.right
        joined = IMAGES.outerjoin(renditions, (renditions.c.image_id == IMAGES.c.id) & is_wanted)
        leading = select(_R.processing).where(is_its).order_by(_R.processing).limit(_ONE).offset(_ZERO)
        is_leading = renditions.c.processing == leading.correlate(IMAGES).scalar_subquery()

    has_labels = renditions.c.id.is_(None) | is_leading
    columns = _image_columns(IMAGES, has_long_columns=has_labels)
    own = [renditions.c[column.name] for column in _R]
    return select(*own, *columns, has_labels.label("has_labels")).select_from(joined)


def image_half(joined: Row) -> dict[str, Any]:
    """Returns a joined row as a row of `images`. As it is, it serves as a row of `renditions`."""
    row: dict[Any, Any] = dict(joined.items())
    for name, label in _SHARED_NAMES.items():
        row[name] = row[label]
    return row


def _image_columns(images: FromClause, has_long_columns: ColumnElement[bool]) -> list[ColumnElement[Any]]:
    columns: list[ColumnElement[Any]] = []
    for name, column in images.c.items():
        value = case((has_long_columns, column)) if name in LONG_COLUMNS else column
        columns.append(value.label(_SHARED_NAMES.get(name, name)))
    return columns
