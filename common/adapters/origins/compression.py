"""Removes a response's Content-Encoding.

Some servers compress whatever is asked, and buckets send what was stored.
"""

import zlib
from collections.abc import AsyncGenerator, AsyncIterator

from common.errors import OriginFailed
from common.ports.blob_store import CHUNK_BYTES

_READ = ("gzip", "x-gzip", "deflate")
_COMPRESSED = (*_READ, "br", "zstd", "compress")
_GZIP_OR_ZLIB = zlib.MAX_WBITS | 32


def is_compressed(content_encoding: str) -> bool:
    """Whether a Content-Encoding names a compression.

    Raises OriginFailed for a compression that `decompressed` can't read.
    Ignores other words, such as `utf-8`.
    """
    names = [name for name in content_encoding.lower().replace(",", " ").split() if name in _COMPRESSED]
    if len(names) > 1 or (names and names[0] not in _READ):
        raise OriginFailed("it responds with a compressed file (Content-Encoding), and only gzip is read")
    return bool(names)


async def decompressed(chunks: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
    """Decompresses one bounded piece at a time, so a reader that stops at its limit of size ends the work.

    Raises OriginFailed.
    """
    stream = zlib.decompressobj(_GZIP_OR_ZLIB)
    async for chunk in chunks:
        rest = chunk
        while rest:
            if stream.eof:
                stream = zlib.decompressobj(_GZIP_OR_ZLIB)
            try:
                piece = stream.decompress(rest, CHUNK_BYTES)
            except zlib.error:
                raise OriginFailed("its compressed file (Content-Encoding) is damaged") from None
            rest = stream.unused_data if stream.eof else stream.unconsumed_tail
            if piece:
                yield piece
    if not stream.eof:
        raise OriginFailed("its compressed file (Content-Encoding) breaks off")
