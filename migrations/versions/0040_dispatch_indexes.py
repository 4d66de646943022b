"""Gives the dispatcher two indexes that leave out the jobs that wait with a message."""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0040"
down_revision = "0039"

DISPATCH_AT = (
    "(CASE WHEN status = 'queued' AND queued_at < due_at AND deaths < 2 AND NOT deleted THEN NULL ELSE due_at END)"
)
INDEXES = {"images_dispatch": f"deleted, {DISPATCH_AT}, id", "images_owner_dispatch": f"owner, {DISPATCH_AT}, id"}


def upgrade() -> None:
    where = sa.text(f"{DISPATCH_AT} IS NOT NULL")
    for name, columns in INDEXES.items():
        online.create_index(name, "images", [sa.text(columns)], postgresql_where=where, sqlite_where=where)


def downgrade() -> None:
    with online.outside_transaction():
        for name in INDEXES:
            op.drop_index(name, "images", postgresql_concurrently=True, if_exists=True)
