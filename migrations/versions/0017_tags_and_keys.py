"""Tags, metadata and keys, as columns of an image's first row.

`image_tags` finds images by tag, and only triggers write it.

Programs of the revision before don't notice any of this. When they delete an image, its tags go and its key is free.
"""

import sqlalchemy as sa
from alembic import op

revision = "0017"
down_revision = "0016"

_COLUMNS = ("tags", "metadata_json", "key")
_ADD = "INSERT INTO image_tags (owner, tag, image_id) SELECT NEW.owner, value, NEW.id FROM {new} WHERE NOT NEW.deleted;"
_REMOVE = "DELETE FROM image_tags WHERE owner = OLD.owner AND image_id = OLD.id AND tag {among_old};"
# Name: event, condition, statements.
_TRIGGERS = {
    "images_tags_added": ("INSERT", "NEW.tags IS NOT NULL", _ADD),
    "images_tags_changed": (
        "UPDATE OF tags, deleted",
        "OLD.tags IS NOT NULL OR NEW.tags IS NOT NULL",
        f"{_REMOVE} {_ADD}",
    ),
    "images_tags_removed": ("DELETE", "OLD.tags IS NOT NULL AND NOT OLD.deleted", _REMOVE),
}


def upgrade() -> None:
    is_postgres = op.get_bind().dialect.name == "postgresql"
    for name in _COLUMNS:
        op.add_column("images", sa.Column(name, sa.Text()))
    taken = sa.column("key").is_not(None) & ~sa.column("deleted", sa.Boolean())
    # The key comes first, because an admin looks for it without an owner.
    op.create_index("images_key", "images", ["key", "owner"], unique=True, postgresql_where=taken, sqlite_where=taken)
    op.create_table(
        "image_tags",
        sa.Column("owner", sa.Text(), nullable=False),
        # Sorted by code point, whatever the database's locale is.
        sa.Column("tag", sa.Text(collation="C" if is_postgres else None), nullable=False),
        sa.Column("image_id", sa.Uuid(), nullable=False),
        sa.PrimaryKeyConstraint("owner", "tag", "image_id", name="image_tags_pkey"),
        sqlite_with_rowid=False,
    )
    op.create_index("image_tags_of_all", "image_tags", ["tag", "image_id"])
    for name, (event, condition, statements) in _TRIGGERS.items():
        trigger = f"CREATE TRIGGER {name} AFTER {event} ON images FOR EACH ROW WHEN ({condition})"
        if is_postgres:
            body = statements.format(
                new="json_array_elements_text(CAST(NEW.tags AS json))",
                among_old="= ANY (ARRAY(SELECT json_array_elements_text(CAST(OLD.tags AS json))))",
            )
            op.execute(
                f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body} RETURN NULL; END $$"
            )
            op.execute(f"{trigger} EXECUTE FUNCTION {name}()")
        else:
            body = statements.format(new="json_each(NEW.tags)", among_old="IN (SELECT value FROM json_each(OLD.tags))")
            op.execute(f"{trigger} BEGIN {body} END")


def downgrade() -> None:
    is_postgres = op.get_bind().dialect.name == "postgresql"
    for name in _TRIGGERS:
        op.execute(f"DROP FUNCTION {name}() CASCADE" if is_postgres else f"DROP TRIGGER {name}")
    op.drop_table("image_tags")
    op.drop_index("images_key", "images")
    for name in _COLUMNS:
        op.drop_column("images", name)
