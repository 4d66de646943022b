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
# Some servers send these after a member of a gzip file.
_PADDING = b"\0\t\n\r "
# A gzip header may have 64 KiB of extra fields.
_OVERHEAD_BYTES = 128 * 1024


def compressions(content_encoding: str) -> list[str]:
    """Returns the compressions that a Content-Encoding names. Ignores other words, such as `utf-8`."""
    return [name for name in content_encoding.lower().replace(",", " ").split() if name in _COMPRESSED]


def is_compressed(content_encoding: str) -> bool:
    """Whether a Content-Encoding names a compression.

    Raises OriginFailed for a compression that `decompressed` can't read.
    """
    names = compressions(content_encoding)
    if len(names) > 1 or (names and names[0] not in _READ):
        raise OriginFailed("it responds with a compressed file (Content-Encoding), and only gzip is read")
    return bool(names)


async def decompressed(chunks: AsyncIterator[bytes]) -> AsyncGenerator[bytes]:
    """Decompresses one bounded piece at a time, so a reader that stops at its limit of size ends the work.

    Reads every member of a gzip file. Raises OriginFailed.
    """
    packed_bytes = unpacked_bytes = 0
    stream = zlib.decompressobj(_GZIP_OR_ZLIB)
    async for chunk in chunks:
        packed_bytes += len(chunk)
        rest = chunk
        while rest:
            if stream.eof:
                rest = rest.lstrip(_PADDING)
                if not rest:
                    break
                stream = zlib.decompressobj(_GZIP_OR_ZLIB)
            try:
                piece = stream.decompress(rest, CHUNK_BYTES)
            except zlib.error:
                raise OriginFailed("its compressed file (Content-Encoding) is damaged") from None
            rest = stream.unused_data if stream.eof else stream.unconsumed_tail
            if piece:
                unpacked_bytes += len(piece)
                yield piece
        # Any amount of input can unpack to nothing, which the reader's limit wouldn't stop. Packing makes a real file
        # only a little larger.
        if packed_bytes > 2 * unpacked_bytes + _OVERHEAD_BYTES:
            raise OriginFailed("its compressed file (Content-Encoding) unpacks to almost nothing")
    if not stream.eof:
        raise OriginFailed("its compressed file (Content-Encoding) breaks off")
