"""Adds holds, which keep images from every deletion.

The triggers enforce them for programs that don't know holds. They fail the whole transaction, because such a program
removes the image's files as soon as that has ended without an error. On PostgreSQL, it takes the error for an outage.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0078"
down_revision = "0077"

_INDEXES = {
    "images_held": (["id"], "hold"),
    "images_owner_held": (["owner", "id"], "hold"),
    "images_to_purge": (["trashed_at"], "trashed_at IS NOT NULL AND NOT deleted AND NOT hold"),
}
_DELETES_HELD = "NEW.deleted AND (OLD.hold OR NEW.hold)"
_HAS_HELD = "EXISTS (SELECT 1 FROM images WHERE owner = NEW.account AND hold)"
_KEEPS_IMAGE = "'the image is on hold, so it cannot be deleted'"
_KEEPS_ACCOUNT = "'the account has an image on hold, so it cannot be erased'"

_POSTGRES = (
    f"""
CREATE FUNCTION keep_held_image() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION {_KEEPS_IMAGE};
END $$""",
    f"""CREATE TRIGGER images_hold BEFORE UPDATE OF deleted, hold ON images
FOR EACH ROW WHEN ({_DELETES_HELD}) EXECUTE FUNCTION keep_held_image()""",
    f"""
CREATE FUNCTION keep_held_account() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    -- Whoever sets a hold has this lock, and then looks for an erasure.
    PERFORM pg_advisory_xact_lock(7240177);
    IF {_HAS_HELD} THEN
        RAISE EXCEPTION {_KEEPS_ACCOUNT};
    END IF;
    RETURN NEW;
END $$""",
    "CREATE TRIGGER erasures_hold BEFORE INSERT ON erasures FOR EACH ROW EXECUTE FUNCTION keep_held_account()",
)
_SQLITE = (
    f"""CREATE TRIGGER images_hold BEFORE UPDATE OF deleted, hold ON images WHEN {_DELETES_HELD} BEGIN
    SELECT RAISE(ABORT, {_KEEPS_IMAGE});
END""",
    f"""CREATE TRIGGER erasures_hold BEFORE INSERT ON erasures WHEN {_HAS_HELD} BEGIN
    SELECT RAISE(ABORT, {_KEEPS_ACCOUNT});
END""",
)


def upgrade() -> None:
    if not online.has_table("holds"):
        op.create_table(
            "holds",
            sa.Column("image_id", sa.Uuid, primary_key=True),
            sa.Column("covered_id", sa.Uuid, primary_key=True),
        )
        op.create_index("holds_covered", "holds", ["covered_id"])
        op.add_column("images", sa.Column("hold", sa.Boolean, nullable=False, server_default=sa.false()))
        for statement in _POSTGRES if online.is_postgres() else _SQLITE:
            op.execute(statement)
    for name, (columns, condition) in _INDEXES.items():
        where = sa.text(condition)
        online.create_index(name, "images", columns, postgresql_where=where, sqlite_where=where)


def downgrade() -> None:
    if online.is_postgres():
        op.execute("DROP FUNCTION keep_held_image, keep_held_account CASCADE")
    else:
        op.execute("DROP TRIGGER images_hold")
        op.execute("DROP TRIGGER erasures_hold")
    for name in _INDEXES:
        op.drop_index(name, "images")
    op.drop_column("images", "hold")
    op.drop_table("holds")
