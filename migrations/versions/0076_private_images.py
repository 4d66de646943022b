"""Adds the label `private`, and an index of the images that lack it. No row is rewritten.

A private image has a window that never opens: see common/domain/images/stored_privacy.py. The constraint keeps a
release that knows only windows from opening it.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0076"
down_revision = "0075"

_CONSTRAINT = "images_private_never_opens"


def upgrade() -> None:
    never = "'9999-01-01 00:00:00+00'" if online.is_postgres() else "'9999-01-01 00:00:00.000000'"
    if not online.has_column("images", "private"):
        op.add_column("images", sa.Column("start_if_public", sa.DateTime(timezone=True)))
        check = f"CHECK (private IS NOT TRUE OR (public_from IS NOT NULL AND public_from = {never}))"
        if online.is_postgres():
            op.add_column("images", sa.Column("private", sa.Boolean))
            op.execute(f"ALTER TABLE images ADD CONSTRAINT {_CONSTRAINT} {check} NOT VALID")
        else:
            op.execute(f"ALTER TABLE images ADD COLUMN private BOOLEAN CONSTRAINT {_CONSTRAINT} {check}")
    if online.is_postgres():
        with online.outside_transaction():  # This reads the table, and blocks no write.
            op.execute(f"ALTER TABLE images VALIDATE CONSTRAINT {_CONSTRAINT}")

    where = sa.text("private IS NOT TRUE AND trashed_at IS NULL AND NOT deleted")
    online.create_index("images_not_private", "images", ["id", "owner"], postgresql_where=where, sqlite_where=where)


def downgrade() -> None:
    op.drop_index("images_not_private", "images")
    op.drop_column("images", "private")
    op.drop_column("images", "start_if_public")
