"""A response that is sent while its content is still being read."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack

from fastapi import Response
from starlette.types import Receive, Scope, Send


class Streamed(Response):
    """Stops at the next chunk when the client disconnects.

    Starlette's StreamingResponse would cancel the running read instead. A read in a thread can't be cancelled, and would go on with
    a closed file."""

    def __init__(self, chunks: AsyncIterator[bytes], opening: AsyncExitStack, status: int, headers: Mapping[str, str]) -> None:
        """`opening` is closed after the response."""
        super().__init__(status_code=status, headers=headers)
        self._chunks, self._opening = chunks, opening

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        gone = asyncio.create_task(disconnected(receive))
        try:
            await send({"type": "http.response.start", "status": self.status_code, "headers": self.raw_headers})
            left_bytes, last_byte = int(self.headers["Content-Length"]), b""
            async for chunk in self._chunks:
                if gone.done():
                    return
                left_bytes -= len(chunk)
                if not left_bytes:
                    # After the last byte, a proxy reuses the connection. So that byte goes with the end of the response.
                    chunk, last_byte = chunk[:-1], chunk[-1:]
                await send({"type": "http.response.body", "body": chunk, "more_body": True})
            await send({"type": "http.response.body", "body": last_byte})
        finally:
            gone.cancel()
            await asyncio.wait([gone])
            await self._opening.aclose()


async def disconnected(receive: Receive) -> None:
    """Returns when the client has gone. Drops what it still sends."""
    while (await receive())["type"] != "http.disconnect":
        pass
