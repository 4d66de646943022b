"""The purges of the last day, by which each gateway notices that a failure it remembers is void.

Earlier programs ignore them.
"""

import sqlalchemy as sa
from alembic import op

revision = "0033"
down_revision = "0032"


def upgrade() -> None:
    op.create_table(
        "purges",
        sa.Column("key_digest", sa.Text, primary_key=True),
        sa.Column("purged_at", sa.DateTime(timezone=True), nullable=False),
    )
    op.create_index("purges_age", "purges", ["purged_at"])


def downgrade() -> None:
    op.drop_table("purges")
