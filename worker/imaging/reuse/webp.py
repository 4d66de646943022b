"""Copies the chunks with a WebP's pixels.

Source: RFC 9649, section 2.
"""

from PIL import Image

from common.formats import Limits, Size
from common.formats.header import FileBytes
from common.formats.webp import WebpHeader, chunks_between, riff_chunk
from worker.imaging.encoding.profile_tag import extended_webp
from worker.imaging.reuse.checks import SPARE_BYTES, decoded, has_invisible_colours, require, shows

_LOSSY = b"VP8 "
_LOSSLESS = b"VP8L"
_ALPHA = b"ALPH"
_FRAME = b"ANMF"
_FIRST_CHUNK_AT = 12
_HAS_ALPHA = 0x10


def bare_webp(data: bytes, header: WebpHeader, image: Image.Image) -> bytes:
    """Returns the WebP with only its picture.

    Raises NotReusable for a second picture, for bytes behind a stream inside its chunk, and for colours under full
    transparency.
    """
    found = chunks_between(FileBytes(header.kind, data, Limits()), _FIRST_CHUNK_AT, header.end)
    chunks = [(name, data[start:end]) for name, start, end in found if name in (_LOSSY, _LOSSLESS, _ALPHA, _FRAME)]
    require([name for name, _ in chunks] in ([_LOSSY], [_LOSSLESS], [_ALPHA, _LOSSY]))
    streams = dict(chunks)
    require(not has_invisible_colours(image, is_lossy=_LOSSY in streams))
    for name, stream in chunks:
        if len(stream) > 2 * SPARE_BYTES:
            require(decoded(_file_of(streams | {name: stream[:-SPARE_BYTES]}, header.size), header.size) is None)
    bare = _file_of(streams, header.size)
    # The original's flags may have switched off a transparency that its streams have.
    require(header.photo or shows(bare, image))
    return bare


def _file_of(streams: dict[bytes, bytes], size: Size) -> bytes:
    chunks = [riff_chunk(name, stream) for name, stream in streams.items()]
    return extended_webp(_HAS_ALPHA, size, *chunks) if _ALPHA in streams else riff_chunk(b"RIFF", b"WEBP", *chunks)
