"""Lets an image lose its original and keep its results. No row is rewritten.

The triggers that count an account's usage leave such an original out, whichever release writes. Another trigger refuses
to retire a result of such an image, because an earlier release doesn't know that it can't be made again.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0077"
down_revision = "0076"

_COLUMNS = (
    ("images", "original_deleted_at", sa.DateTime(timezone=True)),
    ("images", "original_restored_at", sa.DateTime(timezone=True)),
    ("deletions", "original_of", sa.Uuid()),
)
_COUNTED_BEFORE = "deleted, is_original_only, by_source, size_bytes"
# `transfer` inserts the results that were retired before.
_IS_ONLY_COPY = "EXISTS (SELECT 1 FROM images WHERE id = NEW.image_id AND original_deleted_at < NEW.retired_at)"
_REFUSAL = "'the original of this image was deleted, so its results must stay'"


def upgrade() -> None:
    for table, name, kind in _COLUMNS:
        if not online.has_column(table, name):
            op.add_column(table, sa.Column(name, kind))
    _count_usage(f"{_COUNTED_BEFORE}, original_deleted_at", "{row}.by_source OR {row}.original_deleted_at IS NOT NULL")
    _keep_results()
    where = sa.text("original_of IS NOT NULL")
    online.create_index("deletions_original", "deletions", ["original_of"], postgresql_where=where, sqlite_where=where)


def downgrade() -> None:
    op.drop_index("deletions_original", "deletions")
    op.execute("DROP FUNCTION keep_result CASCADE" if online.is_postgres() else "DROP TRIGGER retired_results_refused")
    op.execute("UPDATE images SET original_deleted_at = NULL WHERE original_deleted_at IS NOT NULL")  # recounts them
    _count_usage(_COUNTED_BEFORE, "{row}.by_source")
    for table, name, _ in _COLUMNS:
        op.drop_column(table, name)


def _count_usage(columns: str, is_outside_quota: str) -> None:
    """Replaces the triggers that count the rows of `images`. `columns` are those on which a row's share depends."""
    adding = _counting("NEW", 1, is_outside_quota)
    subtracting = _counting("OLD", -1, is_outside_quota)
    if online.is_postgres():
        op.execute(f"""
CREATE OR REPLACE FUNCTION count_image() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP <> 'INSERT' AND NOT OLD.deleted THEN
        {subtracting};
    END IF;
    IF TG_OP <> 'DELETE' AND NOT NEW.deleted THEN
        {adding};
    END IF;
    RETURN NULL;
END $$""")
        op.execute("DROP TRIGGER images_counted ON images")
        op.execute(
            f"CREATE TRIGGER images_counted AFTER INSERT OR DELETE OR UPDATE OF {columns} ON images "
            "FOR EACH ROW EXECUTE FUNCTION count_image()"
        )
        return
    for name, event, body in (
        ("images_counted", "INSERT", adding),
        ("images_recounted", f"UPDATE OF {columns}", f"{adding}; {subtracting}"),
        ("images_uncounted", "DELETE", subtracting),
    ):
        op.execute(f"DROP TRIGGER {name}")
        op.execute(f"CREATE TRIGGER {name} AFTER {event} ON images BEGIN {body}; END")


def _counting(row: str, sign: int, is_outside_quota: str) -> str:
    jobs = f"{sign} * CAST({row}.is_original_only AND NOT {row}.by_source AS integer)"
    size_bytes = f"CASE WHEN {is_outside_quota.format(row=row)} THEN 0 ELSE {sign} * {row}.size_bytes END"
    share = f"{row}.owner, '', {sign}, {jobs},\n            {size_bytes}"
    if online.is_postgres():
        return f"INSERT INTO total_changes (owner, tag, images, jobs, size_bytes) VALUES (\n            {share})"  # noqa: S608
    return f"""
    INSERT INTO totals (owner, tag, images, jobs, size_bytes) SELECT {share} WHERE NOT {row}.deleted
    ON CONFLICT (owner, tag) DO UPDATE
    SET images = images + excluded.images, jobs = jobs + excluded.jobs, size_bytes = size_bytes + excluded.size_bytes"""  # noqa: S608


def _keep_results() -> None:
    trigger = "CREATE TRIGGER retired_results_refused BEFORE INSERT ON retired_results FOR EACH ROW"
    if not online.is_postgres():
        op.execute("DROP TRIGGER IF EXISTS retired_results_refused")
        op.execute(f"{trigger} WHEN {_IS_ONLY_COPY} BEGIN SELECT RAISE(ABORT, {_REFUSAL}); END")
        return
    op.execute(f"""
CREATE OR REPLACE FUNCTION keep_result() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    IF {_IS_ONLY_COPY} THEN
        RAISE check_violation USING MESSAGE = {_REFUSAL};
    END IF;
    RETURN NEW;
END $$""")
    op.execute("DROP TRIGGER IF EXISTS retired_results_refused ON retired_results")
    op.execute(f"{trigger} EXECUTE FUNCTION keep_result()")
