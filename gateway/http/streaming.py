"""A response that is sent while its content is still being read."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack

from fastapi import Response
from starlette.types import Receive, Scope, Send


class Streamed(Response):
    """Stops at the next chunk when the client disconnects.

    Starlette's StreamingResponse would cancel the running read instead. A read in a thread can't be cancelled, and
    would go on with a closed file.
    """

    def __init__(
        self, chunks: AsyncIterator[bytes], opening: AsyncExitStack, status: int, headers: Mapping[str, str]
    ) -> None:
        """Prepares a response that streams `chunks`.

        `opening` is closed after the response.
        """
        super().__init__(status_code=status)
        self.raw_headers = head_only(status, headers).raw_headers
        self._chunks = chunks
        self._opening = opening

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        gone = asyncio.create_task(disconnected(receive))
        try:
            await send({"type": "http.response.start", "status": self.status_code, "headers": self.raw_headers})
            left_bytes = int(self.headers.get("Content-Length", -1))
            last_byte = b""
            async for chunk in self._chunks:
                if gone.done():
                    return
                left_bytes -= len(chunk)
                if chunk and not left_bytes:
                    # After the last byte, a proxy reuses the connection. So that byte goes with the end of the
                    # response.
                    chunk, last_byte = chunk[:-1], chunk[-1:]
                await send({"type": "http.response.body", "body": chunk, "more_body": True})
            await send({"type": "http.response.body", "body": last_byte})
        finally:
            gone.cancel()
            await asyncio.wait([gone])
            await self._opening.aclose()


def head_only(status: int, headers: Mapping[str, str]) -> Response:
    """Returns a response without a body.

    Unlike Starlette's, it doesn't claim a length of 0 if the headers have none.
    """
    response = Response(status_code=status, headers=headers)
    if "Content-Length" not in headers and "content-length" not in headers:
        del response.headers["Content-Length"]
    return response


async def disconnected(receive: Receive) -> None:
    """Returns when the client has gone.

    Drops what it still sends.
    """
    while (await receive())["type"] != "http.disconnect":
        pass
