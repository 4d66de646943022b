"""The handover when Redis limits its account, is full, or is unavailable.

On a Valkey of this module's own.
"""

from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from redis import Redis

from common.adapters.redis import RedisClient, RedisSelectionStore
from common.errors import Unavailable
from tests.support.servers.brokers import running_valkey

pytestmark = pytest.mark.slow


@asynccontextmanager
async def opened(url):
    client = RedisClient(url, 5)
    try:
        yield RedisSelectionStore(client, max_bytes=100_000)
    finally:
        await client.aclose(close_connection_pool=True)


async def test_the_shipped_account_may_hand_over_and_only_read_raises(tmp_path):
    rules = (Path(__file__).parents[3] / "accounts/redis.acl").read_text().splitlines()[0]
    with running_valkey(tmp_path) as url, Redis.from_url(url) as admin:
        admin.execute_command("ACL", "SETUSER", *rules.replace("${app_redis_password}", "secret").split()[1:])
        async with opened(url.replace("//", "//image_processor_app:secret@")) as handover:
            assert [await handover.put(key, bytes(60_000), 10) for key in "ab"] == [True, False]
            assert (await handover.read("a"), admin.acl_log()) == (bytes(60_000), [])

            admin.config_set("maxmemory", 1)
            assert not await handover.put("c", b"selection", 10)

    async with opened(url) as handover:
        assert not await handover.put("a", b"selection", 10)
        with pytest.raises(Unavailable):
            await handover.read("a")
