"""Adds sources' fetched copies, the renditions that only they asked for, replacements of images, and focal points.

Programs of the revision before take a copy for an upload. Their workers postpone a replacement without renditions, as
they do for any step that they don't know. If they complete another one, a newer worker passes the key on afterwards.
No row is rewritten, and both indexes begin empty.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0021"
down_revision = "0020"

_COLUMNS: dict[str, sa.types.TypeEngine] = {  # type: ignore[type-arg]  # each has another Python type
    "copy_validator": sa.Text(),
    "copy_checked_at": sa.DateTime(timezone=True),
    "replaces": sa.Uuid(),
    "wanted_key": sa.Text(),
    "accepted_at": sa.DateTime(timezone=True),
    "focus": sa.Text(),
}
OF_SOURCES = "by_source AND asked_by <> 'name' AND NOT deleted"
WANTS_KEY = "wanted_key IS NOT NULL AND NOT deleted"


def upgrade() -> None:
    if not online.has_column("images", "by_source"):
        for name, kind in _COLUMNS.items():
            op.add_column("images", sa.Column(name, kind))
        op.add_column("images", sa.Column("by_source", sa.Boolean(), nullable=False, server_default=sa.false()))
    # An owner's usage is what `images_sizes` has, less this.
    online.create_index(
        "images_of_sources",
        "images",
        ["owner"],
        postgresql_include=["size_bytes", "result_size_bytes", "upload_id"],
        postgresql_where=sa.text(OF_SOURCES),
        sqlite_where=sa.text(OF_SOURCES),
    )
    online.create_index(
        "images_replacing", "images", ["id"], postgresql_where=sa.text(WANTS_KEY), sqlite_where=sa.text(WANTS_KEY)
    )


def downgrade() -> None:
    for index in ("images_replacing", "images_of_sources"):
        op.drop_index(index, "images")
    for name in ("by_source", *_COLUMNS):
        op.drop_column("images", name)
