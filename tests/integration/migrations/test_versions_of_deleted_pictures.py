"""Revision 0067, which trashes the earlier versions of the pictures that were deleted under 1.x."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest
import structlog
from sqlalchemy import insert, select, text

from common.adapters.sql.images.tables import IMAGES, KEYS, RENDITIONS
from common.adapters.sql.schema.metadata import METADATA
from common.adapters.sql.schema.migrate import upgrade
from common.domain import ids
from common.domain.ids import uuid7
from common.observability import telemetry
from tests.support.polling import eventually
from tests.support.rows.earlier_rows import COMPLETED, insert_row, old_row, on
from tests.support.servers.databases import opened, transaction
from tests.support.servers.old_databases import upgrade_to

AUDIT, EVENTS = METADATA.tables["audit_entries"], METADATA.tables["events"]
# The last revision with the table of 1.x, and the first that has `trashed_with`.
BEFORE = "0057"
NOW = datetime.now(UTC)


def days_ago(days):
    return NOW - timedelta(days=days)


class Pictures:
    """Rows by name. Each image was uploaded a day after the one before, and last changed then."""

    def __init__(self):
        self.rows = {}

    def add(self, name, replaces=None, **columns):
        at = days_ago(80 - len(self.rows))
        replaced_id = replaces and (self.rows[replaces]["id"] if replaces in self.rows else uuid7())
        usual = COMPLETED | {"created_at": at, "updated_at": at, "sha256": name.ljust(64, "0")}
        self.rows[name] = old_row(**usual | {"replaces": replaced_id} | columns)
        return self.rows[name]["id"]

    async def store(self, url):
        await on(url, lambda connection: [insert_row(connection, row) for row in self.rows.values()])
        await upgrade_to(url, "0066")

    async def trashed_by_upgrade(self, url):
        """Returns the names of the images that it has trashed, each with the name of the one that it went with."""
        await asyncio.to_thread(upgrade, url)
        names = {row["id"]: name for name, row in self.rows.items()}
        trashed = await rows(url, select(IMAGES.c.id, IMAGES.c.trashed_with).where(IMAGES.c.trashed_at >= NOW))
        return {names[row.id]: names.get(row.trashed_with) for row in trashed}


async def rows(url, query):
    return await on(url, lambda connection: connection.execute(query).all())


async def add(url, table, **values):
    await on(url, lambda connection: connection.execute(insert(table).values(**values)))


async def audit(url, action, image_id, at):
    await add(url, AUDIT, id=uuid7(), at=at, actor="user:alice", action=action, account="alice", target=str(image_id))


@pytest.fixture
async def url(database_at):
    return await database_at(BEFORE)


@pytest.fixture
def pictures():
    return Pictures()


@pytest.fixture
def logs(monkeypatch):
    """Alembic loads a revision anew for each upgrade."""
    capture = structlog.testing.LogCapture()
    monkeypatch.setattr(telemetry, "log", structlog.BoundLogger(None, [capture], {}))
    return capture.entries


def counts_in(logs):
    return [each["versions"] for each in logs if "versions" in each]


async def test_versions_of_deleted_and_trashed_pictures_go_to_the_trash_once(url, pictures, logs):
    pictures.add("deleted 1", former_key="deleted")
    pictures.add("deleted 2", "deleted 1", former_key="deleted")
    pictures.add("failed", "deleted 1", wanted_key="deleted", status="queued", result_key=None, due_at=NOW)
    pictures.add("trashed 1", former_key="trashed")
    pictures.add("trashed 2", "trashed 1", trashed_key="trashed", trashed_at=days_ago(1))
    pictures.add("reused 1", former_key="reused")
    pictures.add("unrelated", key="reused")
    pictures.add("twice 1", former_key="twice")
    pictures.add("unrelated 1", former_key="twice")
    pictures.add("unrelated 2", "unrelated 1", key="twice")
    pictures.add("bob's", owner="bob", key="deleted", replaces="gone")
    await pictures.store(url)

    trashed = await pictures.trashed_by_upgrade(url)

    assert trashed == dict.fromkeys(["deleted 1", "deleted 2", "reused 1", "twice 1"]) | {"trashed 1": "trashed 2"}
    await on(url, lambda connection: connection.execute(IMAGES.update().values(trashed_at=None)))
    assert await pictures.trashed_by_upgrade(url) == {}
    assert counts_in(logs) == [5]


async def test_versions_of_pictures_that_may_be_there_stay(url, pictures, logs):
    pictures.add("current 1", former_key="current")
    pictures.add("loser", "current 1", former_key="current")
    pictures.add("current 2", "current 1", key="current")
    pictures.add("before a gap", former_key="gap")
    pictures.add("after a gap", "gone", key="gap")
    pictures.add("moved 1", former_key="old key")
    pictures.add("moved 2", "moved 1", key="new key")
    pictures.add("keyless 1", former_key="given up")
    pictures.add("keyless 2", "keyless 1")
    pictures.add("overwritten", former_key="target", updated_at=days_ago(1))
    pictures.add("overwriting 1", former_key="target")
    pictures.add("overwriting 2", "overwriting 1", key="target")
    pictures.add("copy", former_key="path", copy_checked_at=days_ago(1))
    await pictures.store(url)

    assert await pictures.trashed_by_upgrade(url) == {}
    assert counts_in(logs) == []


async def test_versions_that_were_kept_on_purpose_stay(url, pictures):
    restored = pictures.add("restored", former_key="a", updated_at=days_ago(2))
    pictures.add("beside it", "restored", former_key="a")
    pictures.add("spared", former_key="b")
    pictures.add("went along", "spared", former_key="b", trashed_at=days_ago(1), trashed_with=uuid7())
    pictures.add("changed before the trail", former_key="c", updated_at=days_ago(8))
    pictures.add("c", "changed before the trail", trashed_key="c", trashed_at=days_ago(9))
    pictures.add("only tagged", former_key="d", updated_at=days_ago(1))
    pictures.add("d", "only tagged", trashed_key="d", trashed_at=days_ago(9))
    logo = pictures.add("logo", former_key="e")
    pictures.add("marked", processing=f"resize:800|watermark:{logo}")
    await pictures.store(url)
    await audit(url, "image.restore", restored, days_ago(2))
    await audit(url, "image.replace", pictures.rows["beside it"]["id"], days_ago(3))

    assert await pictures.trashed_by_upgrade(url) == {"beside it": None, "only tagged": "d"}


async def test_the_rows_are_as_the_service_leaves_them(url, pictures):
    waiting = {"status": "queued", "result_key": None, "due_at": NOW, "queued_at": NOW}
    version = pictures.add("a", former_key="cat", **waiting)
    holder = pictures.add("b", "a", trashed_key="cat", trashed_at=days_ago(1))
    await pictures.store(url)
    await add(url, KEYS, owner="alice", key="once", fingerprint="f", image_id=version, created_at=NOW)
    [before] = await rows(url, select(IMAGES.c.version).where(IMAGES.c.id == version))

    await asyncio.to_thread(upgrade, url)

    [after] = await rows(url, select(IMAGES).where(IMAGES.c.id == version))
    assert (after.version, after.former_key, after.updated_at) == (before.version + 1, "cat", after.trashed_at)
    jobs = select(RENDITIONS.c.image_version, RENDITIONS.c.urgency).where(RENDITIONS.c.image_id == version)
    assert await rows(url, jobs) == [(after.version, 0)]
    assert await rows(url, select(KEYS)) == []
    events = select(EVENTS.c.type, EVENTS.c.image_id, EVENTS.c.owner)
    assert await rows(url, events) == [("image.invalidated", version, "alice")]
    async with opened(url) as stores:
        assert [each.id for each in await stores.ports["keys"].trashed_with(holder)] == [version]
        assert await stores.refused_hashes("alice", "cat", 1234) == {"a".ljust(64, "0"), "b".ljust(64, "0")}


async def test_an_interrupted_run_is_finished(url, pictures, monkeypatch):
    for number in range(201):
        pictures.add(f"{number} 1", former_key=str(number), created_at=days_ago(9), updated_at=days_ago(9))
    await pictures.store(url)
    # Each event takes an id, and a transaction has 200 keys.
    event_ids = iter([uuid7() for _ in range(200)])
    with monkeypatch.context() as patch:
        patch.setattr(ids, "uuid7", lambda: next(event_ids, None) or 1 / 0)
        with pytest.raises(ZeroDivisionError):
            await asyncio.to_thread(upgrade, url)

    assert len(await pictures.trashed_by_upgrade(url)) == 201
    assert await rows(url, text("SELECT count(*) FROM events")) == [(201,)]


@pytest.mark.parametrize("database_at", ["postgres"], indirect=True)
async def test_a_picture_that_is_restored_meanwhile_keeps_its_versions(url, pictures):
    pictures.add("a", former_key="cat")
    pictures.add("b", "a", trashed_key="cat", trashed_at=days_ago(1))
    waiting = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND classid = 7240117 AND NOT granted"
    await pictures.store(url)
    async with transaction(url) as request:
        await request.execute("SELECT pg_advisory_xact_lock(7240117, hashtext('alice cat'))")
        upgrading = asyncio.create_task(pictures.trashed_by_upgrade(url))
        await eventually(lambda: request.fetchval(waiting), "the migration waits for the key")
        await request.execute("UPDATE images SET key = trashed_key, trashed_key = NULL, trashed_at = NULL; COMMIT")

    assert await upgrading == {}
