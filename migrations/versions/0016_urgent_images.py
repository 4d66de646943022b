"""An index of the waiting images with high priority that no link asked for.

With it, they are found behind any number of links.
"""

import sqlalchemy as sa
from alembic import op

revision = "0016"
down_revision = "0015"


def upgrade() -> None:
    urgent = sa.text(
        "status = 'queued' AND queued_at <> due_at AND NOT deleted AND priority = 'high' AND asked_by <> 'link'"
    )
    op.create_index("images_urgent", "images", ["owner", "id"], postgresql_where=urgent, sqlite_where=urgent)


def downgrade() -> None:
    op.drop_index("images_urgent", "images")
