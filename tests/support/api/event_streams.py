"""Reads the stream of events."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Any

from tests.support.api.gateway import ALICE, World
from tests.support.polling import eventually

EVENTS = "/api/v1/events"


class Stream:
    """What a client receives.

    `status` and `headers` are those of the response.
    """

    def __init__(self) -> None:
        self.status = 0
        self.first: str | None = None
        self.headers: dict[str, str] = {}
        self.gone = asyncio.Event()
        self.parts: asyncio.Queue[str | None] = asyncio.Queue()
        # Parts that were sent before another task could run.
        self.most_in_a_turn = 0
        self._in_this_turn: list[Any] = []

    async def receive(self) -> dict[str, Any]:
        await self.gone.wait()
        return {"type": "http.disconnect"}

    async def send(self, message: Any) -> None:
        if message["type"] == "http.response.start":
            self.status = message["status"]
            self.headers = {name.decode().lower(): value.decode() for name, value in message["headers"]}
        else:
            self._in_this_turn.append(message)
            self.most_in_a_turn = max(self.most_in_a_turn, len(self._in_this_turn))
            asyncio.get_running_loop().call_soon(self._in_this_turn.clear)
            self.parts.put_nowait(bytes(message["body"]).decode() if message.get("more_body") else None)

    async def part(self) -> str | None:
        """Returns the next part of the body, or None at its end."""
        async with asyncio.timeout(5):
            return await self.parts.get()

    async def ids(self, count: int) -> list[str]:
        found: list[str] = []
        while len(found) < count:
            part = await self.part()
            assert part is not None
            found += [line.removeprefix("id: ") for line in part.splitlines() if line.startswith("id: ")]
        return found


@asynccontextmanager
async def stream(world: World, headers: Mapping[str, str] = ALICE, query: str = "") -> AsyncIterator[Stream]:
    """httpx would wait for the end of the response."""
    client = Stream()
    scope = {
        "type": "http",
        "http_version": "1.1",
        "method": "GET",
        "scheme": "http",
        "path": EVENTS,
        "raw_path": EVENTS.encode(),
        "query_string": query.encode(),
        "headers": [(name.lower().encode(), value.encode()) for name, value in headers.items()],
        "server": ("gateway", 80),
        "client": ("127.0.0.1", 1),
        "root_path": "",
    }
    responding = asyncio.create_task(world.app(scope, client.receive, client.send))

    async def has_begun() -> bool:
        return client.status > 0

    try:
        await eventually(has_begun, "the answer to begin")
        if client.status == 200:
            client.first = await client.part()
        yield client
    finally:
        client.gone.set()
        async with asyncio.timeout(5):
            await responding
