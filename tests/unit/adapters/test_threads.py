import asyncio
import threading
import weakref

import pytest

from common.adapters.threads import Threads, run_to_end
from tests.support.polling import wait_until


async def test_a_cancelled_caller_waits_for_the_end_of_its_thread() -> None:
    begun = threading.Event()
    may_end = threading.Event()
    ended = threading.Event()

    def work() -> None:
        begun.set()
        may_end.wait(10)
        ended.set()

    caller = asyncio.create_task(run_to_end(None, work))
    await asyncio.to_thread(begun.wait, 10)
    caller.cancel()
    done, _ = await asyncio.wait([caller], timeout=0.05)
    assert not done

    may_end.set()
    with pytest.raises(asyncio.CancelledError):
        await caller
    assert ended.is_set()


async def test_a_cancelled_caller_is_cancelled_whatever_its_thread_raises() -> None:
    begun = threading.Event()
    may_end = threading.Event()

    def fail() -> None:
        begun.set()
        may_end.wait(10)
        raise OSError("too late to matter")

    caller = asyncio.create_task(run_to_end(None, fail))
    await asyncio.to_thread(begun.wait, 10)
    caller.cancel()
    may_end.set()

    with pytest.raises(asyncio.CancelledError):
        await caller


def running(name):
    return sum(each.name == name for each in threading.enumerate())


async def test_calls_one_after_another_share_a_thread_and_get_their_results_and_errors():
    threads = Threads(4, "in turn")

    assert [await threads.start(lambda number=number: number) for number in range(5)] == [0, 1, 2, 3, 4]
    with pytest.raises(ZeroDivisionError):
        await threads.start(lambda: 1 / 0)
    assert running("in turn") == 1


async def test_calls_that_hang_hold_up_no_other_until_all_threads_are_taken():
    threads = Threads(3, "hanging")
    may_end = threading.Event()
    ran = []
    hanging = [threads.start(may_end.wait) for _ in range(2)]
    assert await threads.start(lambda: "served") == "served"

    hanging.append(threads.start(may_end.wait))
    cancelled = threads.start(lambda: ran.append("cancelled"))
    queued = threads.start(lambda: ran.append("queued"))
    cancelled.cancel()
    assert running("hanging") == 3

    may_end.set()
    await asyncio.gather(*hanging, queued)
    assert ran == ["queued"]


async def test_an_idle_thread_keeps_no_result_and_ends_with_its_owner():
    threads = Threads(2, "forgotten")
    both = threading.Barrier(2)
    await asyncio.gather(threads.start(both.wait), threads.start(both.wait))
    result = weakref.ref(await threads.start(threading.Event))
    await asyncio.to_thread(wait_until, lambda: result() is None, "the result to be freed")

    del threads
    await asyncio.to_thread(wait_until, lambda: not running("forgotten"), "the threads to end")
