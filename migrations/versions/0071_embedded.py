"""Adds what an image's file says about itself, and lets the search index have its texts.

No row is rewritten: `image-processor read-embedded` fills the columns of the images that exist.
"""

from types import ModuleType
from typing import Any

import sqlalchemy as sa
from alembic import context, op

from migrations import online

revision = "0071"
down_revision = "0070"

_COLUMNS: dict[str, sa.types.TypeEngine[Any]] = {
    "embedded": sa.Text(),
    "taken_at": sa.Text().with_variant(sa.Text(collation="C"), "postgresql"),
    "read_due_at": sa.DateTime(timezone=True),
}
_IS_DATED = "taken_at IS NOT NULL AND NOT deleted"
_INDEXES = {
    "images_owner_taken": (["owner", "taken_at", "id"], _IS_DATED),
    "images_taken": (["taken_at", "id"], _IS_DATED),
    "images_read_due": (["read_due_at"], "read_due_at IS NOT NULL AND NOT deleted"),
}
_TRIGGER_ON_POSTGRES = "SELECT to_regproc('images_texts_added') IS NOT NULL"


def upgrade() -> None:
    if not online.has_column("images", "embedded"):
        for name, kind in _COLUMNS.items():
            op.add_column("images", sa.Column(name, kind))
        if has_search_triggers():
            _search_index().drop_triggers()
            _search_index().create_triggers()
    for name, (columns, condition) in _INDEXES.items():
        where = sa.text(condition)
        online.create_index(name, "images", columns, postgresql_where=where, sqlite_where=where)


def downgrade() -> None:
    has_triggers = has_search_triggers()
    # This takes the texts out of the search index.
    op.execute("UPDATE images SET embedded = '' WHERE embedded <> ''")
    _search_index().drop_triggers()
    for name in _INDEXES:
        op.drop_index(name, "images")
    for name in _COLUMNS:
        op.drop_column("images", name)
    if has_triggers:
        _search_index().create_triggers()


def has_search_triggers() -> bool:
    """A database without trigrams has none."""
    if context.is_offline_mode():
        return True
    if online.is_postgres():
        return bool(op.get_bind().scalar(sa.text(_TRIGGER_ON_POSTGRES)))
    return online.has_table("image_trigrams")


def _search_index() -> ModuleType:
    return context.script.get_revision("0044").module
