"""What a worker's report needs to say how many workers are wanted."""

from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0050"
down_revision = "0049"

COLUMNS: dict[str, sa.types.TypeEngine[Any]] = {
    "load": sa.Float(),
    "renders_per_second": sa.Float(),
    "calls": sa.BigInteger(),
    "calls_since": sa.DateTime(timezone=True),
}


def upgrade() -> None:
    for name, kind in COLUMNS.items():
        op.add_column("worker_reports", sa.Column(name, kind))


def downgrade() -> None:
    for name in COLUMNS:
        op.drop_column("worker_reports", name)
