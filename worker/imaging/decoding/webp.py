"""Decodes WebP, lossy and lossless, still and animated. libwebp puts the frames together."""

import struct
from collections.abc import Iterator
from typing import Any

from PIL import Image, _webp

from common.domain.processing import Processing
from common.formats.webp import WebpHeader
from worker.imaging.decoding.colour import profile_in, to_srgb
from worker.imaging.decoding.damage import Damaged, errors_as_damage
from worker.imaging.decoding.picture import Frame, check_memory, mapped, still, turned_upright
from worker.imaging.decoding.webp_photo import decode_photo, load_libwebp

# For libwebp's two canvases, and later for the frame that is being decoded and the copy that is returned.
_BYTES_PER_PIXEL = 8


def decode_webp(data: bytes, header: WebpHeader, processing: Processing) -> Iterator[Frame]:
    profile = profile_in(data[header.profile[1] : header.profile[2]] if header.profile else None)
    if header.photo and (library := load_libwebp()):
        _, start, end = header.photo
        in_colour = processing.needs_colours or profile is not None
        photo = decode_photo(library, _file_of(data[start - 8 : end]), header.size, in_colour=in_colour)
        return still(to_srgb(photo, profile), header.orientation)
    memory = _BYTES_PER_PIXEL * header.size[0] * header.size[1]
    check_memory(memory)
    decoder = _libwebps_decoder(_file_of(data[12 : header.end]))
    size, _, _, frames, mode = decoder.get_info()
    if (size, frames) != (header.size, header.frames):
        raise Damaged("its parts do not agree")
    check_memory(memory)
    return (
        Frame(image=turned_upright(to_srgb(image, profile), header.orientation), duration_ms=duration_ms)
        for image, duration_ms in _composed(decoder, header, mode == "RGBA" or header.has_holes)
    )


def _libwebps_decoder(webp: bytes) -> Any:
    """Pillow's public reader would hold every frame in memory three times."""
    with errors_as_damage():
        return _webp.WebPAnimDecoder(webp)


def _file_of(chunks: bytes) -> bytes:
    """Returns a file with the right length in its header. libwebp refuses a wrong one, even if only metadata are missing."""
    fill = len(chunks) % 2
    return b"".join((b"RIFF", struct.pack("<I", 4 + len(chunks) + fill), b"WEBP", chunks, bytes(fill)))


def _composed(decoder: Any, header: WebpHeader, has_alpha: bool) -> Iterator[tuple[Image.Image, int]]:
    """Yields each frame, and for how many milliseconds it is shown."""
    begin = 0
    for number in range(header.frames):
        with errors_as_damage():
            pixels, end = decoder.get_next()
        if number + 1 == header.frames:
            del decoder  # and its canvases
        image = mapped("RGBA" if has_alpha else "RGB", header.size, pixels)
        del pixels
        yield image, (end - begin) % (1 << 32)  # libwebp's clock overflows after 25 days
        begin = end
