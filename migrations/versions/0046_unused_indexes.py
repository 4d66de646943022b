"""Drops five indexes that no query needs from 1.19.0 on.

Each write of an image had to check or update them.

Revision 0041 replaced the three of turns, 0040 `images_due`, and 0043 `images_of_sources`.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0046"
down_revision = "0045"

WAITING = (
    "turn IS NOT NULL AND NOT deleted AND deaths < 2 "
    "AND (status = 'uploaded' OR (status = 'queued' AND queued_at IS NOT NULL))"
)
ACCOUNT = (
    "(CASE WHEN asked_by <> 'link' THEN 'images of ' WHEN by_source AND priority <> 'high' THEN 'unsigned of ' "
    "ELSE 'links of ' END || owner)"
)
URGENCY = "(CASE priority WHEN 'high' THEN 2 WHEN 'normal' THEN 1 ELSE 0 END)"
OF_SOURCES = "by_source AND asked_by <> 'name' AND NOT deleted"
INDEXES = {
    "images_turn": ("turn, id", WAITING, []),
    "images_share_turn": (f"{ACCOUNT}, turn, id", WAITING, []),
    "images_share_urgency": (f"{ACCOUNT}, {URGENCY} DESC, id", WAITING, []),
    "images_due": ("due_at, id", "due_at IS NOT NULL", []),
    "images_of_sources": ("owner", OF_SOURCES, ["size_bytes", "result_size_bytes", "upload_id"]),
}


def upgrade() -> None:
    with online.outside_transaction():
        for name in INDEXES:
            op.drop_index(name, "images", postgresql_concurrently=True, if_exists=True)


def downgrade() -> None:
    for name, (columns, condition, included) in INDEXES.items():
        where = sa.text(condition)
        online.create_index(
            name, "images", [sa.text(columns)], postgresql_include=included, postgresql_where=where, sqlite_where=where
        )
