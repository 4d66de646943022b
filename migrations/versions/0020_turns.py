"""Gives each waiting job a turn, by which workers claim.

See common/adapters/sql/jobs/scheduler.py.

Jobs that earlier releases add get the turn 0, and so go first. Their workers still use `images_waiting` and
`images_urgent`.
"""

from collections import Counter
from functools import partial
from uuid import UUID

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0020"
down_revision = "0019"

WAITING = (
    "turn IS NOT NULL AND NOT deleted AND deaths < 2 "
    "AND (status = 'uploaded' OR (status = 'queued' AND queued_at IS NOT NULL))"
)
ACCOUNT = "(CASE WHEN asked_by = 'link' THEN 'links of ' ELSE 'images of ' END || owner)"
URGENCY = "(CASE priority WHEN 'high' THEN 2 WHEN 'normal' THEN 1 ELSE 0 END)"
INDEXES = {
    "images_turn": "turn, id",
    "images_account_turn": f"{ACCOUNT}, turn, id",
    "images_account_urgency": f"{ACCOUNT}, {URGENCY} DESC, id",
}
COST = 100
_IMAGES = sa.table("images", sa.column("id", sa.Uuid()), *map(sa.column, ("owner", "due_at", "queued_at", "turn")))
_C = _IMAGES.c


def upgrade() -> None:
    if not online.has_column("images", "turn"):
        op.add_column("images", sa.Column("turn", sa.BigInteger(), server_default="0"))
        op.add_column("images", sa.Column("cost", sa.BigInteger(), nullable=False, server_default=str(COST)))
        # Each claim steps over the index entries of the jobs that have left since the last vacuum.
        _alter("SET (autovacuum_vacuum_scale_factor = 0.02)")
    online.in_batches("images", partial(_number_backlog, Counter()))
    waiting = sa.text(WAITING)
    for name, columns in INDEXES.items():
        online.create_index(name, "images", [sa.text(columns)], postgresql_where=waiting, sqlite_where=waiting)


def _number_backlog(jobs_by_owner: Counter[str], first: UUID, last: UUID) -> None:
    """Gives the waiting jobs of a batch their turns, so that the owners of the backlog alternate."""
    # Until this revision, a rendition that shares another one's message has `queued_at = due_at`.
    jobs = sa.select(_C.id, _C.owner, _C.queued_at == _C.due_at).order_by(_C.id)
    backlog = jobs.where(_C.id.between(first, last), sa.text("due_at IS NOT NULL AND status IN ('uploaded', 'queued')"))
    turns = []
    # A job that somebody has locked keeps the turn 0.
    for job_id, owner, shares_message in op.get_bind().execute(backlog.with_for_update(skip_locked=True)).all():
        jobs_by_owner[owner] += 1
        turns.append({"of_job": job_id, "turn": None if shares_message else COST * jobs_by_owner[owner]})
    if turns:
        op.get_bind().execute(sa.update(_IMAGES).where(_C.id == sa.bindparam("of_job")), turns)


def downgrade() -> None:
    _alter("RESET (autovacuum_vacuum_scale_factor)")
    for name in INDEXES:
        op.drop_index(name, "images")
    op.drop_column("images", "cost")
    op.drop_column("images", "turn")


def _alter(change: str) -> None:
    if online.is_postgres():
        op.execute(f"ALTER TABLE images {change}")
