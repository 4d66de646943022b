"""The issuer's last known public keys, which gateways share.

Programs of earlier revisions don't notice the table.
"""

import sqlalchemy as sa
from alembic import op

revision = "0024"
down_revision = "0023"


def upgrade() -> None:
    op.create_table(
        "issuer_keys",
        sa.Column("address", sa.Text, primary_key=True),
        sa.Column("document", sa.Text, nullable=False),
        sa.Column("fetched_at", sa.DateTime(timezone=True), nullable=False),
    )


def downgrade() -> None:
    op.drop_table("issuer_keys")
