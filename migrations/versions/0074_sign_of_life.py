"""Adds what the database knows about its sign of life in the object store."""

import sqlalchemy as sa
from alembic import op

revision = "0074"
down_revision = "0073"


def upgrade() -> None:
    op.create_table(
        "sign_of_life",
        sa.Column("id", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("number", sa.BigInteger, nullable=False),
        sa.Column("changed_at", sa.DateTime(timezone=True), nullable=False),
        sa.Column("watched", sa.Text),
        sa.Column("watched_seconds", sa.Double, nullable=False),
        sa.Column("has_seen_life", sa.Boolean, nullable=False),
    )


def downgrade() -> None:
    op.drop_table("sign_of_life")
