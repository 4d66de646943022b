"""Runs blocking calls in threads."""

import asyncio
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import Executor
from contextlib import suppress
from queue import SimpleQueue
from typing import Any, NamedTuple

# An object store's threads: more than the gateway lets one caller use. A thread starts when it is first needed.
THREADS = 64


class _Call(NamedTuple):
    """A thread only reads `future`, and passes the outcome to `settle` on the event loop."""

    function: Callable[[], Any]
    future: asyncio.Future[Any]
    settle: Callable[[asyncio.Future[Any], Any, BaseException | None], None]


class Threads:
    """Up to `count` threads for the short calls that each picture needs, such as reading a small file.

    With a ThreadPoolExecutor, the locks and the second future of each call would take longer than the call itself.
    The threads start when they are needed, and end with this object or at `close`.
    """

    def __init__(self, count: int, name: str) -> None:
        self._count = count
        self._name = name
        self._started = 0
        self._unfinished = 0
        self._calls: SimpleQueue[_Call | None] = SimpleQueue()
        self.close = weakref.finalize(self, self._calls.put, None)

    def start[T](self, function: Callable[[], T]) -> asyncio.Future[T]:
        """Returns the call's future. A call that is cancelled before it begins is skipped."""
        if not self.close.alive:
            raise RuntimeError(f"the threads for {self._name} have ended")
        if self._started <= self._unfinished and self._started < self._count:
            threading.Thread(target=_serve, args=[self._calls], name=self._name, daemon=True).start()
            self._started += 1
        self._unfinished += 1
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._calls.put(_Call(function, future, self._settle))
        return future

    def _settle(self, future: asyncio.Future[Any], result: object, error: BaseException | None) -> None:
        self._unfinished -= 1
        if future.cancelled():
            return
        if error is None:
            future.set_result(result)
        else:
            future.set_exception(error)


def _serve(calls: SimpleQueue[_Call | None]) -> None:
    while call := calls.get():
        _run(call)
        del call  # or an idle thread would keep the call's picture, and its `Threads`
    calls.put(None)  # for the next thread


def _run(call: _Call) -> None:
    loop = call.future.get_loop()
    with suppress(RuntimeError):  # the event loop has ended
        try:
            result = None if call.future.cancelled() else call.function()
        except BaseException as error:  # noqa: BLE001 - the caller gets it
            loop.call_soon_threadsafe(call.settle, call.future, None, error)
        else:
            loop.call_soon_threadsafe(call.settle, call.future, result, None)


async def run_to_end[T](threads: Executor | None, call: Callable[[], T]) -> T:
    """Runs the call in one of the `threads` (None: the event loop's own), and returns its result.

    A thread can't be stopped. So a caller that is cancelled first waits for the end of the call. Then nothing runs on
    behind its back, and whatever the call has opened can be closed.
    """
    return await wait_to_end(asyncio.get_running_loop().run_in_executor(threads, call))


async def wait_to_end[T](running: asyncio.Future[T]) -> T:
    """Returns the result.

    A caller that is cancelled doesn't cancel `running`, but first waits for its end.
    """
    try:
        return await asyncio.shield(running)
    except asyncio.CancelledError:
        await asyncio.wait([running])
        # Otherwise the event loop would log the exception as never retrieved.
        running.exception()
        raise
