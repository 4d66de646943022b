"""Lets one statement take an account's quota lock and then read its usage.

SQLite has one writer, and needs no lock.

A statement doesn't see what was committed while it waited. In READ COMMITTED, each query of a volatile function does.
"""

from alembic import op

from migrations import online

revision = "0047"
down_revision = "0046"

# The lock is that of common/adapters/sql/images/adding/owner_limits.py.
LOCK_USAGE = """
CREATE FUNCTION lock_usage(account text, OUT images bigint, OUT jobs bigint, OUT size_bytes bigint)
LANGUAGE plpgsql VOLATILE SET enable_seqscan = off SET jit = off AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(7240114, hashtext(account));
    SELECT coalesce(sum(part.images), 0), coalesce(sum(part.jobs), 0), coalesce(sum(part.size_bytes), 0)
    INTO images, jobs, size_bytes FROM (
        SELECT t.images, t.jobs, t.size_bytes FROM totals t WHERE owner = account AND tag = ''
        UNION ALL
        SELECT c.images, c.jobs, c.size_bytes FROM total_changes c WHERE owner = account AND tag = ''
    ) AS part;
END $$
"""


def upgrade() -> None:
    if online.is_postgres():
        op.execute(LOCK_USAGE)
        # An operator may have revoked this default. The function has only its caller's rights.
        op.execute("GRANT EXECUTE ON FUNCTION lock_usage TO PUBLIC")


def downgrade() -> None:
    if online.is_postgres():
        op.execute("DROP FUNCTION lock_usage")
