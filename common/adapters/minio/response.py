"""A response of the store.

If an object's body breaks off or stalls, it goes on from its offset, in the same object.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, nullcontext, suppress

from aiohttp import ClientResponse

from common.adapters.minio.retries import FAILURES

# How often a body may be asked for again without yielding a byte.
MAX_RESUMES = 2
# Repeats the request with these headers, or returns None if the budget is spent.
Repeat = Callable[[dict[str, str]], Awaitable[ClientResponse | None]]


class S3Response(AbstractAsyncContextManager["S3Response", None]):
    def __init__(self, response: ClientResponse, timeout_seconds: float, repeat: Repeat | None = None) -> None:
        self.status = response.status
        self.headers = response.headers
        self.content_length = response.content_length
        self._current = response
        self._timeout_seconds = timeout_seconds
        self._repeat = repeat
        self._read_bytes = 0

    async def __aexit__(self, *_: object) -> None:
        await self._current.__aexit__(None, None, None)

    def close(self) -> None:
        self._current.close()

    async def piece(self, max_bytes: int, resumes: int = MAX_RESUMES) -> bytes:
        """Returns the next bytes of the body, or none at its end.

        A body that can't be completed raises an error.
        """
        try:
            # If the whole body has arrived, there is nothing to wait for, and a timer would cost more than the read.
            async with nullcontext() if self._current.content.is_eof() else asyncio.timeout(self._timeout_seconds):
                piece = await self._current.content.read(max_bytes)
        except FAILURES:
            if not (resumes and await self._resume()):
                raise
            return await self.piece(max_bytes, resumes - 1)
        self._read_bytes += len(piece)
        return piece

    async def _resume(self) -> bool:
        self.close()
        etag = self.headers.get("ETag", "")
        part = re.match(r"bytes ([0-9]{1,19})-", self.headers.get("Content-Range", ""))
        if not (self._repeat and self.content_length and etag) or etag.startswith("W/"):
            return False
        start = int(part[1]) if part else 0
        rest = f"{start + self._read_bytes}-{start + self.content_length - 1}"
        with suppress(*FAILURES):
            if response := await self._repeat({"Range": f"bytes={rest}", "If-Match": etag}):
                # A store may ignore either header.
                found = response.headers.get("ETag"), response.headers.get("Content-Range", "").partition("/")[0]
                if (
                    found == (etag, f"bytes {rest}")
                    and response.content_length == self.content_length - self._read_bytes
                ):
                    self._current = response
                    return True
                response.close()
        return False
