"""Lets a completed row wait for a worker again, and records the results that it no longer names.

Earlier programs see such a row as completed, and never claim it. They keep their own indexes of turns. No row is
rewritten.
"""

from typing import Any

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0041"
down_revision = "0040"

TIME = sa.DateTime(timezone=True)
TEXTS = (
    "remake_status",
    "remake_processing",
    "remake_name",
    "remake_priority",
    "remake_failure_code",
    "remake_failure_detail",
)
COLUMNS: dict[str, sa.types.TypeEngine[Any]] = {
    **dict.fromkeys(TEXTS, sa.Text()),
    "remake_is_for_link": sa.Boolean(),
    "remade_at": TIME,
    "repair_asked_at": TIME,
}

WAITING = (
    "turn IS NOT NULL AND NOT deleted AND deaths < 2 "
    "AND (status = 'uploaded' OR ((status = 'queued' OR remake_status = 'queued') AND queued_at IS NOT NULL))"
)
ACCOUNT = (
    "(CASE WHEN NOT coalesce(remake_is_for_link, asked_by = 'link') THEN 'images of ' "
    "WHEN by_source AND coalesce(remake_priority, priority) <> 'high' THEN 'unsigned of ' "
    "ELSE 'links of ' END || owner)"
)
URGENCY = "(CASE coalesce(remake_priority, priority) WHEN 'high' THEN 2 WHEN 'normal' THEN 1 ELSE 0 END)"
DISPATCH_AT = (
    "(CASE WHEN {} = 'queued' AND queued_at < due_at AND deaths < 2 AND NOT deleted THEN NULL ELSE due_at END)"
)
BEFORE = DISPATCH_AT.format("status")
AFTER = DISPATCH_AT.format("coalesce(remake_status, status)")
ADDED = {
    "images_job_turn": ("turn, id", WAITING),
    "images_job_share_turn": (f"{ACCOUNT}, turn, id", WAITING),
    "images_job_share_urgency": (f"{ACCOUNT}, {URGENCY} DESC, id", WAITING),
    "images_dispatch_at": (f"deleted, {AFTER}, id", f"{AFTER} IS NOT NULL"),
    "images_owner_dispatch_at": (f"owner, {AFTER}, id", f"{AFTER} IS NOT NULL"),
    "images_remakes": ("remake_status, id", "remake_status IS NOT NULL"),
}
REPLACED = {
    "images_dispatch": (f"deleted, {BEFORE}, id", f"{BEFORE} IS NOT NULL"),
    "images_owner_dispatch": (f"owner, {BEFORE}, id", f"{BEFORE} IS NOT NULL"),
}


def upgrade() -> None:
    if not online.has_table("retired_results"):
        for name, kind in COLUMNS.items():
            op.add_column("images", sa.Column(name, kind))
        op.create_table(
            "retired_results",
            sa.Column("key", sa.Text, primary_key=True),
            sa.Column("image_id", sa.Uuid, nullable=False),
            sa.Column("retired_at", TIME, nullable=False),
        )
        op.create_index("retired_results_image", "retired_results", ["image_id"])
        op.create_index("retired_results_age", "retired_results", ["retired_at"])
    _exchange(REPLACED, ADDED)


def downgrade() -> None:
    _exchange(ADDED, REPLACED)
    op.execute("UPDATE images SET due_at = NULL, queued_at = NULL WHERE remake_status IS NOT NULL AND NOT deleted")
    op.drop_table("retired_results")
    for name in COLUMNS:
        op.drop_column("images", name)


def _exchange(old: dict[str, tuple[str, str]], new: dict[str, tuple[str, str]]) -> None:
    for name, (columns, condition) in new.items():
        where = sa.text(condition)
        online.create_index(name, "images", [sa.text(columns)], postgresql_where=where, sqlite_where=where)
    with online.outside_transaction():
        for name in old:
            op.drop_index(name, "images", postgresql_concurrently=True, if_exists=True)
