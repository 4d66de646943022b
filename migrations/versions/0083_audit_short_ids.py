"""Adds an index by which the audit trail is searched for the end of an id. No row is rewritten."""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0083"
down_revision = "0082"


def upgrade() -> None:
    online.create_index("audit_by_short_id", "audit_entries", [sa.text("substr(target, 29)"), "at", "id"])


def downgrade() -> None:
    op.drop_index("audit_by_short_id", "audit_entries")
