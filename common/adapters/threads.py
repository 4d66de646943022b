"""Runs blocking calls in threads. The object stores read their objects in this way, a chunk at a time."""

import asyncio
import hashlib
import time
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from concurrent.futures import Executor
from contextlib import aclosing, asynccontextmanager, closing
from functools import partial
from pathlib import Path
from typing import Generic, Protocol, TypeVar

from common.errors import Unavailable
from common.ports.blob_store import CHUNK_BYTES, Blob, Bucket

T = TypeVar("T")

# Of an object store. More than the gateway lets one caller use. A thread starts when it is first needed.
THREADS = 64
FETCHED_BYTES = 256 * 1024


async def run_to_end(threads: Executor | None, call: Callable[[], T]) -> T:
    """Runs the call in one of the `threads` (None: the event loop's own), and returns its result.

    A thread can't be stopped. So a caller that is cancelled first waits for the end of the call. Then nothing runs on behind its
    back, and whatever the call has opened can be closed."""
    running = asyncio.get_running_loop().run_in_executor(threads, call)
    try:
        return await asyncio.shield(running)
    except asyncio.CancelledError:
        await asyncio.wait([running])
        # Otherwise the event loop would log the exception as never retrieved.
        running.exception()
        raise


class Timed(Generic[T]):
    """A call that notes how much CPU time its thread took, also if it raises."""

    def __init__(self, call: Callable[[], T]) -> None:
        self._call = call
        self.cpu_seconds = 0.0

    def __call__(self) -> T:
        began = time.thread_time()
        try:
            return self._call()
        finally:
            self.cpu_seconds = time.thread_time() - began


class Opened(Protocol):
    """A file, or anything else that is read like one."""

    def read(self, size_bytes: int = ..., /) -> bytes: ...
    def close(self) -> None: ...


class ObjectReader(ABC):
    @abstractmethod
    def _opened(self, bucket: Bucket, key: str, part: range | None) -> tuple[Opened, int]:
        """Opens the object, or a part of it, and returns how many bytes will follow. Blocks."""

    @abstractmethod
    async def _call(self, call: Callable[[], T]) -> T:
        """Runs a blocking call in a thread, and translates its errors."""

    async def fetch(self, bucket: Bucket, key: str, target: Path) -> str:
        def copy() -> str:
            (origin, _), digest = self._opened(bucket, key, None), hashlib.sha256()
            with closing(origin), target.open("wb", CHUNK_BYTES) as file:
                while chunk := origin.read(FETCHED_BYTES):
                    digest.update(chunk)
                    file.write(chunk)
            return digest.hexdigest()

        return await self._call(copy)

    @asynccontextmanager
    async def open(self, bucket: Bucket, key: str, part: range | None = None, read_bytes: int = CHUNK_BYTES) -> AsyncIterator[Blob]:
        # A list, because a caller that is cancelled doesn't get the result, but still has to close the object.
        opened: list[Opened] = []

        def begin() -> int:
            origin, size = self._opened(bucket, key, part)
            opened.append(origin)
            return size

        try:
            size = await self._call(begin)
            async with aclosing(self._chunks(opened[0], size, read_bytes)) as chunks:
                yield Blob(size_bytes=size, chunks=chunks)
        finally:
            for origin in opened:
                origin.close()

    async def _chunks(self, origin: Opened, size: int, read_bytes: int) -> AsyncGenerator[bytes, None]:
        while size:
            read = await self._call(partial(origin.read, min(read_bytes, size)))
            if not read:
                raise Unavailable("object store", f"an object ended {size} bytes early")
            size -= len(read)
            for start in range(0, len(read), CHUNK_BYTES):
                yield read[start : start + CHUNK_BYTES]
