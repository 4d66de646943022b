"""Redis as the broker when it forgets, is full, or limits its account.

On a Valkey of this module's own.
"""

from contextlib import aclosing
from pathlib import Path

import pytest

from common.errors import Full
from tests.support.servers.brokers import RedisQueues, running_valkey
from tests.support.servers.deliveries import consuming, job_of, send, take, until, until_depths, until_one_gets_through

pytestmark = pytest.mark.slow


@pytest.fixture
async def queues(tmp_path):
    with running_valkey(tmp_path) as url:
        own = RedisQueues(url)
        yield own
        await own.close()


async def test_work_goes_on_after_flushall_and_eviction(queues):
    async with consuming(queue := queues.open()) as arrived:
        queues.command("FLUSHALL")
        await until_one_gets_through(queue, arrived)

        queues.command("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", 1)
        await until(lambda: queues.command("DBSIZE") == 0, "the streams to be evicted")
        queues.command("CONFIG", "SET", "maxmemory", 0)
        await until_one_gets_through(queue, arrived)


async def test_a_full_server_says_so_and_workers_make_room(queues):
    queue = queues.open()
    await queue.check()
    jobs = await send(queue, count=3)
    queues.command("CONFIG", "SET", "maxmemory", 1)

    for call in (queue.check, lambda: send(queue)):
        with pytest.raises(Full):
            await call()
    async with consuming(queue) as arrived:
        await until(lambda: arrived == jobs, "the jobs")
    assert queues.command("XLEN", "images:normal") == 0


async def test_a_stream_is_trimmed(queues, monkeypatch):
    monkeypatch.setattr("common.adapters.redis_streams.streams.MAX_ENTRIES", 100)
    await send(queues.open(), count=500)
    assert 100 <= queues.command("XLEN", "images:normal") <= 200


async def test_the_shipped_account_may_reclaim_and_do_all_else(queues, monkeypatch):
    monkeypatch.setattr("common.adapters.redis_streams.queue.RECLAIM_SECONDS", 0.2)
    rules = (Path(__file__).parents[3] / "accounts/redis.acl").read_text().splitlines()[0]
    queues.command("ACL", "SETUSER", *rules.replace("${app_redis_password}", "secret").split()[1:])
    queue = queues.open(redis_url=queues.url.replace("//", "//image_processor_app:secret@"))

    [job] = await send(queue)
    async with aclosing(queue.deliveries(1)) as deliveries:
        await take(deliveries)
        reclaimed = await take(deliveries)
        await reclaimed.reject()

    assert job_of(reclaimed) == job
    await until_depths(queue, dead=1)
    assert queues.command("ACL LOG") == []
