"""Adds what lists need to read only one page of a backlog: three indexes of jobs, and the table `partly_ended`.

An image is partly ended while some of its upload's renditions have ended and others haven't. Its status is then
`processing`, but no single row shows that. So triggers keep a row for it, also while the last release is serving.
A row too many does no harm, because a list checks each image's status.
"""

import sqlalchemy as sa
from alembic import op

from migrations import online

revision = "0070"
down_revision = "0069"

_IS_QUEUED = "asked_by = 'upload' AND outcome IS NULL AND state NOT IN ('new', 'running')"
_INDEXES = {
    "jobs_owner": (["owner", "id"], "account IS NOT NULL"),
    "jobs_queued": (["image_id"], _IS_QUEUED),
    "jobs_owner_queued": (["owner", "image_id"], _IS_QUEUED),
}

_IS_PARTLY_ENDED = """(
    SELECT count(outcome) BETWEEN 1 AND count(*) - 1
    FROM renditions WHERE image_id = OLD.image_id AND asked_by = 'upload'
)"""
_REMOVING = f"DELETE FROM partly_ended WHERE image_id = OLD.image_id AND NOT {_IS_PARTLY_ENDED}"  # noqa: S608
_LACKS_ROW = f"{_IS_PARTLY_ENDED} AND NOT EXISTS (SELECT 1 FROM partly_ended WHERE image_id = OLD.image_id)"  # noqa: S608
_ADDING = "INSERT INTO partly_ended (image_id, id, owner)"
_HAS_CHANGED = """'upload' IN (OLD.asked_by, NEW.asked_by)
    AND ((OLD.outcome IS NULL) <> (NEW.outcome IS NULL) OR OLD.asked_by <> NEW.asked_by)"""
_HAS_OTHERS = "EXISTS (SELECT 1 FROM renditions WHERE image_id = OLD.image_id AND id <> OLD.id AND asked_by = 'upload')"

# This never waits, so it can't deadlock. Whoever ends a rendition has the image's lock from `renditions_event`, which
# runs first. A retry that doesn't get the lock can't see what is ending meanwhile, so it adds a row in any case.
# Whoever deletes a rendition has locked all of the image's.
_POSTGRES_FUNCTION = f"""
CREATE FUNCTION track_partly_ended() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    IF TG_OP = 'DELETE' THEN
        {_REMOVING};
    ELSIF NOT {_HAS_OTHERS} THEN
        RETURN NULL;
    ELSIF NOT pg_try_advisory_xact_lock(7240115, hashtext(OLD.image_id::text)) OR {_LACKS_ROW} THEN
        {_ADDING} VALUES (OLD.image_id, gen_random_uuid(), OLD.owner);
    ELSE
        {_REMOVING};
    END IF;
    RETURN NULL;
END $$"""
_ON_CHANGE = "CREATE TRIGGER renditions_partly_ended AFTER UPDATE OF outcome, asked_by ON renditions FOR EACH ROW"
_ON_DELETION = "CREATE TRIGGER renditions_partly_ended_deleted AFTER DELETE ON renditions FOR EACH ROW"
_POSTGRES_TRIGGERS = (
    _POSTGRES_FUNCTION,
    f"{_ON_CHANGE} WHEN ({_HAS_CHANGED}) EXECUTE FUNCTION track_partly_ended()",
    f"{_ON_DELETION} WHEN (OLD.asked_by = 'upload') EXECUTE FUNCTION track_partly_ended()",
)
_SQLITE_ID = "lower(hex(randomblob(16)))"
_SQLITE_TRIGGERS = (
    f"""{_ON_CHANGE} WHEN {_HAS_CHANGED} AND {_HAS_OTHERS} BEGIN
        {_REMOVING};
        {_ADDING} SELECT OLD.image_id, {_SQLITE_ID}, OLD.owner WHERE {_LACKS_ROW};
    END""",
    f"{_ON_DELETION} WHEN OLD.asked_by = 'upload' BEGIN {_REMOVING}; END",
)
_FILLING = """
    INSERT INTO partly_ended (image_id, id, owner)
    SELECT image_id, {new_id}, owner FROM renditions AS job
    WHERE state IS NOT NULL AND outcome IS NULL AND asked_by = 'upload'
        AND (SELECT count(outcome) FROM renditions WHERE image_id = job.image_id AND asked_by = 'upload') > 0
        AND NOT EXISTS (SELECT 1 FROM partly_ended WHERE image_id = job.image_id)
"""


def upgrade() -> None:
    if not online.has_table("partly_ended"):
        _create_table()
    for name, (columns, condition) in _INDEXES.items():
        where = sa.text(condition)
        online.create_index(name, "renditions", columns, postgresql_where=where, sqlite_where=where)
    # This comes after a commit, because creating a trigger blocks all writes.
    _fill_table()


def downgrade() -> None:
    for name in _INDEXES:
        op.drop_index(name, "renditions")
    if online.is_postgres():
        op.execute("DROP FUNCTION track_partly_ended CASCADE")
    else:
        op.execute("DROP TRIGGER renditions_partly_ended")
        op.execute("DROP TRIGGER renditions_partly_ended_deleted")
    op.drop_table("partly_ended")


def _create_table() -> None:
    # With `id` in the key, an insert never waits for another transaction's row of the same image.
    op.create_table(
        "partly_ended",
        sa.Column("image_id", sa.Uuid(), primary_key=True),
        sa.Column("id", sa.Uuid(), primary_key=True),
        sa.Column("owner", sa.Text(), nullable=False),
    )
    op.create_index("partly_ended_owner", "partly_ended", ["owner", "image_id"])
    for statement in _POSTGRES_TRIGGERS if online.is_postgres() else _SQLITE_TRIGGERS:
        op.execute(statement)


def _fill_table() -> None:
    if not online.is_postgres():
        op.execute(_FILLING.format(new_id=_SQLITE_ID))
        return
    op.execute("SET LOCAL statement_timeout = 0")
    # The lock keeps a job from ending before its trigger can see the row that it has to remove.
    op.execute(_FILLING.format(new_id="gen_random_uuid()") + "FOR SHARE OF job")
