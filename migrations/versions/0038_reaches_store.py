"""Whether a worker reaches the object store.

Earlier programs leave it null.
"""

import sqlalchemy as sa
from alembic import op

revision = "0038"
down_revision = "0037"


def upgrade() -> None:
    op.add_column("worker_reports", sa.Column("reaches_store", sa.Boolean))


def downgrade() -> None:
    op.drop_column("worker_reports", "reaches_store")
