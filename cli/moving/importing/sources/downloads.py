"""Reads the responses to a list's URLs in little memory.

httpx would keep the whole body of a redirect, and unpack each compressed piece at once, however large it becomes.
"""

from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager
from pathlib import Path

import httpx

from cli.moving.importing.entry import BadFile
from common.adapters.compression import decompressed, is_compressed
from common.errors import OriginFailed, readable_size

# A download fails if the server sends nothing for this long.
SILENCE_SECONDS = 30


@asynccontextmanager
async def get(http: httpx.AsyncClient, url: str) -> AsyncIterator[httpx.Response]:
    """Follows redirects without reading their bodies.

    Raises BadFile and httpx's errors.
    """
    request = http.build_request("GET", url)
    for _ in range(1 + http.max_redirects):
        async with aclosing(await http.send(request, stream=True, follow_redirects=False)) as response:
            if response.next_request is None:
                yield response
                return
            request = response.next_request
    raise BadFile(f"The URL redirects more than {http.max_redirects} times. Give the picture's own URL.")


async def content(response: httpx.Response) -> AsyncIterator[bytes]:
    """Yields the body without its Content-Encoding, in small pieces.

    The caller limits their sum. Raises BadFile.
    """
    chunks = response.aiter_raw()
    try:
        if is_compressed(response.headers.get("Content-Encoding", "")):
            chunks = decompressed(chunks)
        async for chunk in chunks:
            yield chunk
    except OriginFailed as error:
        raise BadFile(f"The URL can't be read: {error.reason}. Download the file, and import its folder.") from None


def check_size(size_bytes: int, max_bytes: int) -> None:
    if size_bytes > max_bytes:
        raise BadFile(
            f"The file is over {readable_size(max_bytes)}. If the service takes more, set MAX_FILE_BYTES here too."
        )


async def write_chunks(chunks: AsyncIterator[bytes], target: Path, max_bytes: int, head: bytes = b"") -> Path:
    """Writes `head` and the chunks to `target`, and returns it. Raises BadFile beyond `max_bytes`."""
    with target.open("wb") as file:
        file.write(head)
        async for chunk in chunks:
            check_size(file.tell() + len(chunk), max_bytes)
            file.write(chunk)
    return target
