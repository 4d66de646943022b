import asyncio

import pytest

from common.runtime.coalescer import Coalescer


async def test_overlapping_callers_share_one_task_per_key():
    calls = []

    async def work(key):
        calls.append(key)
        return key.upper()

    coalescer = Coalescer(work)

    assert await asyncio.gather(*map(coalescer.run, "aba")) == ["A", "B", "A"]
    assert await coalescer.run("a") == "A"
    assert calls == ["a", "b", "a"]
    assert not coalescer.tasks


async def test_all_callers_get_the_error():
    async def work(key):
        raise LookupError(key)

    first, second = await asyncio.gather(*map(Coalescer(work).run, "aa"), return_exceptions=True)

    assert isinstance(first, LookupError)
    assert first is second


async def test_cancelled_caller_does_not_affect_others():
    finish = asyncio.Event()
    coalescer = Coalescer(lambda _: finish.wait(), cancel_abandoned=True)
    leaving, staying = (asyncio.create_task(coalescer.run("a")) for _ in range(2))
    await asyncio.sleep(0)

    leaving.cancel()
    await asyncio.wait([leaving])
    finish.set()

    assert await staying is True


@pytest.mark.parametrize("cancel_abandoned", [False, True])
async def test_abandoned_task_is_cancelled_only_on_request(cancel_abandoned):
    coalescer = Coalescer(lambda key: asyncio.sleep(0, key), cancel_abandoned=cancel_abandoned)

    with coalescer.join("a") as abandoned:
        pass

    assert await coalescer.run("a") == "a"
    assert abandoned.cancelled() is cancel_abandoned
