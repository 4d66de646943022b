"""Drops four indexes that every waiting job had to update, and by which only workers before revision 0026 claimed."""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0031"
down_revision = "0030"

ACCOUNT = "(CASE WHEN asked_by = 'link' THEN 'links of ' ELSE 'images of ' END || owner)"
URGENCY = "(CASE priority WHEN 'high' THEN 2 WHEN 'normal' THEN 1 ELSE 0 END)"
HAS_TURN = (
    "turn IS NOT NULL AND NOT deleted AND deaths < 2 "
    "AND (status = 'uploaded' OR (status = 'queued' AND queued_at IS NOT NULL))"
)
HAS_MESSAGE = "status = 'queued' AND queued_at <> due_at AND NOT deleted"
INDEXES = {
    "images_waiting": ("priority, owner, id", HAS_MESSAGE),
    "images_urgent": ("owner, id", f"{HAS_MESSAGE} AND priority = 'high' AND asked_by <> 'link'"),
    "images_account_turn": (f"{ACCOUNT}, turn, id", HAS_TURN),
    "images_account_urgency": (f"{ACCOUNT}, {URGENCY} DESC, id", HAS_TURN),
}


def upgrade() -> None:
    with online.outside_transaction():
        for name in INDEXES:
            op.drop_index(name, "images", postgresql_concurrently=True, if_exists=True)


def downgrade() -> None:
    for name, (columns, condition) in INDEXES.items():
        where = sa.text(condition)
        online.create_index(name, "images", [sa.text(columns)], postgresql_where=where, sqlite_where=where)
