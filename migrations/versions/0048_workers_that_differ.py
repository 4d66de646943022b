"""A worker's fault, abilities, jobs and process id, and who has passed a render call on.

Earlier programs leave these null.
"""

import sqlalchemy as sa
from alembic import op

revision = "0048"
down_revision = "0047"

COLUMNS = (
    ("worker_reports", "fault"),
    ("worker_reports", "abilities"),
    ("worker_reports", "claims"),
    ("render_calls", "tried_by"),
)


def upgrade() -> None:
    for table, name in COLUMNS:
        op.add_column(table, sa.Column(name, sa.Text))
    op.add_column("worker_reports", sa.Column("pid", sa.Integer))


def downgrade() -> None:
    op.drop_column("worker_reports", "pid")
    for table, name in COLUMNS:
        op.drop_column(table, name)
