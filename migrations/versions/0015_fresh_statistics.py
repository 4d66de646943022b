"""PostgreSQL renews its statistics after a thousandth of a table has changed, and not after a tenth.

Until it knows of a backlog, it takes that for a few rows, and sorts all of it to find the next one. So one caller's
backlog could slow down every claim for hours.
"""

from alembic import op

revision = "0015"
down_revision = "0014"

TABLES = ("images", "events", "deliveries")


def upgrade() -> None:
    _alter("SET (autovacuum_analyze_scale_factor = 0.001, autovacuum_analyze_threshold = 1000)")


def downgrade() -> None:
    _alter("RESET (autovacuum_analyze_scale_factor, autovacuum_analyze_threshold)")


def _alter(change: str) -> None:
    if op.get_context().dialect.name == "postgresql":
        for table in TABLES:
            op.execute(f"ALTER TABLE {table} {change}")
