"""The event `image.invalidated`: its digests of image keys, and indexes by which readers find or skip it.

Programs of earlier revisions leave out events and deliveries of types that they don't know. No row is rewritten.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0032"
down_revision = "0031"

_TABLES = ("events", "deliveries")
_INDEXES = {
    "events_invalidations": (["position", "id"], "="),
    "events_owner_invalidations": (["owner", "position", "id"], "="),
    "events_outcomes": (["position", "id"], "<>"),
    "events_owner_outcomes": (["owner", "position", "id"], "<>"),
}
_DELIVERIES = """
INSERT INTO deliveries (webhook_id, event_id, type, image_id, row_id, owner, created_at, due_at{column})
SELECT id, NEW.id, NEW.type, NEW.image_id, NEW.row_id, NEW.owner, NEW.created_at, {values}
FROM webhooks WHERE enabled AND owner IN (NEW.owner, '*') AND types LIKE '%"' || NEW.type || '"%'
"""


def upgrade() -> None:
    if not online.has_column("events", "key_digests"):
        for table in _TABLES:
            op.add_column(table, sa.Column("key_digests", sa.Text()))
        # A gateway may show the old picture for five seconds. A CDN that is purged sooner could fetch it again, and
        # keep it.
        later = (
            "NEW.created_at + interval '5 seconds'"
            if online.is_postgres()
            else "strftime('%Y-%m-%d %H:%M:%f000', NEW.created_at, '+5 seconds')"
        )
        due_at = f"CASE WHEN NEW.type = 'image.invalidated' THEN {later} ELSE NEW.created_at END"
        _write_deliveries_by(_DELIVERIES.format(column=", key_digests", values=f"{due_at}, NEW.key_digests"))
    for name, (columns, operator) in _INDEXES.items():
        where = sa.text(f"type {operator} 'image.invalidated'")
        online.create_index(name, "events", columns, postgresql_where=where, sqlite_where=where)


def downgrade() -> None:
    for name in _INDEXES:
        op.drop_index(name, "events")
    _write_deliveries_by(_DELIVERIES.format(column="", values="NEW.created_at"))
    for table in _TABLES:
        op.execute(sa.table(table).delete().where(sa.text("type = 'image.invalidated'")))
        op.drop_column(table, "key_digests")


def _write_deliveries_by(statement: str) -> None:
    if online.is_postgres():
        body = f"BEGIN {statement}; RETURN NULL; END"
        op.execute(f"CREATE OR REPLACE FUNCTION write_deliveries() RETURNS trigger LANGUAGE plpgsql AS $$ {body} $$")
    else:
        op.execute("DROP TRIGGER events_deliveries")
        op.execute(
            f"CREATE TRIGGER events_deliveries AFTER INSERT ON events BEGIN {statement}; END".replace(":", r"\:")
        )
