"""The trash, and an index by which a move finds an image's earlier versions.

Programs of earlier revisions take a trashed image for one without a key, so they keep it. No row is rewritten.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0028"
down_revision = "0027"

# The first column of each is null in the rows that it leaves out.
_INDEXES = {"images_trashed": ["trashed_at"], "images_former_key": ["former_key", "owner"]}


def upgrade() -> None:
    if not online.has_column("images", "trashed_at"):
        op.add_column("images", sa.Column("trashed_at", sa.DateTime(timezone=True)))
        op.add_column("images", sa.Column("trashed_key", sa.Text()))
    for name, columns in _INDEXES.items():
        where = sa.text(f"{columns[0]} IS NOT NULL AND NOT deleted")
        online.create_index(name, "images", columns, postgresql_where=where, sqlite_where=where)


def downgrade() -> None:
    for name in _INDEXES:
        op.drop_index(name, "images")
    for name in ("trashed_key", "trashed_at"):
        op.drop_column("images", name)
