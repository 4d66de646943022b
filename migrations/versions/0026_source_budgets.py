"""Records which source pays for a row and how much it is used.

Unsigned work becomes an account of its own in the scheduler.

Workers of earlier revisions keep their own two indexes. They take an unsigned job for a link of lower priority.
No row is rewritten.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0026"
down_revision = "0025"

WAITING = (
    "turn IS NOT NULL AND NOT deleted AND deaths < 2 "
    "AND (status = 'uploaded' OR (status = 'queued' AND queued_at IS NOT NULL))"
)
ACCOUNT = (
    "(CASE WHEN asked_by <> 'link' THEN 'images of ' WHEN by_source AND priority <> 'high' THEN 'unsigned of ' "
    "ELSE 'links of ' END || owner)"
)
URGENCY = "(CASE priority WHEN 'high' THEN 2 WHEN 'normal' THEN 1 ELSE 0 END)"
CHARGED = "charged_to IS NOT NULL AND by_source AND NOT deleted"
BYTES = "(CASE WHEN upload_id IS NULL THEN size_bytes ELSE coalesce(result_size_bytes, 0) END)"
INDEXES = {
    "images_share_turn": (f"{ACCOUNT}, turn, id", WAITING, []),
    "images_share_urgency": (f"{ACCOUNT}, {URGENCY} DESC, id", WAITING, []),
    # PostgreSQL reads an expression from an index alone only if its columns are there too.
    "images_charged": (
        f"charged_to, use_score, {BYTES} DESC",
        CHARGED,
        ["upload_id", "size_bytes", "result_size_bytes"],
    ),
}


def upgrade() -> None:
    if not online.has_column("images", "charged_to"):
        op.add_column("images", sa.Column("charged_to", sa.Text()))
        op.add_column("images", sa.Column("use_score", sa.Integer()))
    for name, (columns, condition, included) in INDEXES.items():
        where = sa.text(condition)
        online.create_index(
            name, "images", [sa.text(columns)], postgresql_include=included, postgresql_where=where, sqlite_where=where
        )


def downgrade() -> None:
    for name in INDEXES:
        op.drop_index(name, "images")
    op.drop_column("images", "use_score")
    op.drop_column("images", "charged_to")
