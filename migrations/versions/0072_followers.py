"""Adds the names of an image whose crops follow its focus."""

import sqlalchemy as sa
from alembic import op

revision = "0072"
down_revision = "0071"


def upgrade() -> None:
    op.add_column("images", sa.Column("followers", sa.Text))


def downgrade() -> None:
    op.drop_column("images", "followers")
