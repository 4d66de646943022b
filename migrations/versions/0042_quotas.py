"""The accounts' own quotas.

Earlier programs ignore them.
"""

import sqlalchemy as sa
from alembic import op

revision = "0042"
down_revision = "0041"


def upgrade() -> None:
    op.create_table(
        "quotas",
        sa.Column("account", sa.Text, primary_key=True),
        sa.Column("max_stored_bytes", sa.BigInteger, nullable=False),
    )


def downgrade() -> None:
    op.drop_table("quotas")
