"""The last count of a large backlog, which all programs share.

Earlier programs ignore it.
"""

import sqlalchemy as sa
from alembic import op

revision = "0039"
down_revision = "0038"


def upgrade() -> None:
    op.create_table(
        "backlog_counts",
        sa.Column("id", sa.Integer, primary_key=True, autoincrement=False),
        sa.Column("job_groups", sa.Text, nullable=False),
        sa.Column("counted_at", sa.DateTime(timezone=True), nullable=False),
        sa.Column("is_claimed", sa.Boolean, nullable=False),
    )


def downgrade() -> None:
    op.drop_table("backlog_counts")
