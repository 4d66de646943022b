"""Adds whether a replacement may uncover what its key's holder hides, and whether a hidden file was taken down."""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0073"
down_revision = "0072"


def upgrade() -> None:
    if not online.has_column("images", "may_uncover"):
        op.add_column("images", sa.Column("may_uncover", sa.Boolean))
    if not online.has_column("hidden_files", "is_takedown"):
        op.add_column("hidden_files", sa.Column("is_takedown", sa.Boolean, nullable=False, server_default=sa.false()))


def downgrade() -> None:
    op.drop_column("hidden_files", "is_takedown")
    op.drop_column("images", "may_uncover")
