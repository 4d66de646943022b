"""Revision 0061, on both databases: rows of the one old table in unusual states, and the triggers of the new tables.

All of it is plain SQL, so that it doesn't depend on today's adapter.
"""
# ruff: noqa: S608 - all SQL is put together from constants

from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import urlsplit
from uuid import UUID, uuid4

import pytest
import sqlalchemy as sa
from alembic import command
from structlog.testing import capture_logs

from common.adapters.sql.columns import UtcDateTime
from common.adapters.sql.connections.engine import open_engine
from common.adapters.sql.schema.migrate import config_for
from common.errors import NotMigrated
from tests.support.released.archives import unpack
from tests.support.servers.databases import execute, postgres_database

RECORDS = Path(__file__).parents[2] / "data" / "released"
# The tables of these releases are split already.
SPLIT = {"a963e365", "2093eca7"}
RELEASES = sorted(path for path in RECORDS.iterdir() if path.is_dir() and path.name not in SPLIT)
THEN = datetime(2026, 1, 2, 3, 4, 5, 999_999, tzinfo=UTC)
LATER = THEN + timedelta(minutes=5)
IDS = {"id", "upload_id", "image_id", "row_id", "replaces", "trashed_with"}

FILE = {"owner": "alice", "filename": "cat.jpg", "content_type": "image/jpeg", "size_bytes": 1000, "sha256": "a"}
FILE |= {"width": 4, "height": 3, "priority": "normal", "request_id": "r", "created_at": THEN, "updated_at": THEN}
OLD = FILE | {"processing": "flip", "fence": 0, "attempts": 0, "outages": 0, "version": 3, "turn": 7}
DONE = {"status": "completed", "fence": 1, "attempts": 1, "completed_at": LATER, "result_key": "a/1"}
DONE |= {"result_size_bytes": 50, "result_sha256": "b", "result_color": "#111111"}
QUEUED = {"status": "queued", "queued_at": THEN, "due_at": LATER, "result_size_bytes": 200}
FAILED = {"status": "failed", "failure_code": "time-limit", "failure_detail": "Too slow.", "failed_at": LATER}
ALONE = {"processing": "none", "status": "completed", "completed_at": THEN, "result_key": "a/0", "result_size_bytes": 0}
REMAKE = DONE | {"remake_status": "queued", "remake_processing": "flop", "remake_priority": "high"}
REMAKE |= {"remake_is_for_link": True, "remake_reserved_bytes": 300, "queued_at": THEN, "due_at": LATER}
DELETED = {"deleted": True, "due_at": LATER}
COPY = {"by_source": True, "copy_validator": "etag", "copy_checked_at": THEN}
NO_JOB = dict.fromkeys(("state", "account", "urgency", "turn", "due_at", "queued_at", "image_version"))
LABELS = {"key": "a/b", "tags": '["x"]', "metadata_json": '{"z":"\\u0000","alt":"Grüße"}', "trashed_with": UUID(int=9)}

# Each image's only row, and what it becomes in `images`, `renditions` and `deletions`. None: no row.
SINGLE_ROWS = {
    "completed": (
        DONE | LABELS | {"focus": "0.3x0.750", "is_legacy": True},
        LABELS | {"version": 0, "frames": None},
        NO_JOB | {"outcome": "completed", "version": 3, "result_key": "a/1", "reserved_bytes": 0, "is_legacy": True},
        None,
    ),
    "new": ({"status": "uploaded", "due_at": LATER}, {}, {"state": "new", "turn": 7, "image_version": 0}, None),
    "queued": (
        QUEUED,
        {},
        {"state": "queued", "account": "images of alice", "urgency": 1, "reserved_bytes": 200}
        | {"outcome": None, "result_size_bytes": None, "due_at": LATER, "queued_at": THEN},
        None,
    ),
    "being dispatched": (QUEUED | {"queued_at": LATER}, {}, {"state": "offered", "turn": 7}, None),
    "quarantined": (QUEUED | {"deaths": 2}, {}, {"state": "offered", "turn": None, "crashes": 2}, None),
    "running": (QUEUED | {"status": "processing", "queued_at": None}, {}, {"state": "running", "turn": None}, None),
    "retried": (
        QUEUED | {"queued_at": None, "failure_detail": "Too slow."},
        {},
        {"state": "delayed", "turn": None, "is_retried": True, "failure_detail": None},
        None,
    ),
    "trashed": (QUEUED | {"trashed_at": THEN, "remake_priority": "low"}, {"trashed_at": THEN}, {"urgency": 0}, None),
    "failed": (
        FAILED,
        {},
        NO_JOB | {"outcome": "failed", "failure_code": "time-limit", "failure_detail": "Too slow.", "failed_at": LATER},
        None,
    ),
    "dead letter to send": (FAILED | {"due_at": LATER}, {}, {"outcome": "failed", "state": "failing"}, None),
    "remake": (
        REMAKE,
        {},
        {"outcome": "completed", "state": "queued", "account": "links of alice", "urgency": 2}
        | {"reserved_bytes": 300, "result_size_bytes": 50, "remake_processing": "flop"},
        None,
    ),
    "ended remake": (
        REMAKE | {"remake_status": None},
        {},
        NO_JOB | {"reserved_bytes": 0, "remake_processing": None},
        None,
    ),
    "original only": (
        ALONE | {"result_color": "#222222", "result_thumbhash": "h", "result_sha256": "provisional"},
        {"is_original_only": True, "version": 3, "placeholder_color": "#222222", "placeholder_is_final": False},
        None,
        None,
    ),
    "final placeholder": (
        ALONE | {"result_color": "#222222", "result_thumbhash": "h"},
        {"placeholder_thumbhash": "h", "placeholder_is_final": True},
        None,
        None,
    ),
    "checked replacement": (
        ALONE | {"fence": 1, "completed_at": LATER, "result_color": "#222222", "result_sha256": ""},
        {"is_original_only": True, "version": 0, "placeholder_is_final": True},
        {"is_check": True, "outcome": "completed", "result_key": None, "result_color": None},
        None,
    ),
    "waiting replacement": (QUEUED | {"processing": "none", "wanted_key": "k"}, {}, {"is_check": True}, None),
    "animation": (DONE | {"frames": 9}, {"frames": 9, "pages": None, "duration_ms": None}, {}, None),
    "PDF": (DONE | {"content_type": "application/pdf", "frames": 9}, {"frames": 1, "pages": 9}, {}, None),
    "video": (DONE | {"content_type": "video/webm", "frames": 9}, {"frames": 1, "duration_ms": 9}, {}, None),
    "purged copy": (
        ALONE | COPY | {"copy_checked_at": THEN - timedelta(days=36_525), "charged_to": "shop"},
        {"copy_checked_at": THEN, "copy_purged_at": THEN, "copy_validator": "etag", "charged_to": "shop"},
        None,
        None,
    ),
    "hidden copy": (
        ALONE | COPY | {"copy_validator": "hidden"},
        {"copy_is_hidden": True, "copy_validator": None, "copy_purged_at": None},
        None,
        None,
    ),
    "copy with a rendition": (DONE | COPY, {"by_source": True}, {"by_source": True}, None),
    "copy with a waiting rendition": (QUEUED | COPY, {}, {"by_source": True, "reserved_bytes": 200}, None),
    "copy with a remake": (REMAKE | COPY, {}, {"by_source": True, "reserved_bytes": 300}, None),
    "deleted": (
        DONE | DELETED,
        {"deleted": True, "version": 3},
        None,
        {"is_image": True, "must_list": False, "owner": "alice", "result_key": "a/1", "due_at": LATER},
    ),
    "deleted after two attempts": (DONE | DELETED | {"fence": 2}, {}, None, {"must_list": True}),
    "deleted while running": (QUEUED | DELETED | {"fence": 1}, {}, None, {"must_list": True, "result_key": None}),
    "deleted original": (ALONE | DELETED, {}, None, {"must_list": False, "result_key": None}),
}


def times(*columns):
    return {column: THEN + timedelta(days=1, seconds=sum(column.encode()) * len(column)) for column in columns}


def texts(*columns):
    return {column: f"the {column}" for column in columns}


# Columns that keep their names. No value is its column's default, or that of a neighbour.
KEPT_BY_BOTH = times("created_at", "updated_at") | {"owner": "bob", "priority": "low", "by_source": True}
KEPT_BY_IMAGE = (
    texts("filename", "content_type", "sha256", "request_id", "traceparent", "copy_validator", "charged_to")
    | texts("key", "wanted_key", "former_key", "trashed_key")
    | times("accepted_at", "trashed_at", "copy_checked_at")
    | {"size_bytes": 11, "width": 12, "height": 13, "frames": 14, "use_score": 15}
    | {"names": '{"small":"flip"}', "tags": '["x"]', "metadata_json": '{"a":1}'}
    | {"replaces": UUID(int=8), "trashed_with": UUID(int=9)}
)
KEPT_BY_RENDITION = (
    texts("processing", "result_key", "result_content_type", "result_sha256", "result_color", "result_thumbhash")
    | texts("first_error", "last_error", "cause_code", "tried_by")
    | texts("remake_processing", "remake_name", "remake_failure_code", "remake_failure_detail")
    | times("completed_at", "failed_at", "first_error_at", "last_error_at", "remade_at", "repair_asked_at")
    | times("due_at", "queued_at")
    | {"version": 21, "cost": 22, "fence": 23, "attempts": 24, "outages": 25, "turn": 26}
    | {"result_size_bytes": 27, "result_width": 28, "result_height": 29}
    | {"asked_by": "upload", "is_legacy": True, "remake_was_unreadable": True}
)


def table_of(name, columns):
    def kind(column):
        if column in IDS:
            return sa.Uuid()
        return UtcDateTime() if column.endswith("_at") else None

    return sa.table(name, *(sa.column(column, kind(column)) for column in columns))


class Tables:
    """A connection, with shortcuts for plain statements."""

    def __init__(self, connection):
        self.connection = connection
        self.is_postgres = connection.dialect.name == "postgresql"

    async def sql(self, statement):
        result = await self.connection.exec_driver_sql(statement)
        return [tuple(row) for row in result] if result.returns_rows else None

    async def insert(self, name, values):
        values = {"id": uuid4()} | values
        await self.connection.execute(table_of(name, values).insert().values(values))
        return values["id"]

    async def add_old(self, values):
        return await self.insert("images", OLD | values)

    async def update(self, name, row_id, **values):
        table = table_of(name, ["id", *values])
        await self.connection.execute(table.update().where(table.c.id == row_id).values(values))

    async def read(self, name, row_id, columns):
        table = table_of(name, ["id", *columns])
        row = (await self.connection.execute(table.select().where(table.c.id == row_id))).mappings().first()
        return None if row is None else {column: row[column] for column in columns}

    async def usage(self):
        return await self.sql("""
            SELECT owner, sum(images), sum(jobs), sum(size_bytes) FROM (
                SELECT owner, tag, images, jobs, size_bytes FROM totals
                UNION ALL SELECT owner, tag, images, jobs, size_bytes FROM total_changes
            ) AS parts WHERE tag = '' GROUP BY owner
            HAVING sum(images) <> 0 OR sum(jobs) <> 0 OR sum(size_bytes) <> 0 ORDER BY owner""")

    async def migrate(self, revision="0061", *, repairs=False):
        """Runs the revisions as `migrate` does: on SQLite, in one transaction."""

        def run(plain):
            config = config_for(plain)
            config.attributes["repairs"] = repairs
            command.upgrade(config, revision)

        if not self.is_postgres:
            await self.sql("BEGIN IMMEDIATE")
        try:
            await self.connection.run_sync(run)
        except Exception:
            await self.sql("ROLLBACK")
            raise
        if not self.is_postgres:
            await self.sql("COMMIT")


@asynccontextmanager
async def tables_at(url):
    engine = open_engine(url, 1, 30)
    try:
        async with engine.connect() as connection:
            yield Tables(connection)
    finally:
        await engine.dispose()


@pytest.fixture
async def db(database_at):
    """At revision 0060, on a connection that was opened then, as in an upgrade."""
    async with tables_at(await database_at("0060")) as tables:
        yield tables


async def test_rows_in_every_state_keep_their_meaning(db):
    ids = {name: await db.add_old(old) for name, (old, *_) in SINGLE_ROWS.items()}
    others = [f"SELECT * FROM {name}" for name in ("events", "image_tags", "image_folders", "image_texts")]
    before = [await db.usage(), *[await db.sql(query) for query in others]]

    with capture_logs() as logs:
        await db.migrate()

    for name, (_, *expected) in SINGLE_ROWS.items():
        for table, values in zip(("images", "renditions", "deletions"), expected, strict=True):
            assert await db.read(table, ids[name], values or ()) == values, f"{name}, in {table}"
    assert [await db.usage(), *[await db.sql(query) for query in others]] == before
    focus = "SELECT CAST(focus_x AS text), CAST(focus_y AS text) FROM images WHERE focus_x IS NOT NULL"
    assert await db.sql(focus) == [("0.3", "0.750")]
    assert "filling renditions" in [each.get("step") for each in logs]
    assert [each for each in logs if each["log_level"] == "warning"] == []

    # The new triggers take away exactly what the old ones have counted.
    await db.sql("DELETE FROM renditions")
    await db.sql("DELETE FROM images")
    assert await db.usage() == []
    assert [await db.sql(query) for query in others[1:]] == [[], [], []]


async def test_every_column_gets_its_own_value(db):
    """Columns that this row can't fill, such as those of a failure, must have a value in one of SINGLE_ROWS."""
    changed = {"focus": "0.25x0.5", "status": "completed", "deaths": 1}
    remake = {"remake_status": "uploaded", "remake_priority": "high", "remake_reserved_bytes": 31}
    row_id = await db.add_old(KEPT_BY_BOTH | KEPT_BY_IMAGE | KEPT_BY_RENDITION | changed | remake)
    job = {"state": "new", "account": "images of bob", "urgency": 2, "reserved_bytes": 31, "crashes": 1}
    image = KEPT_BY_BOTH | KEPT_BY_IMAGE
    rendition = KEPT_BY_BOTH | KEPT_BY_RENDITION | job | {"image_id": row_id, "outcome": "completed"}

    await db.migrate()

    assert await db.read("images", row_id, image) == image
    assert await db.read("renditions", row_id, rendition) == rendition
    assert await db.sql("SELECT CAST(focus_x AS text), CAST(focus_y AS text) FROM images") == [("0.25", "0.5")]

    # `image_version` is 0 unless an image has further rows, as in the next test.
    checked = {"images": {"id", "focus_x", "focus_y", *image}, "renditions": {"id", "image_version", *rendition}}
    checked["deletions"] = {"id"}
    for _, *expected in SINGLE_ROWS.values():
        for columns, values in zip(checked.values(), expected, strict=True):
            columns.update(column for column, value in (values or {}).items() if value)
    for table, columns in checked.items():
        all_columns = (await db.connection.execute(sa.text(f"SELECT * FROM {table}"))).keys()
        assert set(all_columns) - columns == set(), table


async def test_further_rows_become_renditions_or_deletions(db):
    image = await db.add_old(DONE | {"has_more": True})
    named = await db.add_old(QUEUED | {"upload_id": image, "processing": "flop", "asked_by": "name"})
    linked = await db.add_old(DONE | {"upload_id": image, "processing": "blur:1", "asked_by": "link"})
    twin = await db.add_old(DONE | {"upload_id": image, "asked_by": "name", "version": 5})
    evicted = await db.add_old(DONE | DELETED | {"upload_id": uuid4()})
    orphan = await db.add_old(DONE | {"upload_id": uuid4()})
    deleted = await db.add_old(DONE | DELETED | {"has_more": True})
    of_deleted = await db.add_old(DONE | DELETED | {"upload_id": deleted, "processing": "flop"})

    await db.migrate()

    assert await db.sql("SELECT version FROM images ORDER BY deleted") == [(5,), (6,)]
    assert await db.read("renditions", named, ["image_id", "image_version"]) == {"image_id": image, "image_version": 5}
    assert await db.read("renditions", linked, ["image_id"]) == {"image_id": image}
    for row_id in (twin, evicted, orphan, of_deleted):
        assert await db.read("deletions", row_id, ["is_image", "result_key"]) == {
            "is_image": False,
            "result_key": "a/1",
        }
    assert await db.usage() == [("alice", 1, 3, 1000 + 50 + 200 + 50)]


async def test_more_rows_than_one_batch_are_all_copied(db):
    new_id = "md5(n::text)::uuid" if db.is_postgres else "printf('%032x', n)"
    await db.add_old(DONE)
    columns = ", ".join(OLD | DONE)
    await db.sql(f"""
        WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 10000)
        INSERT INTO images (id, {columns}) SELECT {new_id}, {columns} FROM images, numbers""")

    await db.migrate()

    assert await db.sql("SELECT count(*) FROM renditions JOIN images USING (id)") == [(10_001,)]


async def test_drifted_totals_are_counted_again(db):
    await db.add_old(DONE)
    await db.sql("INSERT INTO totals VALUES ('nobody', '', 2, 2, 2)")
    for name in ("totals", "total_changes"):
        await db.sql(f"UPDATE {name} SET size_bytes = 9")

    with capture_logs() as logs:
        await db.migrate()

    assert await db.usage() == [("alice", 1, 1, 1050)]
    assert [each["accounts"] for each in logs if each["log_level"] == "warning"] == [2]


@pytest.mark.parametrize(
    ("right", "wrong", "message"),
    [
        ("AND becomes = 'rendition'", "AND false", "numbers of rows"),
        ("THEN 0 ELSE version END", "THEN 1 ELSE version END", "version of image"),
        ("THEN 'running'", "THEN 'delayed'", "status of rendition"),
        ("<> 'completed' THEN coalesce(result_size_bytes, 0)", "<> 'completed' THEN 0", "usage of alice"),
    ],
)
async def test_a_wrong_copy_is_undone_and_the_next_run_succeeds(db, right, wrong, message):
    await db.add_old(QUEUED | {"status": "processing"})
    before = await db.sql("SELECT * FROM images")

    def spoil(_connection, _cursor, statement, parameters, *_):
        return statement.replace(right, wrong), parameters

    sa.event.listen(db.connection.sync_connection, "before_cursor_execute", spoil, retval=True)
    with pytest.raises(NotMigrated, match=message):
        await db.migrate()
    assert await db.sql("SELECT * FROM images") == before
    assert await db.sql("SELECT version_num FROM alembic_version") == [("0060",)]

    wrong = right
    await db.migrate()
    assert await db.sql("SELECT state FROM renditions") == [("running",)]


async def test_new_triggers_write_events_deliveries_and_usage(db):
    await db.migrate()
    hook = {"owner": "alice", "url": "u", "types": '["image.deleted"]', "secret": "s", "enabled": True}
    await db.insert("webhooks", hook | {"created_at": THEN})
    image = await db.insert("images", FILE | LABELS | {"version": 0})
    job = {name: FILE[name] for name in ("owner", "priority", "created_at", "updated_at")}
    job |= {"image_id": image, "reserved_bytes": 200, "cost": 1, "due_at": THEN}
    job |= {"state": "new", "account": "images of alice", "urgency": 1}
    first, second, named, linked = [
        await db.insert("renditions", job | {"processing": str(number), "asked_by": asked_by})
        for number, asked_by in enumerate(("upload", "upload", "name", "link"))
    ]
    assert await db.usage() == [("alice", 1, 4, 1800)]
    assert await db.sql("SELECT forms LIKE '%GRUSSE%' FROM image_texts") == [(True,)]

    ended = NO_JOB | {"reserved_bytes": 0}
    await db.update("renditions", first, **ended, outcome="failed", failure_code="time-limit")
    for row_id in (named, linked, second):
        await db.update("renditions", row_id, **ended, outcome="completed", result_key="a/1", result_size_bytes=50)
    assert await db.usage() == [("alice", 1, 4, 1150)]

    with pytest.raises(sa.exc.IntegrityError):
        await db.sql("DELETE FROM images")
    await db.sql("DELETE FROM renditions")
    await db.update("images", image, deleted=True)

    events = [(kind, UUID(str(row))) for kind, row in await db.sql("SELECT type, row_id FROM events ORDER BY position")]
    assert events == [("rendition.completed", named), ("image.failed", second), ("image.deleted", image)]
    assert await db.sql("SELECT type FROM deliveries") == [("image.deleted",)]
    assert await db.usage() == []
    for name in ("image_tags", "image_folders", "image_texts"):
        assert await db.sql(f"SELECT * FROM {name}") == []


async def test_missing_search_triggers_stay_missing_until_the_index_is_built(db):
    await db.sql("DROP INDEX image_trigrams" if db.is_postgres else "DROP TABLE image_trigrams")
    for change in ("added", "changed", "removed"):
        name = f"images_texts_{change}"
        await db.sql(f"DROP FUNCTION {name} CASCADE" if db.is_postgres else f"DROP TRIGGER {name}")
    for event in () if db.is_postgres else ("insert", "update", "delete"):
        await db.sql(f"DROP TRIGGER image_texts_{event}")

    await db.migrate()
    await db.insert("images", FILE | {"version": 0})
    assert await db.sql("SELECT * FROM image_texts") == []

    await db.migrate(repairs=True)
    await db.insert("images", FILE | {"version": 0})
    assert await db.sql("SELECT forms LIKE 'CAT.JPG%' FROM image_texts") == [(True,), (True,)]


async def test_statements_of_the_last_release_fail(db):
    """It reads whole rows before it deletes an object, and inserts one before it confirms an upload."""
    reading = f"SELECT {', '.join(f'images.{name}' for name in OLD | DONE)} FROM images"
    assert await db.sql(reading) == []

    await db.migrate()

    with pytest.raises(sa.exc.DBAPIError, match="column"):
        await db.sql(reading)
    with pytest.raises(sa.exc.DBAPIError, match="column"):
        await db.add_old(QUEUED)


async def test_downgrade_names_the_backup(db):
    await db.migrate()
    with pytest.raises(NotMigrated, match="restore the backup"):
        await db.connection.run_sync(lambda plain: command.downgrade(config_for(plain), "0060"))


@pytest.mark.slow
async def test_new_tables_keep_the_schema_the_owner_and_the_grants(postgres_url):
    owner, app = (f"test_{uuid4().hex}" for _ in range(2))
    await execute(postgres_url, f"CREATE ROLE {owner}; CREATE ROLE {app}")
    try:
        async with postgres_database(postgres_url) as url, tables_at(url) as db:
            await db.sql(f"GRANT CREATE ON DATABASE {urlsplit(url).path[1:]} TO {owner}")
            await db.sql(f'CREATE SCHEMA "Our images" AUTHORIZATION {owner}')
            await db.sql('SET search_path = "Our images"')
            await db.sql(f"SET ROLE {owner}")
            await db.migrate("0060")
            await db.sql(f'GRANT USAGE ON SCHEMA "Our images" TO {app}')
            await db.sql(f'GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA "Our images" TO {app}')
            await db.add_old(QUEUED)

            await db.sql("RESET ROLE")
            await db.sql('SET search_path = public, "Our images"')
            await db.migrate()

            places = "SELECT schemaname, tableowner FROM pg_tables WHERE tablename ~ '^(images|renditions|deletions)$'"
            assert await db.sql(places) == [("Our images", owner)] * 3
            functions = (
                "SELECT DISTINCT proowner::regrole::text FROM pg_proc WHERE proname ~ '^(count_image|add_event)$'"
            )
            assert await db.sql(functions) == [(owner,)]
            await db.sql(f"SET ROLE {app}")
            for statement in ("DELETE FROM renditions", "UPDATE images SET deleted = true", "DELETE FROM deletions"):
                await db.sql(statement)
            assert await db.sql("SELECT type FROM events") == [("image.deleted",)]
    finally:
        await execute(postgres_url, f"DROP ROLE {owner}, {app}")


@pytest.mark.slow
@pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.name)
async def test_recorded_releases_keep_their_results_and_usage(empty_url, release, tmp_path):
    if empty_url.startswith("sqlite"):
        unpack(release / "embedded.tar.xz", tmp_path)
    else:
        unpack(release / "distributed.tar.xz", tmp_path)
        await execute(empty_url, (tmp_path / "database.sql").read_text(encoding="utf-8"))
    facts = "SELECT id, version, fence, attempts, failure_code, result_key FROM"

    async with tables_at(empty_url) as db:
        await db.migrate("0060")
        renditions = await db.sql(f"{facts} images WHERE NOT deleted AND processing <> 'none' ORDER BY id")
        usage = await db.usage()

        await db.migrate()

        assert renditions
        assert await db.sql(f"{facts} renditions WHERE NOT is_check ORDER BY id") == renditions
        assert await db.usage() == usage
        assert await db.sql("SELECT id FROM renditions WHERE is_check AND fence = 0 AND outcome = 'completed'") == []
