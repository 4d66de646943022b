"""Counts what a remake has reserved in its owner's usage, for as long as it has a status.

So the reservation also ends when an earlier release, which doesn't know the column, ends the remake. No row is
rewritten.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0045"
down_revision = "0044"

RESERVES = "({0}.remake_reserved_bytes > 0 AND {0}.remake_status IS NOT NULL AND NOT {0}.deleted)"
# PostgreSQL parses a trigger's condition for each statement, so it is short.
MAY_RESERVE = "{0}.remake_reserved_bytes IS NOT NULL"
SHARE = "SELECT {0}.owner, '', 0, 0, {1} * {0}.remake_reserved_bytes WHERE " + RESERVES
TRIGGERS = {
    "images_reserved_added": ("INSERT", {"NEW": 1}),
    "images_reserved_changed": (
        "UPDATE OF owner, deleted, remake_status, remake_reserved_bytes",
        {"NEW": 1, "OLD": -1},
    ),
    "images_reserved_removed": ("DELETE", {"OLD": -1}),
}
OR_ADD = "ON CONFLICT (owner, tag) DO UPDATE SET size_bytes = totals.size_bytes + excluded.size_bytes"


def upgrade() -> None:
    op.add_column("images", sa.Column("remake_reserved_bytes", sa.BigInteger))
    for name, (event, signs) in TRIGGERS.items():
        rows = "(owner, tag, images, jobs, size_bytes) " + " UNION ALL ".join(
            SHARE.format(*each) for each in signs.items()
        )
        trigger = (
            f"CREATE TRIGGER {name} AFTER {event} ON images FOR EACH ROW "
            f"WHEN ({' OR '.join(map(MAY_RESERVE.format, signs))})"
        )
        if online.is_postgres():
            action = f"BEGIN INSERT INTO total_changes {rows}; RETURN NULL; END"
            op.execute(f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ {action} $$")
            op.execute(f"{trigger} EXECUTE FUNCTION {name}()")
        else:
            op.execute(f"{trigger} BEGIN INSERT INTO totals {rows} {OR_ADD}; END")


def downgrade() -> None:
    if online.is_postgres():  # nobody may reserve between the next two steps
        op.execute("LOCK TABLE images")
    op.execute("UPDATE images SET remake_reserved_bytes = NULL WHERE remake_status IS NOT NULL")
    for name in TRIGGERS:
        op.execute(f"DROP FUNCTION {name} CASCADE" if online.is_postgres() else f"DROP TRIGGER {name}")
    op.drop_column("images", "remake_reserved_bytes")
