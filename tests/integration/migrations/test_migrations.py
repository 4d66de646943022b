"""The revisions, on both databases.

They make what the program expects, and bear being run at the same time. Those before the split can be undone.
"""

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from operator import methodcaller
from pathlib import Path
from typing import Any

import pytest
from alembic import command
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from sqlalchemy import Connection, exc, inspect, select

from common.adapters.sql.images.tables import FOLDERS, IMAGES, RENDITIONS
from common.adapters.sql.schema.metadata import METADATA
from common.adapters.sql.schema.migrate import config_for, current_revision, head_revision, upgrade
from common.domain.images.image import IdempotencyKey
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.job import jobs_of
from common.errors import NotMigrated, Unavailable
from tests.support.rows.builders import image, several
from tests.support.rows.earlier_rows import add_old_row, insert_row, old_row, old_table, on
from tests.support.rows.image_stores import HOUR
from tests.support.servers.databases import opened, postgres_database
from tests.support.servers.old_databases import upgrade_to
from tests.support.servers.sockets import free_port

FIRST = "0005"
BEFORE_SPLIT = "0060"
_KEPT_COLUMNS = """
    id owner filename content_type size_bytes sha256 width height processing priority status outages version deleted
    created_at updated_at completed_at request_id traceparent failure_code failure_detail
    result_key result_content_type result_size_bytes result_sha256 result_width result_height""".split()  # noqa: SIM905


@pytest.fixture
def url(empty_url: str) -> str:
    return empty_url


@pytest.fixture(
    params=["sqlite_url", pytest.param("postgres_copy", marks=pytest.mark.slow)], ids=["sqlite", "postgres"]
)
def migrated(request: pytest.FixtureRequest) -> str:
    """A copy of a database that went through all revisions."""
    return str(request.getfixturevalue(request.param))


@pytest.fixture
async def postgres_copy(postgres_url: str, postgres_template: str) -> AsyncIterator[str]:
    async with postgres_database(postgres_url, postgres_template) as database:
        yield database


async def checked(url: str) -> None:
    async with opened(url) as store:
        await store.check()


async def test_the_revisions_make_the_tables(migrated: str) -> None:
    assert await on(migrated, current_revision) == head_revision()
    assert await on(migrated, _tables) - {"image_trigrams"} == {
        "alembic_version",
        "hidden_files",
        "trashed_files",
        "holds",
        "idempotency_keys",
        "image_folders",
        "image_tags",
        "image_texts",
        "images",
        "renditions",
        "chores",
        "database_id",
        "events",
        "webhooks",
        "deliveries",
        "tickets",
        "issuer_keys",
        "api_keys",
        "linked_copies",
        "partly_ended",
        "variants",
        "render_calls",
        "purges",
        "fetches",
        "erasures",
        "recent_erasures",
        "quotas",
        "audit_entries",
        "names",
        "worker_reports",
        "backlog_counts",
        "retention_clock",
        "sign_of_life",
        "retention_rules",
        "retired_results",
        "deletions",
        "total_changes",
        "totals",
    }


async def test_up_down_and_up_again(url: str) -> None:
    await upgrade_to(url, BEFORE_SPLIT)

    await on(url, lambda connection: command.downgrade(config_for(connection), "base"))
    assert await on(url, current_revision) is None
    assert await on(url, _tables) == {"alembic_version"}

    await asyncio.to_thread(upgrade, url)
    await checked(url)


@pytest.mark.filterwarnings("ignore:Skipped unsupported reflection of expression-based index")
async def test_the_revisions_make_the_columns_that_the_program_expects(migrated: str) -> None:
    def differences(connection: Connection) -> list[Any]:
        options = {"include_object": lambda _object, _name, kind, *_: kind in ("table", "column")}
        options["include_name"] = lambda name, *_: not (name or "").startswith("image_trigrams")
        return list(compare_metadata(MigrationContext.configure(connection, opts=options), METADATA))

    assert await on(migrated, differences) == []


async def test_definitions_checks_and_images_in_every_state_survive_the_revisions(url: str) -> None:
    # given a database of the first revision with images in every state
    await on(url, lambda connection: command.upgrade(config_for(connection), FIRST))
    await on(url, _insert_images)
    before = await on(url, _images)
    assert len(before) == 6
    first_definitions = await on(url, _definitions)

    # when it goes up to the split and back, then all are there as they were, and none is deleted
    await upgrade_to(url, BEFORE_SPLIT)
    assert await on(url, _images) == before
    last_definitions = await on(url, _definitions)
    assert last_definitions != first_definitions
    await on(url, lambda connection: command.downgrade(config_for(connection), FIRST))
    assert (await on(url, _definitions), await on(url, _images)) == (first_definitions, before)
    await upgrade_to(url, BEFORE_SPLIT)
    assert await on(url, _definitions) == last_definitions

    # when it is brought to this one, then the checks hold, and all have their status
    await asyncio.to_thread(upgrade, url)
    for name, change in (
        ("renditions", "due_at = created_at"),
        ("renditions", "outcome = 'lost'"),
        ("renditions", "outcome = 'failed'"),
        ("images", "size_bytes = 0"),
    ):
        statement = f"UPDATE {name} SET {change} WHERE id IN (SELECT id FROM images WHERE filename = 'completed')"  # noqa: S608
        with pytest.raises(exc.IntegrityError, match=f"{name}_"):
            await on(url, methodcaller("exec_driver_sql", statement))
    ids = {row["filename"]: row["id"] for row in before}
    async with opened(url) as store:
        found = await store.page(ListFilter(owner="alice"), before=None, limit=10)
        assert {row.filename: row.status for row in found} == {
            "uploaded": "uploaded",
            "queued": "queued",
            "processing": "processing",
            "completed": "completed",
            "failed": "failed",
            "dead letter to send": "failed",
        }
        assert {row.size_bytes for row in found} == {5_000_000_000}
        assert await store.make_all_due() == 4
        # and what it brings works
        key = IdempotencyKey(text="a key", fingerprint="1")
        added = (await store.add(image(owner="alice", filename="added"), timedelta(0), key)).image
        assert (await store.add(image(owner="alice"), timedelta(0), key)).image.id == added.id
        for filename in ("processing", "completed"):
            assert await store.mark_deleted(ids[filename], "alice", timedelta(0))
        due = await store.take_due_deletions(10, timedelta(0))
        assert {each.id for each in due} == {ids["processing"], ids["completed"]}


async def test_keys_from_before_get_their_folders_and_few_rows(url: str) -> None:
    await upgrade_to(url, "0021")
    kept, *_ = [await add_old_row(url, key=key) for key in ("a/b/c", "/" * 512, None)]
    await add_old_row(url, key="gone/c", deleted=True)

    await asyncio.to_thread(upgrade, url)

    async with opened(url) as store:
        assert await store.folders(owner="alice", key_prefix="", after=None, limit=9) == ["/", "a/"]
        assert [each.id for each in await store.page(ListFilter(key_prefix="a/b/"), before=None, limit=9)] == [kept]
        assert len((await store.execute(select(FOLDERS))).all()) == 2 * (3 + 9)
        await store.execute(RENDITIONS.delete())
        await store.execute(IMAGES.delete())
        assert (await store.execute(select(FOLDERS))).all() == []


async def test_upgrades_at_the_same_time_do_it_once(url: str) -> None:
    await asyncio.gather(*(asyncio.to_thread(upgrade, url) for _ in range(5)))
    await checked(url)


async def test_an_upgrade_of_what_is_up_to_date_changes_nothing(migrated: str) -> None:
    async with opened(migrated) as store:
        await store.add(image(key="a/b"), timedelta(0), IdempotencyKey(text="a key", fingerprint="1"))
    before = await on(migrated, _definitions), await on(migrated, _contents)

    await asyncio.to_thread(upgrade, migrated)

    assert (await on(migrated, _definitions), await on(migrated, _contents)) == before


def advice_for(url: str) -> str:
    return "restart its server with this version" if url.startswith("sqlite") else "run: image-processor migrate"


async def test_an_empty_database_is_refused_with_what_to_do(url: str) -> None:
    with pytest.raises(NotMigrated) as refusal:
        await checked(url)
    assert (
        refusal.value.detail
        == f"The database is not migrated (found nothing, need {head_revision()}); {advice_for(url)}"
    )


async def test_an_earlier_revision_is_refused_with_what_to_do(url: str) -> None:
    await on(url, lambda connection: command.upgrade(config_for(connection), FIRST))
    with pytest.raises(NotMigrated, match=rf"found {FIRST}.*{advice_for(url)}"):
        await checked(url)


async def test_a_later_revision_is_worked_with_and_left_alone(migrated: str) -> None:
    """A program that is being replaced goes on beside the new one."""
    await on(migrated, lambda connection: connection.exec_driver_sql("UPDATE alembic_version SET version_num = '2999'"))
    await checked(migrated)
    with pytest.raises(NotMigrated, match="later version"):
        await asyncio.to_thread(upgrade, migrated)
    assert await on(migrated, current_revision) == "2999"


async def test_an_upgrade_that_breaks_leaves_nothing_behind(url: str) -> None:
    # given a database in which the revision's last step cannot succeed
    await on(url, lambda connection: connection.exec_driver_sql("CREATE TABLE other (owner text, id text)"))
    await on(url, lambda connection: connection.exec_driver_sql("CREATE INDEX images_owner ON other (owner, id)"))
    with pytest.raises(Exception, match="already exists"):
        await asyncio.to_thread(upgrade, url)
    assert await on(url, _tables) == {"other"}


def test_migrating_an_unavailable_database_says_so() -> None:
    with pytest.raises(Unavailable) as refusal:
        upgrade(f"postgresql://u:secret@127.0.0.1:{free_port()}/d")
    assert refusal.value.service == "database"
    assert "secret" not in refusal.value.reason


@pytest.mark.slow
def test_the_revisions_are_found_from_any_folder(tmp_path: Path) -> None:
    program = "import sys; from common.adapters.sql.schema.migrate import upgrade; upgrade(sys.argv[1])"
    root = Path(__file__).parents[3]
    subprocess.run(
        [sys.executable, "-c", program, f"sqlite:///{tmp_path / 'images.db'}"],
        cwd=tmp_path,
        env={"PYTHONPATH": str(root)},
        check=True,
        timeout=60,
    )
    assert (tmp_path / "images.db").exists()


def _tables(connection: Connection) -> set[str]:
    """Without those in which FTS5 keeps its index."""
    return {name for name in inspect(connection).get_table_names() if not name.startswith("image_trigrams_")}


def _definitions(connection: Connection) -> dict[str, object]:
    """Describes all tables.

    That is the columns with type, nullness and default, the constraints, and as the database words them, the indexes
    and triggers.
    """
    inspector = inspect(connection)
    found: dict[str, object] = {}
    for name in sorted(_tables(connection) - {"alembic_version"}):
        found[name] = {
            "columns": {
                each["name"]: (str(each["type"]), each["nullable"], each["default"])
                for each in inspector.get_columns(name)
            },
            "key": inspector.get_pk_constraint(name)["constrained_columns"],
            "checks": {check["name"]: _plain(check["sqltext"]) for check in inspector.get_check_constraints(name)},
        }
    indexes = (
        "SELECT name, sql FROM sqlite_master WHERE type = 'index' AND sql IS NOT NULL AND tbl_name <> 'alembic_version'"
        if connection.dialect.name == "sqlite"
        else "SELECT indexname, indexdef FROM pg_indexes WHERE schemaname = 'public' AND tablename <> 'alembic_version'"
    )
    found["indexes"] = {row[0]: _plain(row[1]) for row in connection.exec_driver_sql(indexes)}
    triggers = (
        "SELECT name, sql FROM sqlite_master WHERE type = 'trigger'"
        if connection.dialect.name == "sqlite"
        else "SELECT tgname, pg_get_triggerdef(oid) FROM pg_trigger WHERE NOT tgisinternal"
    )
    found["triggers"] = {row[0]: row[1] for row in connection.exec_driver_sql(triggers)}
    return found


def _contents(connection: Connection) -> dict[str, list[Any]]:
    """The rows of all tables, and the number by which a backup recognizes an SQLite database."""
    queries = [f"SELECT * FROM {name}" for name in _tables(connection)]  # noqa: S608 - the database's own names
    if connection.dialect.name == "sqlite":
        queries.append("PRAGMA user_version")
    return {query: sorted(connection.exec_driver_sql(query), key=repr) for query in queries}


def _plain(sql: str) -> str:
    return "".join(sql.split())


def _insert_images(connection: Connection) -> None:
    """Into the first revision: one in every state, and one that failed whose dead letter is still to be sent."""
    time = datetime(2026, 1, 2, 3, 4, 7, 123_456, tzinfo=UTC)
    for filename in (*ImageStatus, "dead letter to send"):
        row = old_row(filename=str(filename), size_bytes=5_000_000_000, attempts=2, outages=1, version=7)
        match filename:
            case ImageStatus.COMPLETED:
                row |= {
                    "status": filename,
                    "result_key": "a/2",
                    "result_size_bytes": 4_000_000_000,
                    "completed_at": time,
                }
            case ImageStatus.FAILED:
                row |= {
                    "status": filename,
                    "failure_code": "corrupt-image",
                    "failure_detail": "It ends before its end.",
                }
            case "dead letter to send":
                row |= {"status": ImageStatus.FAILED, "failure_code": "time-limit", "dispatch_after": time}
            case _:
                row |= {"status": filename, "dispatch_after": time}
        insert_row(connection, row)


def _images(connection: Connection) -> list[dict[str, Any]]:
    """Every row, with the columns that have the same name in all revisions before the split."""
    rows = connection.execute(select(old_table(_KEPT_COLUMNS)).order_by("id"))
    return [dict(row) for row in rows.mappings()]


async def test_images_that_were_partly_ended_before_0070_stay_listed(migrated: str) -> None:
    async with opened(migrated) as store:
        await store.add(several("flip", "mirror"), HOUR)
        first, _ = jobs_of((await store.add(several("flip", "mirror"), HOUR)).image)
        await store.cancel(first.id)

    await on(migrated, lambda connection: command.downgrade(config_for(connection), "0069"))
    await on(migrated, lambda connection: command.upgrade(config_for(connection), "head"))

    async with opened(migrated) as store:
        page = await store.page(ListFilter(status=ImageStatus.PROCESSING), before=None, limit=5)
    assert [image.id for image in page] == [first.id]
