"""Encodes animated WebP.

A frame has only the blocks that change, and equal frames in a row become one.

libwebp compresses each frame, but its encoder of animations isn't used. That compares a frame with the one before and
overlooks small differences, so it loses a slow fade unless it often writes a whole frame. Source: RFC 9649, section
2.7.
"""

import io
import struct
import zlib
from collections.abc import Iterator
from dataclasses import dataclass

from PIL import Image, ImageChops

from common.domain.processings.encoder_effort import Effort
from common.formats.header import Box
from common.formats.webp import riff_chunk
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding.frame_differences import (
    ONE_PIXEL,
    above,
    changed_box,
    distance,
    share,
    shown_ms,
    with_holes,
)
from worker.imaging.encoding.preparation import has_alpha, with_colours_spread
from worker.imaging.encoding.webp import encode_webp

# With 6, a frame with holes takes ten times as long.
_METHODS = {Effort.NORMAL: 2, Effort.HIGH: 5}
# Without loss, libwebp's quality is a measure of effort.
_LOSSLESS = {Effort.NORMAL: {"method": 1, "quality": 20}, Effort.HIGH: {"method": 4, "quality": 60}}
# Text and drawings may be smaller without loss. That is tried for frames with at most so many colours.
_FEW_COLOURS = {Effort.NORMAL: 255, Effort.HIGH: 4096}
# What lossy coding smears stays within blocks of this size. They are replaced as a whole, so that nothing leaves a
# trace.
_BLOCK = 8
# Holes save bytes if less than this share of a frame's rectangle changes.
_SPARSE = 0.8
_MOVES = 0x02
_HAS_ALPHA = 0x10
_REPLACES = 0x02
_RIFF_BYTES = 12
_VP8X_BYTES = 18
_MAX_LOOPS = 65_535
# In milliseconds: of one frame, 24 bits, and of the clock in libwebp's decoder.
_MAX_FIELD = (1 << 24) - 1
_MAX_IN_ALL = (1 << 31) - 1


@dataclass(slots=True)
class _Patch:
    box: Box
    chunks: bytes
    has_holes: bool = False
    duration_ms: int = 0

    def written(self) -> bytes:
        left, top, right, bottom = self.box
        numbers = _three_bytes(left // 2, top // 2, right - left - 1, bottom - top - 1, self.duration_ms)
        return riff_chunk(b"ANMF", numbers, bytes([0 if self.has_holes else _REPLACES]), self.chunks)


def write_animated_webp(
    output: io.BytesIO, frames: Iterator[Frame], count: int, loops: int, quality: int | None, effort: Effort
) -> None:
    """Without a quality, nothing is lost."""
    patches: list[_Patch] = []
    sent: Image.Image | None = None
    flags = _MOVES
    checksum = 0
    for frame in frames:
        image = frame.image
        duration_ms = min(frame.duration_ms, _MAX_FIELD, _MAX_IN_ALL // count)
        before = checksum
        checksum = zlib.crc32(image.tobytes())
        if sent is None:
            sent = image.copy()
            patch = _Patch((0, 0, *image.size), _smallest(image, quality, effort))
        elif changes := _changes(sent, image, quality, effort):
            patch = changes
        elif (
            checksum == before
            and (together_ms := shown_ms(patches[-1].duration_ms) + shown_ms(duration_ms)) <= _MAX_FIELD
        ):
            patches[-1].duration_ms = together_ms
            continue
        else:
            patch = _Patch(ONE_PIXEL, _smallest(image.crop(ONE_PIXEL), quality, effort))
        patch.duration_ms = duration_ms
        patches.append(patch)
        flags |= _HAS_ALPHA if patch.has_holes or has_alpha(image) else 0
    _, _, width, height = patches[0].box
    canvas = riff_chunk(b"VP8X", struct.pack("<I", flags), _three_bytes(width - 1, height - 1))
    animation = riff_chunk(b"ANIM", struct.pack("<4xH", min(loops, _MAX_LOOPS)))
    output.write(riff_chunk(b"RIFF", b"WEBP", canvas, animation, *(patch.written() for patch in patches)))


def _changes(sent: Image.Image, image: Image.Image, quality: int | None, effort: Effort) -> _Patch | None:
    """Returns the blocks in which the picture differs visibly from what was sent so far, if any.

    It also draws them on `sent`.
    """
    found = _changed_blocks(sent, image, tolerance=0 if quality is None else min(6, (100 - quality) // 5))
    if found is None:
        return None
    box, blocks = found
    part = image.crop(box)
    layer = with_holes(part, blocks) if share(blocks) < _SPARSE else None
    choices = [_Patch(box, _smallest(layer, quality, effort), has_holes=True)] if layer else []
    if not choices or (effort is Effort.HIGH and share(blocks) > 1 - _SPARSE):
        choices.append(_Patch(box, _smallest(part, quality, effort)))
    patch = min(choices, key=lambda choice: len(choice.chunks))
    sent.paste(part, box, blocks if patch.has_holes else None)
    return patch


def _changed_blocks(sent: Image.Image, image: Image.Image, tolerance: int) -> tuple[Box, Image.Image] | None:
    """Returns the rectangle around the blocks that differ, and their mask.

    A block differs if a colour does by more than the tolerance, or alpha at all.
    """
    box = changed_box(sent, image)
    if box is None:
        return None
    left = box[0] - box[0] % _BLOCK
    top = box[1] - box[1] % _BLOCK
    old, new = (each.crop((left, top, *box[2:])) for each in (sent, image))
    changed = above(distance(old, new), tolerance)
    if has_alpha(image):
        changed = ImageChops.lighter(changed, above(distance(old.getchannel("A"), new.getchannel("A"))))
    grid = above(changed.reduce(_BLOCK))
    blocks = grid.resize((grid.width * _BLOCK, grid.height * _BLOCK), Image.Resampling.NEAREST)
    inner = blocks.crop((0, 0, min(blocks.width, image.width - left), min(blocks.height, image.height - top))).getbbox()
    if inner is None:
        return None
    return (left + inner[0], top + inner[1], left + inner[2], top + inner[3]), blocks.crop(inner)


def _smallest(image: Image.Image, quality: int | None, effort: Effort) -> bytes:
    if quality is None:
        return _coded(image, lossless=True, **_LOSSLESS[effort])
    lossy = _coded(with_colours_spread(image), quality=quality, method=_METHODS[effort], exact=True)
    # A gray photo has few colours, too.
    if (effort is Effort.NORMAL and image.mode in ("L", "LA")) or not image.getcolors(_FEW_COLOURS[effort]):
        return lossy
    return min(_coded(image, lossless=True, **_LOSSLESS[effort]), lossy, key=len)


def _coded(image: Image.Image, **options: int) -> bytes:
    """Returns the chunks with the pixels of a still WebP."""
    chunks = encode_webp(image, **options)[_RIFF_BYTES:]
    return chunks[_VP8X_BYTES:] if chunks.startswith(b"VP8X") else chunks


def _three_bytes(*numbers: int) -> bytes:
    return b"".join(number.to_bytes(3, "little") for number in numbers)
