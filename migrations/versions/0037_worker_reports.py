"""Each worker's last report of each minute.

Earlier programs ignore them.
"""

import sqlalchemy as sa
from alembic import op

revision = "0037"
down_revision = "0036"


def upgrade() -> None:
    op.create_table(
        "worker_reports",
        sa.Column("id", sa.Uuid, primary_key=True),
        sa.Column("minute", sa.BigInteger, primary_key=True),
        *(sa.Column(name, sa.Text, nullable=False) for name in ("host", "version")),
        *(sa.Column(name, sa.DateTime(timezone=True), nullable=False) for name in ("started_at", "seen_at")),
        *(sa.Column(name, sa.Boolean, nullable=False) for name in ("is_sandboxed", "has_stopped")),
        *(sa.Column(name, sa.Float, nullable=False) for name in ("busy", "jobs_per_second")),
        *(
            sa.Column(name, sa.BigInteger, nullable=False)
            for name in ("number", "processes", "completed", "failed", "variants", "waiting")
        ),
    )


def downgrade() -> None:
    op.drop_table("worker_reports")
