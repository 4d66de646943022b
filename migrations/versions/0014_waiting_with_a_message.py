"""The index of waiting images leaves out renditions without a message of their own.

Each search for an owner had to read past them.

Workers of the revision before can't use the new index. They go on working, but claim more slowly in a backlog.
"""

import sqlalchemy as sa
from alembic import op

revision = "0014"
down_revision = "0013"


def upgrade() -> None:
    _replace_index(sa.column("queued_at") != sa.column("due_at"))


def downgrade() -> None:
    _replace_index(sa.column("queued_at").is_not(None))


def _replace_index(has_message: sa.ColumnElement[bool]) -> None:
    waiting = (sa.column("status") == sa.literal_column("'queued'")) & has_message & ~sa.column("deleted", sa.Boolean())
    op.drop_index("images_waiting", "images")
    op.create_index(
        "images_waiting", "images", ["priority", "owner", "id"], postgresql_where=waiting, sqlite_where=waiting
    )
