"""People's names, and the hashes that find a picture's audit entries.

Earlier programs neither write nor erase names.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0053"
down_revision = "0052"

HASHES = ("filename_hash", "key_hash", "old_key_hash")


def upgrade() -> None:
    if not online.has_table("names"):
        op.create_table(
            "names",
            sa.Column("subject", sa.Text, primary_key=True),
            sa.Column("name", sa.Text, nullable=False),
            # In the order of bytes, the names with one beginning are one range.
            sa.Column("folded", sa.Text(collation="C" if online.is_postgres() else None), nullable=False),
            sa.Column("due_at", sa.DateTime(timezone=True), nullable=False),
        )
        op.create_index("names_by_beginning", "names", ["folded", "subject"])
        op.create_index("names_by_due_time", "names", ["due_at"])
        for column in HASHES:
            op.add_column("audit_entries", sa.Column(column, sa.Text))
    for column in HASHES:
        is_set = sa.text(f"{column} IS NOT NULL")
        online.create_index(
            f"audit_by_{column}", "audit_entries", [column, "at", "id"], postgresql_where=is_set, sqlite_where=is_set
        )


def downgrade() -> None:
    for column in HASHES:
        op.drop_index(f"audit_by_{column}", "audit_entries")
        op.drop_column("audit_entries", column)
    op.drop_table("names")
