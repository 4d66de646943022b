"""Tickets and direct uploads."""

import sqlalchemy as sa
from alembic import op

revision = "0018"
down_revision = "0017"


def upgrade() -> None:
    op.create_table(
        "tickets",
        sa.Column("id", sa.Uuid, primary_key=True),
        sa.Column("owner", sa.Text, nullable=False),
        sa.Column("secret_hash", sa.Text),
        sa.Column("terms", sa.Text, nullable=False),
        sa.Column("max_bytes", sa.BigInteger, nullable=False),
        sa.Column("expires_at", sa.DateTime(timezone=True), nullable=False),
        sa.Column("max_uploads", sa.Integer, nullable=False),
        sa.Column("image_ids", sa.Text, nullable=False),
        sa.Column("sha256", sa.Text),
        sa.Column("filename", sa.Text),
    )
    op.create_index("tickets_secret", "tickets", ["secret_hash"], unique=True)
    op.create_index("tickets_expiry", "tickets", ["expires_at"])
    op.create_index("tickets_owner", "tickets", ["owner", "expires_at"])


def downgrade() -> None:
    op.drop_table("tickets")
