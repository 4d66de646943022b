"""The erasures of the last day, and who has created each webhook.

Earlier programs ignore both.
"""

import sqlalchemy as sa
from alembic import op

revision = "0036"
down_revision = "0035"


def upgrade() -> None:
    op.create_table(
        "recent_erasures",
        sa.Column("name_digest", sa.Text, primary_key=True),
        sa.Column("erased_at", sa.DateTime(timezone=True), nullable=False),
    )
    op.add_column("webhooks", sa.Column("created_by", sa.Text))


def downgrade() -> None:
    # Not in a batch, because SQLite can't replace a table that the trigger on `events` reads.
    op.drop_column("webhooks", "created_by")
    op.drop_table("recent_erasures")
