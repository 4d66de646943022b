"""The promises of SelectionStore, over every adapter."""

import os
from contextlib import AsyncExitStack

import pytest

from common.adapters.memory import MemorySelectionStore
from common.adapters.redis import RedisClient, RedisSelectionStore
from common.ports.blob_store import IN_MEMORY_BYTES
from tests.support.polling import eventually


@pytest.fixture(params=["memory", "redis"])
async def open_pair(request):
    """Opens two handovers that share their entries, as those of two processes do."""
    async with AsyncExitStack() as stack:

        def open_one(**limits):
            client = RedisClient(request.getfixturevalue("redis_url"), 5)
            stack.push_async_callback(client.aclose, close_connection_pool=True)
            return RedisSelectionStore(client, **limits)

        yield (
            lambda **limits: (
                [MemorySelectionStore(**limits)] * 2 if request.param == "memory" else (open_one(**limits), open_one())
            )
        )


async def test_others_read_an_entry(open_pair):
    (here, there), content = open_pair(), os.urandom(IN_MEMORY_BYTES)
    assert await here.put("a", content, 10)
    assert [await there.read(key) for key in "aab"] == [content, content, None]


async def test_an_entry_takes_room(open_pair):
    here, there = open_pair(max_bytes=100_000)
    assert [await here.put(key, bytes(60_000), 10) for key in "aab"] == [True, True, False]
    assert await there.read("b") is None
    assert not await here.put("c", b"", 10)


async def test_an_entry_expires_and_frees_its_room(open_pair):
    here, there = open_pair(max_bytes=100_000)
    assert await here.put("a", bytes(60_000), 0.05)

    async def is_gone():
        return await there.read("a") is None

    await eventually(is_gone, "the entry to expire")
    assert await here.put("b", bytes(60_000), 10)
