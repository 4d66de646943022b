"""Lets an image that was replaced say which key it had.

Programs of earlier revisions don't notice the column.
"""

import sqlalchemy as sa
from alembic import op

revision = "0023"
down_revision = "0022"


def upgrade() -> None:
    op.add_column("images", sa.Column("former_key", sa.Text()))


def downgrade() -> None:
    op.drop_column("images", "former_key")
