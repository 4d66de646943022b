"""Reads the responses to a list's URLs in little memory.

httpx would keep the whole body of a redirect, and unpack each compressed piece at once, however large it becomes.
"""

import zlib
from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager

import httpx

from cli.importing.entry import BadFile
from common.errors import readable_size

PIECE_BYTES = 64 * 1024
MAX_ENCODINGS = 4
READABLE = ("gzip", "x-gzip", "deflate")
# Other values, such as UTF-8, are a server's mistake and say nothing about the body.
COMPRESSED = (*READABLE, "br", "zstd", "compress")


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


def content(response: httpx.Response, max_bytes: int) -> AsyncIterator[bytes]:
    """Returns the body without its Content-Encoding, in small pieces.

    The caller limits their sum. Raises BadFile.
    """
    names = [name.strip().lower() for name in response.headers.get_list("Content-Encoding", split_commas=True)]
    encodings = [name for name in names if name in COMPRESSED]
    if len(encodings) > MAX_ENCODINGS or not set(encodings) <= set(READABLE):
        named = ", ".join(encodings[: MAX_ENCODINGS + 1])
        raise BadFile(
            f"The response can't be unpacked (Content-Encoding: {named}). Download the file, and import its folder."
        )
    chunks = response.aiter_raw()
    for _ in encodings:
        chunks = _unpacked(chunks, max_bytes)
    return chunks


def check_size(size_bytes: int, max_bytes: int) -> None:
    if size_bytes > max_bytes:
        raise BadFile(
            f"The file is over {readable_size(max_bytes)}. If the service takes more, set MAX_FILE_BYTES here too."
        )


async def _unpacked(chunks: AsyncIterator[bytes], max_bytes: int) -> AsyncIterator[bytes]:
    unpacker = None
    pending = b""
    size_bytes = 0
    async for chunk in chunks:
        # Any amount of input can unpack to nothing, so it has a limit too. Packing makes a picture only a little
        # larger.
        size_bytes += len(chunk)
        check_size(size_bytes // 2, max_bytes)
        pending += chunk
        if unpacker is None:
            if len(pending) < 2:
                continue
            unpacker = zlib.decompressobj(_window_bits(pending))
        try:
            while not unpacker.eof and (piece := unpacker.decompress(pending, PIECE_BYTES)):
                pending = unpacker.unconsumed_tail
                yield piece
        except zlib.error as error:
            raise BadFile(f"The compressed response is damaged: {error}") from None
        pending = b""
    if unpacker is None or not unpacker.eof:
        raise BadFile("The compressed response is incomplete.")


def _window_bits(head: bytes) -> int:
    """Tells zlib whether a header of gzip or zlib comes first.

    Some servers send `deflate` without one (RFC 9110, 8.4.1.2).
    """
    has_header = head.startswith(b"\x1f\x8b") or (head[0] & 15 == zlib.DEFLATED and int.from_bytes(head[:2]) % 31 == 0)
    return 32 + zlib.MAX_WBITS if has_header else -zlib.MAX_WBITS
