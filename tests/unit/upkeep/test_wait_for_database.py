"""A worker's wait for the migration."""

import asyncio
from types import SimpleNamespace

from common.errors import NotMigrated
from common.usecases.guard_database import wait_for_database
from tests.support.virtual_time import in_virtual_time, now


@in_virtual_time
async def test_a_stop_ends_the_wait_for_the_migration_at_once():
    async def check():
        raise NotMigrated("The database is not migrated.")

    stop = asyncio.Event()
    asyncio.get_running_loop().call_at(61, stop.set)

    await wait_for_database(SimpleNamespace(images=SimpleNamespace(check=check)), stop)

    assert round(now(), 1) == 61
