"""The conditions under which nobody without a login gets a file: it is hidden, or its path remembers it as closed."""

from typing import Any

from sqlalchemy import (
    BigInteger,
    ColumnElement,
    FromClause,
    Integer,
    Text,
    bindparam,
    exists,
    literal_column,
    or_,
    select,
    true,
    union,
)

from common.adapters.sql.images.tables import HIDDEN_FILES, TRASHED_FILES

_H = HIDDEN_FILES.c
_T = TRASHED_FILES.c
_ONE = literal_column("1", Integer)
OF_OWNER = bindparam("of_owner", type_=Text)
OF_KEY = bindparam("of_key", type_=Text)
# The `key_digest` of the path.
OF_PURGE = bindparam("of_purge", type_=Text)
_OF_SIZE = bindparam("of_size", type_=BigInteger)
_BINDS_OWNER = or_(_H.owner == OF_OWNER, _H.binds_all)

# A takedown has blocked the path, whatever the origin has there.
IS_BLOCKED = exists().where(_H.key == OF_KEY, _H.owner == OF_OWNER)
# The path remembers some file as closed.
REMEMBERS_FILES = exists().where(_T.key_digest == OF_PURGE)
REMEMBERED = select(_T.sha256).where(_T.key_digest == OF_PURGE)
# The hashes of the refused files that have a certain size.
REFUSED_OF_SIZE = union(
    select(_H.sha256).where(_H.size_bytes == _OF_SIZE, _BINDS_OWNER),
    REMEMBERED.where(_T.size_bytes == _OF_SIZE),
)


def is_trashed(sha256: ColumnElement[Any]) -> ColumnElement[bool]:
    return exists().where(_T.key_digest == OF_PURGE, _T.sha256 == sha256)


def is_refused(sha256: ColumnElement[Any]) -> ColumnElement[bool]:
    """Whether the path must not show an origin's file with this hash."""
    return _is_refused(OF_OWNER, sha256, is_from_origin=true())


def is_image_refused(image: FromClause) -> ColumnElement[bool]:
    """Returns `Standing.is_refused` for a row of `images`. OF_PURGE names the image's path."""
    return _is_refused(image.c.owner, image.c.sha256, is_from_origin=image.c.copy_checked_at.is_not(None))


def may_be_remembered(image: FromClause) -> ColumnElement[bool]:
    """Whether `is_image_refused` may depend on OF_PURGE: the image is a copy at a path, in an account with records."""
    is_copy_at_path = image.c.copy_checked_at.is_not(None) & image.c.key.is_not(None)
    return is_copy_at_path & _has_row(_T.owner == image.c.owner)


def _is_refused(
    owner: ColumnElement[Any], sha256: ColumnElement[Any], *, is_from_origin: ColumnElement[bool]
) -> ColumnElement[bool]:
    """A takedown refuses every image of its account. All other records refuse only what comes from an origin."""
    is_own = _H.owner == owner
    binds_file = or_(is_own & _H.is_takedown, is_from_origin & or_(is_own, _H.binds_all))
    return or_(_has_row((_H.sha256 == sha256) & binds_file), is_from_origin & is_trashed(sha256))


def _has_row(condition: ColumnElement[bool]) -> ColumnElement[bool]:
    """Not EXISTS, for which PostgreSQL may read the whole table."""
    return select(_ONE).where(condition).limit(_ONE).scalar_subquery().is_not(None)
