"""The last fetch of each path that a source has lately asked its origin for.

Earlier programs ignore them.
"""

import sqlalchemy as sa
from alembic import op

revision = "0034"
down_revision = "0033"


def upgrade() -> None:
    op.create_table(
        "fetches",
        sa.Column("key_digest", sa.Text, primary_key=True),
        sa.Column("began_at", sa.DateTime(timezone=True), nullable=False),
        sa.Column("sha256", sa.Text, nullable=False),
    )
    op.create_index("fetches_age", "fetches", ["began_at"])


def downgrade() -> None:
    op.drop_table("fetches")
