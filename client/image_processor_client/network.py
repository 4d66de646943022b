"""Does the client's input and output, once for asyncio and once for threads.

The rest of this package is asynchronous code that awaits only the methods of `AsyncNetwork` or `BlockingNetwork`. The
methods of `BlockingNetwork` are coroutines too, but they block instead of suspending. So `run_blocking` can carry out
the same code without an event loop.
"""

import asyncio
import inspect
import threading
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any

import httpx

from image_processor_client.files import AsyncBody, Body
from image_processor_client.turns import FILES_AT_ONCE, REQUESTS_AT_ONCE, WAITS_AT_ONCE, TaskTurns, ThreadTurns


class AsyncNetwork:
    """Does the input and output of `AsyncClient`.

    The three kinds of turns work as semaphores. They limit how many requests, open files and long polls there are at
    once. `exclusive` is a lock, which keeps two callers from renewing the token together.
    """

    def __init__(self, http: httpx.AsyncClient) -> None:
        self.http = http
        self._lock = asyncio.Lock()
        self.request_turns = TaskTurns(REQUESTS_AT_ONCE)
        self.file_turns = TaskTurns(FILES_AT_ONCE)
        self.long_poll_turns = TaskTurns(WAITS_AT_ONCE)

    async def send(self, request: httpx.Request) -> httpx.Response:
        """Returns the response before its body is read."""
        return await self.http.send(request, stream=True)

    async def read(self, response: httpx.Response) -> bytes:
        return await response.aread()

    async def iter_body(self, response: httpx.Response) -> AsyncIterator[bytes]:
        async for chunk in response.aiter_bytes():
            yield chunk

    async def close_response(self, response: httpx.Response) -> None:
        await response.aclose()

    async def close(self) -> None:
        await self.http.aclose()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def call_user_function(self, function: Callable[[], Any]) -> Any:
        """Calls a user's function, which may be asynchronous."""
        result = function()
        return await result if inspect.isawaitable(result) else result

    async def run_slow[T](self, function: Callable[[], T]) -> T:
        """Runs a slow function in a thread, so that it doesn't block the event loop."""
        return await asyncio.to_thread(function)

    def request_content(self, body: Body) -> AsyncBody:
        """Returns the body in the form that this kind of httpx client can send."""
        return AsyncBody(body)

    @asynccontextmanager
    async def exclusive(self) -> AsyncIterator[None]:
        """Lets in one caller at a time."""
        async with self._lock:
            yield


class BlockingNetwork:
    """Does the input and output of `Client`. Each method is the blocking twin of the same method of `AsyncNetwork`."""

    def __init__(self, http: httpx.Client) -> None:
        self.http = http
        self._lock = threading.Lock()
        self.request_turns = ThreadTurns(REQUESTS_AT_ONCE)
        self.file_turns = ThreadTurns(FILES_AT_ONCE)
        self.long_poll_turns = ThreadTurns(WAITS_AT_ONCE)

    async def send(self, request: httpx.Request) -> httpx.Response:
        return self.http.send(request, stream=True)

    async def read(self, response: httpx.Response) -> bytes:
        return response.read()

    async def iter_body(self, response: httpx.Response) -> AsyncIterator[bytes]:
        for chunk in response.iter_bytes():
            yield chunk

    async def close_response(self, response: httpx.Response) -> None:
        response.close()

    async def close(self) -> None:
        self.http.close()

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251 - there is no event loop

    async def call_user_function(self, function: Callable[[], Any]) -> Any:
        return function()

    async def run_slow[T](self, function: Callable[[], T]) -> T:
        return function()

    def request_content(self, body: Body) -> Body:
        return body

    @asynccontextmanager
    async def exclusive(self) -> AsyncIterator[None]:
        with self._lock:
            yield


def run_blocking[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that never suspends, and returns its result.

    Such a coroutine runs to its end on the first `send`, and Python delivers its result in a StopIteration.
    """
    try:
        coroutine.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    finally:
        coroutine.close()
    raise RuntimeError("The coroutine waits for an event loop.")
