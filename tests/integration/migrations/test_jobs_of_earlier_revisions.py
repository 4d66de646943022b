"""Jobs that were unfinished at revision 0008 are finished after the migration."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from uuid import UUID

import pytest
from alembic import command

from common.adapters.sql.connections.engine import open_engine
from common.adapters.sql.schema.migrate import config_for, upgrade
from common.config.settings import Settings
from common.domain.images.rendition import ImageStatus
from tests.conftest import require_url
from tests.support.rows.image_stores import HOUR, RESULT
from tests.support.servers.databases import opened, postgres_database

pytestmark = pytest.mark.slow

BEFORE = "0008"
STATES = {
    # status, attempts, forgiven, outages, sent_attempts
    "uploaded": ("uploaded", 0, 0, 0, None),
    "waits in the queue": ("queued", 0, 0, 0, 0),
    "waits for its next attempt": ("queued", 2, 0, 1, 1),
    "held by a worker": ("processing", 1, 0, 0, 0),
    "failed, without its dead letter": ("failed", 5, 0, 0, 4),
    "retried by an operator": ("processing", 7, 6, 0, 6),
}
IDS = {name: UUID(int=number) for number, name in enumerate(STATES, 1)}
_COLUMNS = """id, owner, filename, content_type, size_bytes, sha256, width, height, processing, priority, version, \
created_at,
    updated_at, request_id, dispatch_after, sent_to, sent_at, status, attempts, forgiven, outages, sent_attempts, \
failure_code"""
_TIME = "'2026-01-02 03:04:05.000000'"
# An image is due again some time after its message was sent.
_DUE = "'2026-01-02 03:14:05.000000'"


@pytest.fixture(params=["sqlite", "postgres"])
async def url(request: pytest.FixtureRequest, tmp_path: Path, settings: Settings) -> AsyncIterator[str]:
    """A database that was migrated while it held an image in every state."""
    if request.param == "sqlite":
        url = f"sqlite:///{tmp_path / 'images.db'}"
        await _migrate_with_images(url)
        yield url
        return
    server = settings.postgres_url.get_secret_value()
    require_url("PostgreSQL", server, 5432)
    async with postgres_database(server) as url:
        await _migrate_with_images(url)
        yield url


async def _migrate_with_images(url: str) -> None:
    engine = open_engine(url, 1, 10)
    async with engine.connect() as connection:
        await connection.run_sync(lambda sync: command.upgrade(config_for(sync), BEFORE))
        for name, (status, *numbers) in STATES.items():
            counts = ", ".join("NULL" if number is None else str(number) for number in numbers)
            image_id = IDS[name].hex if url.startswith("sqlite") else str(IDS[name])
            failure = "'corrupt-image'" if status == "failed" else "NULL"
            await connection.exec_driver_sql(
                # named above
                f"INSERT INTO images ({_COLUMNS}) "  # noqa: S608
                f"VALUES ('{image_id}', 'alice', 'cat.jpg', 'image/jpeg', 1, '0', 1, 1, '', "
                f"'normal', 1, {_TIME}, {_TIME}, '', {_DUE}, 'normal', {_TIME}, '{status}', {counts}, {failure})"
            )
    await engine.dispose()
    await asyncio.to_thread(upgrade, url)


async def test_what_the_old_programs_have_begun_is_finished(url: str) -> None:
    async with opened(url) as store:
        retried = await store.job(IDS["retried by an operator"])
        assert retried is not None
        assert (retried.fence, retried.rendition.attempts) == (7, 1)

        taken = await store.take_due(10, HOUR) + await store.take_waiting(0 * HOUR, HOUR, 10)
        taken.sort(key=lambda job: job.id)
        assert [image.id for image in taken] == list(IDS.values())
        for image in taken:
            if image.rendition.status is ImageStatus.FAILED:
                await store.finish(image.id, image.fence)
                continue
            claimed = await store.claim(image.id, HOUR)
            assert claimed is not None
            assert (claimed.fence, claimed.rendition.attempts) == (image.fence + 1, image.rendition.attempts + 1)
            assert await store.complete(image.id, claimed.fence, RESULT) is not None
        assert await store.make_all_due() == 0


async def test_waiting_jobs_can_still_be_claimed(url: str) -> None:
    async with opened(url) as store:
        first, second, none = [await store.claim_next(HOUR) for _ in range(3)]
        assert (first.id, second.id, none) == (IDS["uploaded"], IDS["waits in the queue"], None)
