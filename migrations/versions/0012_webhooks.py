"""Webhooks, and each event's way to them.

A trigger on `events` writes the deliveries, so no event can miss a webhook.

Programs of the revision before don't notice the new tables.
"""

import sqlalchemy as sa
from alembic import op

revision = "0012"
down_revision = "0011"


def upgrade() -> None:
    op.create_table(
        "webhooks",
        sa.Column("id", sa.Uuid(), nullable=False),
        sa.Column("owner", sa.Text(), nullable=False),
        sa.Column("url", sa.Text(), nullable=False),
        sa.Column("types", sa.Text(), nullable=False),
        sa.Column("secret", sa.Text(), nullable=False),
        sa.Column("created_at", sa.DateTime(timezone=True), nullable=False),
        sa.Column("enabled", sa.Boolean(), nullable=False),
        sa.Column("disabled_reason", sa.Text()),
        sa.Column("failing_since", sa.DateTime(timezone=True)),
        sa.PrimaryKeyConstraint("id", name="webhooks_pkey"),
    )
    op.create_index("webhooks_owner", "webhooks", ["owner", "id"])
    # Without foreign keys: an event or a webhook that is removed at this moment must not make an image's change fail.
    op.create_table(
        "deliveries",
        sa.Column("webhook_id", sa.Uuid(), nullable=False),
        sa.Column("event_id", sa.Uuid(), nullable=False),
        sa.Column("type", sa.Text(), nullable=False),
        sa.Column("image_id", sa.Uuid(), nullable=False),
        sa.Column("row_id", sa.Uuid(), nullable=False),
        sa.Column("owner", sa.Text(), nullable=False),
        sa.Column("created_at", sa.DateTime(timezone=True), nullable=False),
        sa.Column("status", sa.Text(), nullable=False, server_default="pending"),
        sa.Column("attempts", sa.Integer(), nullable=False, server_default=sa.text("0")),
        sa.Column("last_attempt_at", sa.DateTime(timezone=True)),
        sa.Column("last_status", sa.Integer()),
        sa.Column("last_error", sa.Text()),
        sa.Column("due_at", sa.DateTime(timezone=True)),
        sa.PrimaryKeyConstraint("webhook_id", "event_id", name="deliveries_pkey"),
    )
    is_pending = sa.column("due_at").is_not(None)
    for name, columns in {
        "deliveries_due": ["webhook_id", "due_at"],
        "deliveries_undelivered": ["webhook_id", "created_at"],
    }.items():
        op.create_index(name, "deliveries", columns, postgresql_where=is_pending, sqlite_where=is_pending)
    op.create_index("deliveries_age", "deliveries", ["created_at"])
    if op.get_bind().dialect.name == "postgresql":
        op.execute(
            "CREATE FUNCTION write_deliveries() RETURNS trigger LANGUAGE plpgsql "
            f"AS $$ BEGIN {_DELIVERIES}; RETURN NULL; END $$"
        )
        op.execute(
            "CREATE TRIGGER events_deliveries AFTER INSERT ON events FOR EACH ROW EXECUTE FUNCTION write_deliveries()"
        )
    else:
        op.execute(f"CREATE TRIGGER events_deliveries AFTER INSERT ON events BEGIN {_DELIVERIES}; END")


def downgrade() -> None:
    if op.get_bind().dialect.name == "postgresql":
        op.execute("DROP TRIGGER events_deliveries ON events")
        op.execute("DROP FUNCTION write_deliveries()")
    else:
        op.execute("DROP TRIGGER events_deliveries")
    op.drop_table("deliveries")
    op.drop_table("webhooks")


# `types` is a JSON array.
_DELIVERIES = """
INSERT INTO deliveries (webhook_id, event_id, type, image_id, row_id, owner, created_at, due_at)
SELECT id, NEW.id, NEW.type, NEW.image_id, NEW.row_id, NEW.owner, NEW.created_at, NEW.created_at
FROM webhooks WHERE enabled AND owner IN (NEW.owner, '*') AND types LIKE '%"' || NEW.type || '"%'
"""
