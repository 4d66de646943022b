"""Events: what became final or was deleted.

Triggers on `images` write them in the statement that changes the image.

So programs of the revision before write events too. They don't notice the new table.
"""

import sqlalchemy as sa
from alembic import op

revision = "0011"
down_revision = "0010"


def upgrade() -> None:
    is_postgres = op.get_bind().dialect.name == "postgresql"
    op.create_table(
        "events",
        # PostgreSQL: the transaction that wrote the event, because readers need to know whether an earlier one may
        # still commit.
        sa.Column(
            "position",
            sa.BigInteger().with_variant(sa.Integer(), "sqlite"),
            nullable=False,
            server_default=sa.text("(pg_current_xact_id()::text::bigint)") if is_postgres else None,
        ),
        sa.Column("id", sa.Uuid(), nullable=False),
        sa.Column("type", sa.Text(), nullable=False),
        sa.Column("image_id", sa.Uuid(), nullable=False),
        sa.Column("row_id", sa.Uuid(), nullable=False),
        sa.Column("owner", sa.Text(), nullable=False),
        sa.Column("created_at", sa.DateTime(timezone=True), nullable=False),
        sa.PrimaryKeyConstraint(*(["position", "id"] if is_postgres else ["position"]), name="events_pkey"),
        sqlite_autoincrement=True,
    )
    op.create_index("events_id", "events", ["id"], unique=True)
    op.create_index("events_owner", "events", ["owner", "position", "id"])
    for statement in _POSTGRES if is_postgres else [_SQLITE]:
        op.execute(sa.text(statement.replace(":", r"\:")))


def downgrade() -> None:
    if op.get_bind().dialect.name == "postgresql":
        op.execute("DROP TRIGGER images_event ON images")
        op.execute("DROP FUNCTION write_event()")
    else:
        op.execute("DROP TRIGGER images_event")
    op.drop_table("events")


# An image becomes final with the last of the renditions that the upload asked for.
# The event's id is a UUIDv7 (RFC 9562): the time in milliseconds, the version, and random digits with the variant.
_POSTGRES = [
    """
CREATE FUNCTION write_event() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    image uuid := coalesce(NEW.upload_id, NEW.id);
    event text := 'image.' || NEW.status;
    all_final boolean;
    any_failed boolean;
BEGIN
    IF NEW.deleted THEN
        -- What became final while this transaction waited for it would come after the deletion. \
Nobody has read that yet.
        DELETE FROM events WHERE position > pg_current_xact_id()::text::bigint AND image_id = image;
        IF NEW.upload_id IS NOT NULL THEN
            RETURN NULL;
        END IF;
        event := 'image.deleted';
    ELSIF NEW.asked_by = 'name' THEN
        event := 'rendition.' || NEW.status;
    ELSIF NEW.has_more OR NEW.upload_id IS NOT NULL THEN
        -- If several end at the same moment, the last one has to see the others.
        PERFORM pg_advisory_xact_lock(7240115, hashtext(image::text));
        SELECT bool_and(status IN ('completed', 'failed')), bool_or(status = 'failed') INTO all_final, any_failed
        FROM images WHERE (id = image OR upload_id = image) AND asked_by = 'upload';
        IF NOT all_final THEN
            RETURN NULL;
        END IF;
        event := CASE WHEN any_failed THEN 'image.failed' ELSE 'image.completed' END;
    END IF;
    INSERT INTO events (id, type, image_id, row_id, owner, created_at) VALUES (
        (lpad(to_hex((extract(epoch FROM NEW.updated_at) * 1000)::bigint), 12, '0')
            || '7' || right(replace(gen_random_uuid()::text, '-', ''), 19))::uuid,
        event, image, NEW.id, NEW.owner, NEW.updated_at);
    RETURN NULL;
END $$
""",
    """
CREATE TRIGGER images_event AFTER UPDATE OF status, deleted ON images FOR EACH ROW WHEN (
    NEW.deleted AND NOT OLD.deleted
    OR NEW.status IN ('completed', 'failed') AND OLD.status <> NEW.status AND NEW.asked_by <> 'link' AND NOT NEW.deleted
) EXECUTE FUNCTION write_event()
""",
]

_SQLITE = """
CREATE TRIGGER images_event AFTER UPDATE OF status, deleted ON images WHEN
    NEW.deleted AND NOT OLD.deleted AND NEW.upload_id IS NULL
    OR NEW.status IN ('completed', 'failed') AND OLD.status <> NEW.status AND NEW.asked_by <> 'link' AND NOT NEW.deleted
BEGIN
    INSERT INTO events (id, type, image_id, row_id, owner, created_at)
    SELECT
        -- In the form in which SQLAlchemy stores a UUID.
        lower(printf('%012x', CAST((julianday(NEW.updated_at) - 2440587.5) * 86400000 AS INTEGER))
            || '7' || substr(hex(randomblob(2)), 2) || substr('89ab', 1 + abs(random() % 4), 1) \
|| substr(hex(randomblob(8)), 2)),
        CASE
            WHEN NEW.deleted THEN 'image.deleted'
            WHEN NEW.asked_by = 'name' THEN 'rendition.' || NEW.status
            WHEN any_failed THEN 'image.failed'
            ELSE 'image.completed'
        END,
        coalesce(NEW.upload_id, NEW.id), NEW.id, NEW.owner, NEW.updated_at
    FROM (
        SELECT min(status IN ('completed', 'failed')) AS all_final, max(status = 'failed') AS any_failed
        FROM images
        WHERE (id = coalesce(NEW.upload_id, NEW.id) OR upload_id = coalesce(NEW.upload_id, NEW.id)) \
AND asked_by = 'upload'
    )
    WHERE NEW.deleted OR NEW.asked_by = 'name' OR all_final;
END
"""
