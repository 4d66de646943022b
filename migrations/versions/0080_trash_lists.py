"""Keeps a page of the trash and the list of tags from reading the whole trash. No row is rewritten.

Two indexes have the trash in a list's order. And triggers count, beside each tag's total, how many of its images are in
the trash and how many are earlier versions. `images` still includes both, because earlier releases subtract them.
An image that is neither is in no new index, and runs no new trigger.
"""
# ruff: noqa: S608 - all SQL is put together from constants

import sqlalchemy as sa
from alembic import context, op

from migrations import online

revision = "0080"
down_revision = "0079"

_IN_TRASH = "trashed_at IS NOT NULL AND NOT deleted"
_IS_EARLIER = "former_key IS NOT NULL AND NOT deleted AND key IS NULL AND trashed_key IS NULL AND trashed_at IS NULL"
_INDEXES = {"images_in_trash": ["id"], "images_owner_in_trash": ["owner", "id"]}
# In the order in which a writer locks them.
_TABLES = ("total_changes", "totals")
_OLD_NUMBERS = ("images", "jobs", "size_bytes")
_NEW_NUMBERS = ("trashed", "earlier")
_SIGNS = {"NEW": 1, "OLD": -1}
_TRIGGERS = {
    "images_unlisted_added": ("INSERT", ["NEW"]),
    "images_unlisted_changed": ("UPDATE OF tags, deleted, trashed_at, trashed_key, former_key, key", ["NEW", "OLD"]),
    "images_unlisted_removed": ("DELETE", ["OLD"]),
}


def upgrade() -> None:
    if not online.has_column("totals", "trashed"):
        _create_triggers()
        for table in _TABLES:
            for name in _NEW_NUMBERS:
                op.add_column(table, sa.Column(name, sa.BigInteger, nullable=False, server_default="0"))
        _fold_and_remove((*_OLD_NUMBERS, *_NEW_NUMBERS))
    where = sa.text(_IN_TRASH)
    for name, columns in _INDEXES.items():
        online.create_index(name, "images", columns, postgresql_where=where, sqlite_where=where)
    with online.outside_transaction():
        online.in_transaction(_count_existing)


def downgrade() -> None:
    for name in _INDEXES:
        op.drop_index(name, "images")
    for name in _TRIGGERS:
        op.execute(f"DROP FUNCTION {name} CASCADE" if online.is_postgres() else f"DROP TRIGGER {name}")
    _fold_and_remove(_OLD_NUMBERS)
    for table in _TABLES:
        for name in _NEW_NUMBERS:
            op.drop_column(table, name)


def _create_triggers() -> None:
    for name, (event, rows) in _TRIGGERS.items():
        shares = [f"{_share(row, _SIGNS[row])} WHERE {_is_unlisted(row)}" for row in rows]
        action = f"BEGIN {_adding(' UNION ALL '.join(shares))};"
        may_count = " OR ".join(f"{row}.trashed_at IS NOT NULL OR {row}.former_key IS NOT NULL" for row in rows)
        trigger = f"CREATE TRIGGER {name} AFTER {event} ON images FOR EACH ROW WHEN ({may_count})"
        if online.is_postgres():
            op.execute(f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ {action} RETURN NULL; END $$")
            op.execute(f"{trigger} EXECUTE FUNCTION {name}()")
        else:
            op.execute(f"{trigger} {action} END")


def _is_unlisted(row: str) -> str:
    is_earlier = f"{row}.former_key IS NOT NULL AND {row}.key IS NULL AND {row}.trashed_key IS NULL"
    return f"NOT {row}.deleted AND ({row}.trashed_at IS NOT NULL OR {is_earlier})"


def _share(row: str, sign: int, table: str = "") -> str:
    """Selects what an image that `_is_unlisted` adds for each of its tags."""
    tags = f"json_array_elements_text(CAST({row}.tags AS json))" if online.is_postgres() else f"json_each({row}.tags)"
    return f"""
    SELECT {row}.owner AS owner, value AS tag, {sign} * CAST({row}.trashed_at IS NOT NULL AS integer) AS trashed,
        {sign} * CAST({row}.trashed_at IS NULL AS integer) AS earlier
    FROM {table}{tags}"""


def _adding(shares: str) -> str:
    """Returns the statement that adds the shares to the totals, unless they cancel each other."""
    columns = "owner, tag, images, jobs, size_bytes, trashed, earlier"
    sums = f"""
    SELECT owner, tag, 0, 0, 0, sum(trashed), sum(earlier) FROM ({shares}
    ) AS shares WHERE true GROUP BY owner, tag HAVING sum(trashed) <> 0 OR sum(earlier) <> 0"""
    if online.is_postgres():
        return f"INSERT INTO total_changes ({columns}){sums}"
    return f"INSERT INTO totals ({columns}){sums} {_or_add(_NEW_NUMBERS)}"


def _count_existing() -> None:
    """Adds what the triggers haven't counted.

    One statement has one snapshot, so it can be repeated. It locks no row, and reads only the images that it counts.
    """
    parts = [
        _share("images", 1, f"(SELECT owner, tags, trashed_at FROM images WHERE {kind}) AS images, ")
        for kind in (_IN_TRASH, _IS_EARLIER)
    ]
    parts += [f"SELECT owner, tag, -trashed, -earlier FROM {table}" for table in _TABLES]
    op.execute(_adding(" UNION ALL ".join(parts)))


def _or_add(numbers: tuple[str, ...]) -> str:
    sums = ", ".join(f"{name} = totals.{name} + excluded.{name}" for name in numbers)
    return f"ON CONFLICT (owner, tag) DO UPDATE SET {sums}"


def _fold_and_remove(numbers: tuple[str, ...]) -> None:
    """Lets revision 0043's code fold these columns, and remove a total only when all of them are zero."""
    totals = context.script.get_revision("0043").module
    is_zero = " AND ".join(f"{{0}}.{name} = 0" for name in numbers)
    if not online.is_postgres():
        op.execute("DROP TRIGGER totals_emptied")
        op.execute(
            f"CREATE TRIGGER totals_emptied AFTER UPDATE ON totals WHEN {is_zero.format('NEW')} "
            f"BEGIN {totals.REMOVE.format('NEW')}; END"
        )
        return
    replacements = {
        "CREATE FUNCTION": "CREATE OR REPLACE FUNCTION",
        totals.COLUMNS: f"owner, tag, {', '.join(numbers)}",
        totals.SUMS: f"owner, tag, {', '.join(f'sum({name})' for name in numbers)}",
        totals.OR_ADD: _or_add(numbers),
        totals.IS_ZERO.format("total"): is_zero.format("total"),
    }
    fold = totals.FOLD
    for old, new in replacements.items():
        fold = fold.replace(old, new)
    op.execute(fold)
