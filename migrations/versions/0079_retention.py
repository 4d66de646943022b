"""Adds the announced rules of retention, and the queue of originals that it has to look at. No row is rewritten.

A new image isn't in the index, because only retention sets `retention_from`.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0079"
down_revision = "0078"

_COLUMNS = (("retention_from", sa.DateTime(timezone=True)), ("retention_skipped_version", sa.Integer()))
_IS_QUEUED = sa.text(
    "retention_from IS NOT NULL AND original_deleted_at IS NULL AND NOT deleted "
    "AND (retention_skipped_version IS NULL OR retention_skipped_version <> version)"
)


def upgrade() -> None:
    if not online.has_table("retention_rules"):
        op.create_table(
            "retention_rules",
            sa.Column("expiring", sa.Text, primary_key=True),
            sa.Column("age_seconds", sa.Double, nullable=False),
            sa.Column("spared", sa.Text, nullable=False),
            sa.Column("announced_at", sa.DateTime(timezone=True), nullable=False),
            sa.Column("passed_id", sa.Uuid),
        )
    for name, kind in _COLUMNS:
        if not online.has_column("images", name):
            op.add_column("images", sa.Column(name, kind))
    online.create_index(
        "images_retention", "images", ["retention_from"], postgresql_where=_IS_QUEUED, sqlite_where=_IS_QUEUED
    )


def downgrade() -> None:
    op.drop_index("images_retention", "images")
    for name, _ in _COLUMNS:
        op.drop_column("images", name)
    op.drop_table("retention_rules")
