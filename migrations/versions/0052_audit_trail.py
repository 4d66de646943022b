"""The audit trail.

Earlier programs neither write nor erase it.
"""

import sqlalchemy as sa
from alembic import op

revision = "0052"
down_revision = "0051"

INDEXES = {
    "audit_by_time": ["at", "id"],
    "audit_by_account": ["account", "at", "id"],
    "audit_by_actor": ["actor", "at", "id"],
    "audit_by_target": ["target", "at", "id"],
    # A busy actor may have done nothing to a busy account.
    "audit_by_account_and_actor": ["account", "actor", "at", "id"],
    # For erasures.
    "audit_by_actor_account": ["actor_account"],
}


def upgrade() -> None:
    op.create_table(
        "audit_entries",
        sa.Column("id", sa.Uuid, primary_key=True),
        sa.Column("at", sa.DateTime(timezone=True), nullable=False),
        sa.Column("actor", sa.Text, nullable=False),
        sa.Column("actor_account", sa.Text),
        sa.Column("action", sa.Text, nullable=False),
        sa.Column("account", sa.Text, nullable=False),
        sa.Column("target", sa.Text),
        sa.Column("request_id", sa.Text),
    )
    for name, columns in INDEXES.items():
        op.create_index(name, "audit_entries", columns)


def downgrade() -> None:
    op.drop_table("audit_entries")
