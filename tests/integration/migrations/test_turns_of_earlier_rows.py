"""Rows that release 0.7.0 has left waiting get turns in the migration."""

import asyncio
from datetime import UTC, datetime

import pytest

from common.adapters.sql.schema.migrate import upgrade
from tests.support.rows.builders import image
from tests.support.rows.earlier_rows import add_old_row
from tests.support.rows.image_stores import HOUR
from tests.support.servers.databases import opened
from tests.support.servers.old_databases import upgrade_to

pytestmark = pytest.mark.slow


async def test_a_backlog_is_shared(empty_url):
    await upgrade_to(empty_url, "0019")
    now = datetime.now(UTC)
    queued = {"status": "queued", "due_at": now + HOUR, "queued_at": now}
    for _ in range(3):
        await add_old_row(empty_url, **queued)
    first = await add_old_row(empty_url, **queued, owner="bob", processing="flip", has_more=True)
    # That release marks a job that shares another one's message by `queued_at = due_at`.
    sharing = queued | {"queued_at": queued["due_at"]}
    await add_old_row(empty_url, **sharing, owner="bob", processing="mirror", upload_id=first)
    await asyncio.to_thread(upgrade, empty_url)

    async with opened(empty_url) as store:
        await store.add(image(owner="dave", width=10, height=10), HOUR)
        *claimed, none = [await store.claim_next(HOUR) for _ in range(6)]

        assert ([each.owner for each in claimed], none) == (["alice", "bob", "dave", "alice", "alice"], None)
        assert len(await store.claim_others(claimed[1], HOUR)) == 1
