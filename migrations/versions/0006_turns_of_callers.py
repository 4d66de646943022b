"""An index of the images that wait for a worker, by queue and owner, so that workers can go round the owners."""

import sqlalchemy as sa
from alembic import op

revision = "0006"
down_revision = "0005"


def upgrade() -> None:
    is_queued = sa.column("status") == sa.literal_column("'queued'")
    awaited = is_queued & (sa.column("sent_attempts") == sa.column("attempts")) & ~sa.column("deleted", sa.Boolean())
    op.create_index(
        "images_awaited", "images", ["sent_to", "owner", "id"], postgresql_where=awaited, sqlite_where=awaited
    )


def downgrade() -> None:
    op.drop_index("images_awaited", "images")
