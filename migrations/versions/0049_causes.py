"""Why a job pauses, when it failed, and whether a remake failed for an unreadable file.

Earlier programs change a row without these columns. So each group has a time or a fence that shows whether it still
counts.
"""

from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0049"
down_revision = "0048"

COLUMNS: dict[str, sa.types.TypeEngine[Any]] = {
    "cause_code": sa.Text(),
    "tried_by": sa.Text(),
    "cause_at": sa.DateTime(timezone=True),
    "failed_at": sa.DateTime(timezone=True),
    "failed_fence": sa.BigInteger(),
    "remake_was_unreadable": sa.Boolean(),
    "remake_failed_fence": sa.BigInteger(),
}


def upgrade() -> None:
    for name, kind in COLUMNS.items():
        op.add_column("images", sa.Column(name, kind))


def downgrade() -> None:
    for name in COLUMNS:
        op.drop_column("images", name)
