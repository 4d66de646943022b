"""A response that is sent while it is read."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack

from starlette.types import Message

from gateway.http.streaming import Streamed


async def test_the_last_byte_comes_only_with_the_end_of_the_response() -> None:
    """A proxy then gives the connection to another client, who must not wait for this one's turn."""
    sent: list[Message] = []

    async def chunks() -> AsyncIterator[bytes]:
        yield b"abc"
        yield b"def"

    async def send(message: Message) -> None:
        sent.append(message)

    response = Streamed(chunks(), AsyncExitStack(), 200, {"Content-Length": "6"})
    await response({}, asyncio.Queue[Message]().get, send)

    assert b"".join(message.get("body", b"") for message in sent) == b"abcdef"
    assert sent[-1]["body"]
    assert not sent[-1].get("more_body")
