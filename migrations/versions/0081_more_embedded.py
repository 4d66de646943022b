"""Adds a file's headline, place, camera and position, and how it was read. No row is rewritten, and no index is added.

Earlier releases leave all of these null, which is how `read-embedded` finds the files that they have read.
"""

from typing import Any

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0081"
down_revision = "0080"

_COLUMNS: tuple[tuple[str, sa.types.TypeEngine[Any]], ...] = (
    ("embedded_words", sa.Text()),
    ("camera", sa.Text()),
    ("latitude", sa.Double()),
    ("longitude", sa.Double()),
    ("read_thoroughness", sa.Integer()),
)


def upgrade() -> None:
    for name, kind in _COLUMNS:
        if not online.has_column("images", name):
            op.add_column("images", sa.Column(name, kind))


def downgrade() -> None:
    for name, _ in _COLUMNS:
        op.drop_column("images", name)
