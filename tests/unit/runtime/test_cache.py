import asyncio
from contextlib import nullcontext

import pytest

from common.runtime.cache import Cache
from common.runtime.waiters import Waiters


async def put(cache, key, value, changes=None):
    async def read():
        return value

    return await cache.load(
        key, read, changes.waiting_for(key) if changes is not None else nullcontext(asyncio.Event())
    )


async def test_expired_value_is_only_available_as_stale():
    cache = Cache(10, 0, len)

    assert await put(cache, "a", "one") == "one"
    assert (cache.get("a"), cache.get_stale("a")) == (None, "one")


async def test_change_during_read_makes_value_stale():
    cache = Cache(10, 60, len)
    changes = Waiters()

    async def read():
        changes.wake("a")
        return "old"

    assert await cache.load("a", read, changes.waiting_for("a")) == "old"
    assert cache.get("a") is None


async def test_eviction_frees_bytes_and_unsubscribes():
    cache = Cache(6, 60, len)
    changes = Waiters()

    for key in "abac":
        await put(cache, key, "123", changes)

    assert [cache.get_stale(key) for key in "abc"] == ["123", None, "123"]
    assert changes.keys == {"a", "c"}


async def test_failed_read_unsubscribes():
    cache = Cache(6, 60, len)
    changes = Waiters()

    async def read():
        raise LookupError

    with pytest.raises(LookupError):
        await cache.load("a", read, changes.waiting_for("a"))
    assert not changes


@pytest.mark.parametrize("cause", ["invalidated", "replaced", "evicted", "expired"])
async def test_wait_ends_when_value_goes_stale(cause):
    cache = Cache(3, 0.01 if cause == "expired" else 3600, len)
    changes = Waiters()
    waiting = asyncio.create_task(cache.wait_until_stale("a", await put(cache, "a", "one", changes)))
    await asyncio.sleep(0)

    if cause != "expired":
        assert not waiting.done()
    if cause == "invalidated":
        changes.wake("a")
    elif cause != "expired":
        await put(cache, "a" if cause == "replaced" else "b", "two")

    await waiting
    assert cache.get("a") != "one"
