"""TLS to servers that users chose, with the handshake in a thread.

OpenSSL decodes all of a server's certificates before it verifies one. With crafted keys that takes many seconds, and can't be
interrupted. On the event loop, it would stop everybody's pictures.
"""

import asyncio
import ssl
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import Executor
from functools import partial
from typing import Any, TypeVar

import httpcore

from common.adapters.threads import run_to_end

# All that is read from a server. Its certificates usually take a fifth of it.
MOST_BYTES = 32 * 1024
# After the handshake, the event loop decodes this much at a time. A server can send messages without end, such as session tickets.
PIECE_BYTES = 512
# A handshake may compute for so long in one piece. Its owner's next ones wait for the excess times this factor.
QUICK_SECONDS = 0.01
PAUSE_FACTOR = 20

T = TypeVar("T")


class Share:
    """What all calls of one owner may use: one thread at a time, with pauses, and a moment in each turn of the event loop."""

    def __init__(self, threads: Executor) -> None:
        self._threads = threads
        self._computing, self._reading = asyncio.Lock(), asyncio.Lock()

    async def give_way(self) -> None:
        """Lets only one of the owner's calls go on in each turn of the event loop."""
        async with self._reading:
            await asyncio.sleep(0)

    async def compute(self, work: Callable[[], None]) -> None:
        """Runs `work` in a thread, after the owner's earlier work and its pause."""
        seconds = 0.0

        def timed() -> None:
            nonlocal seconds
            began = time.thread_time()
            try:
                work()
            finally:
                seconds = time.thread_time() - began

        await self._computing.acquire()
        try:
            await run_to_end(self._threads, timed)
        finally:
            # The timer also keeps this object, so that the pause outlasts the owner's calls.
            asyncio.get_running_loop().call_later(PAUSE_FACTOR * max(0, seconds - QUICK_SECONDS), self._end_pause)

    def _end_pause(self) -> None:
        self._computing.release()


class TlsStream(httpcore.AsyncNetworkStream):
    """Raises httpcore's errors and ssl.SSLError."""

    def __init__(self, below: httpcore.AsyncNetworkStream, context: ssl.SSLContext, host: str | None, share: Share) -> None:
        self._below, self._share = below, share
        self._received, self._to_send = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._received, self._to_send, server_hostname=host)
        self._left = MOST_BYTES

    async def shake_hands(self) -> None:
        await self._until_done(partial(self._share.compute, self._tls.do_handshake), MOST_BYTES)

    async def read(self, max_bytes: int, timeout: float | None = None) -> bytes:
        async def decode() -> bytes:
            return self._tls.read(max_bytes)

        try:
            return await self._until_done(decode, PIECE_BYTES)
        except ssl.SSLEOFError:
            return b""

    async def write(self, buffer: bytes, timeout: float | None = None) -> None:
        if buffer:
            self._tls.write(buffer)
            await self._below.write(self._to_send.read())

    async def aclose(self) -> None:
        await self._below.aclose()

    def get_extra_info(self, info: str) -> Any:
        return self._below.get_extra_info(info)

    async def _until_done(self, attempt: Callable[[], Awaitable[T]], piece_bytes: int) -> T:
        """Repeats the attempt with more of the server's bytes until it succeeds. The last of a handshake is sent by `write`."""
        while True:
            try:
                return await attempt()
            except ssl.SSLWantReadError:
                if not self._left:
                    raise httpcore.RemoteProtocolError from None
            await self._below.write(self._to_send.read())
            if piece := await self._below.read(min(piece_bytes, self._left)):
                self._left -= len(piece)
                self._received.write(piece)
                await self._share.give_way()
            else:
                self._received.write_eof()
