"""The copies for which the service has issued a link.

Programs of earlier revisions don't notice the table.
"""

import sqlalchemy as sa
from alembic import op

revision = "0025"
down_revision = "0024"


def upgrade() -> None:
    op.create_table("linked_copies", sa.Column("image_id", sa.Uuid(), primary_key=True))


def downgrade() -> None:
    op.drop_table("linked_copies")
