"""An index that finds each owner's due images, however many of other owners are due before them.

Programs of the revision before don't notice it.
"""

import sqlalchemy as sa
from alembic import op

revision = "0013"
down_revision = "0012"


def upgrade() -> None:
    unfinished = sa.text("due_at IS NOT NULL")
    op.create_index(
        "images_owner_due", "images", ["owner", "due_at", "id"], postgresql_where=unfinished, sqlite_where=unfinished
    )


def downgrade() -> None:
    op.drop_index("images_owner_due", "images")
