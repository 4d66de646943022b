"""Lists by the beginning of a key, by folder and by hash.

Only triggers write `image_folders`.

An image with a key has a row for the top level and for each of its first eight folders. Each row is there twice: for
its owner, and with an empty owner for lists of everybody's images. So a key causes 18 rows at most, and an image
without a key none.

Programs of the revision before don't notice any of this, and the triggers follow their changes too.
"""

from uuid import UUID

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0022"
down_revision = "0021"

# `images` selects an owner, an id and a key. `slash` is where the first slash in `rest` is.
_ROWS = """
WITH RECURSIVE keyed (owner, image_id, rest) AS ({images}),
levels (owner, depth, folder, image_id, rest) AS (
    SELECT owner, 0, CAST('' AS text), image_id, rest FROM keyed
    UNION ALL
    SELECT owner, depth + 1, folder || substr(rest, 1, {slash}), image_id, substr(rest, {slash} + 1)
    FROM levels WHERE {slash} > 0 AND depth < 8
)
SELECT CASE WHEN is_own = 1 THEN owner ELSE '' END AS owner, depth, folder, image_id, rest
FROM levels CROSS JOIN (SELECT 0 AS is_own UNION ALL SELECT 1) AS twice
"""
_INSERT = "INSERT INTO image_folders (owner, depth, folder, image_id, rest) SELECT * FROM ({rows}) AS added"
# A list for each column, because both databases may read the whole table for a join.
_DELETE = """
DELETE FROM image_folders WHERE owner IN (OLD.owner, '') AND depth IN (0, 1, 2, 3, 4, 5, 6, 7, 8)
AND folder {among} (SELECT folder FROM ({old}) AS removed){end} AND image_id = OLD.id;
"""
_PRIMARY_KEY = ("owner", "depth", "folder", "image_id")
# Name: event, condition, whether it removes the old key's rows, whether it adds those of the new key.
_TRIGGERS = {
    "images_folders_added": ("INSERT", "NEW.key IS NOT NULL", False, True),
    "images_folders_changed": ("UPDATE OF key, deleted", "OLD.key IS NOT NULL OR NEW.key IS NOT NULL", True, True),
    "images_folders_removed": ("DELETE", "OLD.key IS NOT NULL AND NOT OLD.deleted", True, False),
}


def upgrade() -> None:
    is_postgres = online.is_postgres()
    if not online.has_table("image_folders"):
        _create_table(is_postgres=is_postgres)
        # The triggers come first. They cover every key that changes while the existing ones are copied.
        _create_triggers(is_postgres=is_postgres)
    if is_postgres:
        online.in_batches("images", _copy_keys)
    else:
        op.execute(f"{_INSERT.format(rows=_rows_of('images', is_postgres=False))} ORDER BY {', '.join(_PRIMARY_KEY)}")
    # Without `depth` among the columns, SQLite prefers the primary key. With it, PostgreSQL can't seek to a key.
    columns = ["owner", *([] if is_postgres else ["depth"]), "rest", "image_id"]
    is_top = sa.text("depth = 0")
    online.create_index("image_folders_keys", "image_folders", columns, postgresql_where=is_top, sqlite_where=is_top)
    is_image = sa.column("upload_id").is_(None) & ~sa.column("deleted", sa.Boolean())
    # The hash comes first, because an admin looks for it without an owner.
    online.create_index(
        "images_sha256", "images", ["sha256", "owner", "id"], postgresql_where=is_image, sqlite_where=is_image
    )
    if is_postgres:
        with online.outside_transaction():
            op.execute("ANALYZE image_folders")


def _copy_keys(first: UUID, last: UUID) -> None:
    # Without the lock, a key could change after it was read, and the trigger would miss the rows of the old one.
    rows = _rows_of("images", is_postgres=True, batch="AND images.id BETWEEN :first AND :last FOR SHARE")
    op.get_bind().execute(
        sa.text(f"{_INSERT.format(rows=rows)} ON CONFLICT DO NOTHING"), {"first": first, "last": last}
    )


def _create_table(*, is_postgres: bool) -> None:
    # Sorted by code point, whatever the database's locale is.
    text = sa.Text(collation="C" if is_postgres else None)
    op.create_table(
        "image_folders",
        sa.Column("owner", text, nullable=False),
        sa.Column("depth", sa.Integer(), nullable=False),
        sa.Column("folder", text, nullable=False),
        sa.Column("image_id", sa.Uuid(), nullable=False),
        sa.Column("rest", text, nullable=False),
        *([] if is_postgres else [sa.PrimaryKeyConstraint(*_PRIMARY_KEY, name="image_folders_pkey")]),
        sqlite_with_rowid=False,
    )
    if is_postgres:
        op.execute(f"ALTER TABLE image_folders ADD PRIMARY KEY ({', '.join(_PRIMARY_KEY)}) INCLUDE (rest)")


def _create_triggers(*, is_postgres: bool) -> None:
    old = _rows_of("OLD", is_postgres=is_postgres)
    removing = _DELETE.format(old=old, among="= ANY (ARRAY" if is_postgres else "IN", end=")" if is_postgres else "")
    adding = _INSERT.format(rows=_rows_of("NEW", is_postgres=is_postgres)) + ";"
    for name, (event, condition, removes, adds) in _TRIGGERS.items():
        trigger = f"CREATE TRIGGER {name} AFTER {event} ON images FOR EACH ROW WHEN ({condition})"
        body = (removing if removes else "") + (adding if adds else "")
        if is_postgres:
            # A session keeps the plan that it made while the table was small, which would read all of it.
            kind = "RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off"
            op.execute(f"CREATE FUNCTION {name}() {kind} AS $$ BEGIN {body} RETURN NULL; END $$")
            op.execute(f"{trigger} EXECUTE FUNCTION {name}()")
        else:
            op.execute(f"{trigger} BEGIN {body} END")


def _rows_of(row: str, *, is_postgres: bool, batch: str = "") -> str:
    """Selects the rows of `image_folders` for a trigger's `OLD` or `NEW`, or for `images`.

    `batch` is SQL that narrows those.
    """
    source = "FROM images" if row == "images" else ""
    images = f"SELECT {row}.owner, {row}.id, {row}.key {source} WHERE {row}.key IS NOT NULL AND NOT {row}.deleted"
    return _ROWS.format(
        images=f"{images} {batch}".rstrip(), slash="strpos(rest, '/')" if is_postgres else "instr(rest, '/')"
    )


def downgrade() -> None:
    is_postgres = op.get_bind().dialect.name == "postgresql"
    for name in _TRIGGERS:
        op.execute(f"DROP FUNCTION {name}() CASCADE" if is_postgres else f"DROP TRIGGER {name}")
    op.drop_index("images_sha256", "images")
    op.drop_table("image_folders")
