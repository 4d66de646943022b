"""Marks the renditions that earlier releases add, so that their `format:auto` links keep their bytes."""

import sqlalchemy as sa
from alembic import op

revision = "0019"
down_revision = "0018"


def upgrade() -> None:
    op.add_column("images", sa.Column("is_legacy", sa.Boolean(), nullable=False, server_default=sa.true()))


def downgrade() -> None:
    op.drop_column("images", "is_legacy")
