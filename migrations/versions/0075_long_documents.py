"""Keeps the end of a document's page from reading the rows of all its other pages.

Two triggers count an upload's renditions whenever one of them ends. While another is still queued, the result is known:
the image gets no event yet, and stays partly ended. The index `jobs_queued` shows that at once. The triggers are
otherwise those of revisions 0061 and 0070, and write the same rows.
"""

from alembic import op

from migrations import online

revision = "0075"
down_revision = "0074"

# As in the index `jobs_queued`.
_ANOTHER_IS_QUEUED = """EXISTS (
    SELECT 1 FROM renditions
    WHERE image_id = NEW.image_id AND asked_by = 'upload' AND outcome IS NULL AND state NOT IN ('new', 'running')
)"""
_IS_TRACKED = "EXISTS (SELECT 1 FROM partly_ended WHERE image_id = OLD.image_id)"
_HAS_OTHERS = "EXISTS (SELECT 1 FROM renditions WHERE image_id = OLD.image_id AND id <> OLD.id AND asked_by = 'upload')"
_HAS_ENDED = "OLD.outcome IS NULL AND NEW.outcome IS NOT NULL"
_STAYS_PARTLY_ENDED = f"({_HAS_ENDED} AND NEW.asked_by = 'upload' AND {_IS_TRACKED} AND {_ANOTHER_IS_QUEUED})"
_IS_PARTLY_ENDED = """(
    SELECT count(outcome) BETWEEN 1 AND count(*) - 1
    FROM renditions WHERE image_id = OLD.image_id AND asked_by = 'upload'
)"""
_REMOVING = f"DELETE FROM partly_ended WHERE image_id = OLD.image_id AND NOT {_IS_PARTLY_ENDED}"  # noqa: S608
_LACKS_ROW = f"{_IS_PARTLY_ENDED} AND NOT {_IS_TRACKED}"
_ADDING = "INSERT INTO partly_ended (image_id, id, owner)"

_POSTGRES = (
    f"""
CREATE OR REPLACE FUNCTION rendition_ended() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    event text := CASE NEW.asked_by WHEN 'name' THEN 'rendition.' ELSE 'image.' END || NEW.outcome;
BEGIN
    IF NEW.asked_by = 'upload' AND {_HAS_OTHERS} THEN
        -- If several end at the same moment, the last one has to see the others.
        PERFORM pg_advisory_xact_lock(7240115, hashtext(NEW.image_id::text));
        IF {_ANOTHER_IS_QUEUED} THEN
            RETURN NULL;
        END IF;
        SELECT CASE WHEN bool_or(outcome IS NULL) THEN NULL
            WHEN bool_or(outcome = 'failed') THEN 'image.failed' ELSE 'image.completed' END
        INTO event FROM renditions WHERE image_id = NEW.image_id AND asked_by = 'upload';
    END IF;
    IF event IS NOT NULL THEN
        PERFORM add_event(event, NEW.image_id, NEW.id, NEW.owner, NEW.updated_at);
    END IF;
    RETURN NULL;
END $$""",  # noqa: S608
    f"""
CREATE OR REPLACE FUNCTION track_partly_ended() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    IF TG_OP = 'DELETE' THEN
        {_REMOVING};
    ELSIF NOT {_HAS_OTHERS} THEN
        RETURN NULL;
    ELSIF {_STAYS_PARTLY_ENDED} THEN
        RETURN NULL;
    ELSIF NOT pg_try_advisory_xact_lock(7240115, hashtext(OLD.image_id::text)) OR {_LACKS_ROW} THEN
        {_ADDING} VALUES (OLD.image_id, gen_random_uuid(), OLD.owner);
    ELSE
        {_REMOVING};
    END IF;
    RETURN NULL;
END $$""",  # noqa: S608
)

_SQLITE = (
    "DROP TRIGGER IF EXISTS renditions_event",
    f"""CREATE TRIGGER renditions_event AFTER UPDATE OF outcome ON renditions
WHEN {_HAS_ENDED} AND NEW.asked_by <> 'link' AND (NEW.asked_by = 'name' OR NOT {_ANOTHER_IS_QUEUED}) BEGIN
    INSERT INTO events (id, type, image_id, row_id, owner, created_at)
    SELECT
        lower(printf('%012x', CAST((julianday(NEW.updated_at) - 2440587.5) * 86400000 AS integer))
            || '7' || substr(hex(randomblob(2)), 2)
            || substr('89ab', 1 + abs(random() % 4), 1) || substr(hex(randomblob(8)), 2)),
        CASE WHEN NEW.asked_by = 'name' THEN 'rendition.' || NEW.outcome
            WHEN any_failed THEN 'image.failed' ELSE 'image.completed' END,
        NEW.image_id, NEW.id, NEW.owner, NEW.updated_at
    FROM (
        SELECT min(outcome IS NOT NULL) AS all_ended, max(outcome = 'failed') AS any_failed
        FROM renditions WHERE NEW.asked_by = 'upload' AND image_id = NEW.image_id AND asked_by = 'upload'
    )
    WHERE NEW.asked_by = 'name' OR all_ended;
END""",  # noqa: S608
    "DROP TRIGGER IF EXISTS renditions_partly_ended",
    f"""CREATE TRIGGER renditions_partly_ended AFTER UPDATE OF outcome, asked_by ON renditions FOR EACH ROW
WHEN 'upload' IN (OLD.asked_by, NEW.asked_by)
    AND ((OLD.outcome IS NULL) <> (NEW.outcome IS NULL) OR OLD.asked_by <> NEW.asked_by)
    AND {_HAS_OTHERS} AND NOT {_STAYS_PARTLY_ENDED} BEGIN
    {_REMOVING};
    {_ADDING} SELECT OLD.image_id, lower(hex(randomblob(16))), OLD.owner WHERE {_LACKS_ROW};
END""",
)


def upgrade() -> None:
    for statement in _POSTGRES if online.is_postgres() else _SQLITE:
        op.execute(statement)


def downgrade() -> None:
    """The triggers stay, because they do for an earlier release what its own did."""
