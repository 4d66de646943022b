"""An HTTP transport for hundreds of clients at once.

For each request, httpx's pool does work that grows with the square of its connections. That would slow a chaos run
down.
It also leaves connections open if a request is cancelled while the pool closes several.
"""

import asyncio
from collections import defaultdict

import httpx

from tests.support.chaos.system import NO_CERTIFICATES

AT_ONCE = 400


class Connections(httpx.AsyncBaseTransport):
    """Gives each request a pool of one connection, which a later request uses again.

    Responses aren't streamed.
    """

    def __init__(self) -> None:
        self._idle: defaultdict[bytes, list[httpx.AsyncHTTPTransport]] = defaultdict(list)
        self._slots = asyncio.Semaphore(AT_ONCE)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        async with self._slots:
            idle = self._idle[request.url.netloc]
            pool = idle.pop() if idle else httpx.AsyncHTTPTransport(verify=NO_CERTIFICATES)
            try:
                response = await pool.handle_async_request(request)
                await response.aread()
                return response
            finally:
                idle.append(pool)

    async def aclose(self) -> None:
        # A run cancels its clients after a time limit, which may pass just now.
        await asyncio.shield(asyncio.gather(*(pool.aclose() for pools in self._idle.values() for pool in pools)))
