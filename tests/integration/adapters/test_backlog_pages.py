"""A page by status, or of one account's jobs, reads as much in a large backlog as in a small one.

PostgreSQL is measured in rows, and SQLite in the instructions of its virtual machine.
"""

import sqlite3
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from itertools import product
from operator import methodcaller
from uuid import UUID

import pytest

from common.adapters.sql.images.tables import IMAGES, RENDITIONS
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.job_selection import JobPosition
from common.domain.jobs.report import ListedState
from tests.support.rows.plans import Call, explained
from tests.support.servers.databases import execute, opened, recorded
from tests.support.servers.replicas import own_server

pytestmark = pytest.mark.slow

NOW = datetime(2026, 1, 1, tzinfo=UTC)
PAGE = 21
COMPLETED = 3000
SMALL = 3000
MIDDLE = UUID(int=COMPLETED + SMALL // 2)
_QUEUED = {"state": "queued", "account": "images of shop", "urgency": 1, "turn": 0, "due_at": NOW}
_COMPLETED = {"outcome": "completed", "result_key": "a/1"}
BACKLOGS = {"uploads": _QUEUED, "remakes": _QUEUED | _COMPLETED}


def _pages() -> dict[str, Call]:
    pages: dict[str, Call] = {}
    statuses = (ImageStatus.QUEUED, ImageStatus.PROCESSING)
    for status, owner, before, oldest_first in product(statuses, (None, "shop", "other"), (None, MIDDLE), (0, 1)):
        wanted = ListFilter(owner=owner, status=status, oldest_first=bool(oldest_first))
        pages[f"{status} {owner} {before} {oldest_first}"] = methodcaller("page", wanted, before=before, limit=PAGE)
    for owner, start in product(("shop", "other"), (None, JobPosition(None, MIDDLE))):
        pages[f"jobs {owner} {start}"] = methodcaller("list_jobs", ListedState.WAITING, owner, start, PAGE)
    return pages


async def add_images(url: str, numbers: range, owner: str, job: dict[str, object]) -> None:
    """Adds images with one rendition each."""
    shared = {"owner": owner, "priority": "normal", "created_at": NOW, "updated_at": NOW}
    file = {"filename": "a", "content_type": "image/png", "size_bytes": 1, "sha256": "0" * 64, "width": 1, "height": 1}
    image = shared | file | {"version": 0, "request_id": ""}
    rendition = shared | job | {"processing": "flip", "asked_by": "upload", "reserved_bytes": 0, "cost": 1}
    ids = [UUID(int=number) for number in numbers]
    async with opened(url, 1) as store, store.database.transaction() as connection:
        await connection.execute(IMAGES.insert(), [image | {"id": each} for each in ids])
        await connection.execute(RENDITIONS.insert(), [rendition | {"id": each, "image_id": each} for each in ids])


@pytest.fixture
def empty() -> Iterator[str]:
    """A migrated database whose statistics change only when the test says so."""
    with own_server("autovacuum=off") as server:
        yield server.url


@pytest.mark.parametrize("backlog", BACKLOGS)
async def test_postgres_reads_about_a_page(empty: str, backlog: str) -> None:
    async def check() -> None:
        for name, call in _pages().items():
            for found in await explained(empty, call):
                assert found.rows_read <= 5 * PAGE, f"{name}\n{found.plan}"

    await add_images(empty, range(COMPLETED), "other", _COMPLETED)
    await execute(empty, "VACUUM ANALYZE")
    await add_images(empty, range(COMPLETED, COMPLETED + 2 * SMALL), "shop", BACKLOGS[backlog])
    await check()  # with statistics that know of no backlog
    await execute(empty, "ANALYZE")
    await check()


async def instructions(url: str, call: Call) -> int:
    async with opened(url, 1) as store:
        ran = recorded(store)
        await call(store)
    steps: list[None] = []
    with closing(sqlite3.connect(url.removeprefix("sqlite:///"))) as connection:
        connection.set_progress_handler(lambda: steps.append(None), 1)
        for statement, parameters in ran:
            connection.execute(statement, parameters).fetchall()
    return len(steps)


@pytest.mark.parametrize("backlog", BACKLOGS)
async def test_sqlite_reads_no_more_in_a_larger_backlog(sqlite_url: str, backlog: str) -> None:
    await add_images(sqlite_url, range(COMPLETED), "other", _COMPLETED)
    await add_images(sqlite_url, range(COMPLETED, COMPLETED + SMALL), "shop", BACKLOGS[backlog])
    in_small = {name: await instructions(sqlite_url, call) for name, call in _pages().items()}

    await add_images(sqlite_url, range(COMPLETED + SMALL, COMPLETED + 2 * SMALL), "shop", BACKLOGS[backlog])

    for name, call in _pages().items():
        assert await instructions(sqlite_url, call) <= 1.1 * in_small[name], name
