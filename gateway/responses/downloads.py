"""Streams a file from the object store to a client."""

from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Mapping
from contextlib import AsyncExitStack, aclosing

from common.ports.blob_store import CHUNK_BYTES
from gateway.http.streaming import Streamed
from gateway.images.fetch_content import Content, opened_in_parts
from gateway.limits import Limit
from gateway.state import Gateway

# Large reads are faster, but stay in memory while the client is slow. So only the first few downloads read this much at a time.
AHEAD_BYTES = 1024 * 1024
AHEAD_AT_ONCE = 32


async def download(
    gateway: Gateway,
    account: str,
    content: Content,
    part: range | None,
    headers: Mapping[str, str],
    *,
    afterwards: Callable[[], Awaitable[None]] | None = None,
) -> Streamed:
    """Opens the file, or a part of it, and returns the response that sends it. Raises ImageNotFound and Unavailable.

    `afterwards` is called when the download is over, however it ends."""
    limits = gateway.limits
    async with AsyncExitStack() as opening:
        if afterwards:
            opening.push_async_callback(afterwards)
        await opening.enter_async_context(limits.downloads.slot(account))
        read_bytes = AHEAD_BYTES if limits.downloads.running <= AHEAD_AT_ONCE else CHUNK_BYTES
        async with limits.transfers.slot(account):
            blob = await opening.enter_async_context(opened_in_parts(gateway.ports, content, part, read_bytes))
        chunks = await opening.enter_async_context(aclosing(_limited(blob.chunks, limits.transfers, account)))
        return Streamed(chunks, opening.pop_all(), 206 if part else 200, headers)


async def _limited(chunks: AsyncIterator[bytes], limit: Limit, account: str) -> AsyncGenerator[bytes, None]:
    """Holds a slot while a chunk is read, and not while it is sent."""
    while True:
        async with limit.slot(account):
            chunk = await anext(chunks, b"")
        if not chunk:
            return
        yield chunk
