"""Checks what a JPEG's blocks hold beyond its right and bottom edge.

An encoder fills them with one colour, or repeats the edge. A crop without loss leaves a part of the larger picture
there. Source: ITU-T T.81, A.2.4 (completion of partial units) and B.2 (segments).
"""

import struct
from collections.abc import Collection, Iterator
from statistics import fmean

from PIL import Image

from common.formats import Size
from common.formats.jpeg import FRAMES, SCAN, JpegHeader
from worker.imaging.decoding.jpeg_drawing import Feed
from worker.imaging.decoding.jpeg_scans import ceil_div
from worker.imaging.decoding.picture import blank, pillows_decoder
from worker.imaging.reuse.checks import require

Piece = tuple[bytes, bytes]
"""A segment or a restart marker, and the coded data that follow it."""
QUANTIZATION_TABLES = 0xDB
RESTARTS = range(0xD0, 0xD8)
END = b"\xff\xd9"
_BLOCK = 8
# Lossy coding makes padding vary by a few levels, plus noise. The noise grows with the mean quantization step, and with
# the contrast of the block's visible part.
_ROUNDING_LEVELS = 6
_NOISE_PER_STEP = 2.5
_NOISE_PER_CONTRAST = 1.5


def check_edges(pieces: list[Piece], header: JpegHeader) -> None:
    """Checks that all that lies beyond the picture's edges is flat, or repeats the edge.

    Raises NotReusable.
    """
    samplings = header.samplings if len(header.samplings) > 1 else dict.fromkeys(header.samplings, (1, 1))
    across, down = map(max, zip(*samplings.values(), strict=True))
    scales = {name: (across // own[0], down // own[1]) for name, own in samplings.items()}
    # A scan of one component has only the blocks that touch the picture. Other scans have whole units.
    alone = {segment[5] for segment, _ in pieces if segment[1] == SCAN and segment[4] == 1}
    sizes = {name: _coded_size(header.size, scales[name] if name in alone else (across, down)) for name in scales}
    steps = _mean_steps(pieces)
    for size in set(sizes.values()) - {header.size}:
        names = [name for name in sizes if sizes[name] == size]
        image = blank("L" if len(sizes) == 1 else "YCbCr", size)
        # This gives the components neither converted nor interpolated. It is inexact near quality 100, where padding
        # may then be refused. But such a file shrinks when it is encoded again.
        feed = Feed(pillows_decoder("jpeg", image, image.mode, image.mode, 1, 1))
        require(feed.takes(b"".join(_enlarged(pieces, size, names))))
        for name in names:
            _check_component(image, list(sizes).index(name), header.size, scales[name], steps[name])


def _coded_size(size: Size, blocks: Size) -> Size:
    width, height = (ceil_div(side, _BLOCK * count) * _BLOCK * count for side, count in zip(size, blocks, strict=True))
    return width, height


def _mean_steps(pieces: list[Piece]) -> dict[int, float]:
    """Returns the mean of each component's quantization table."""
    means: dict[int, float] = {}
    for tables in (segment[4:] for segment, _ in pieces if segment[1] == QUANTIZATION_TABLES):
        at = 0
        while at < len(tables):
            layout = ">64H" if tables[at] >> 4 else "64B"
            number = tables[at] & 15
            mean = fmean(struct.unpack_from(layout, tables, at + 1))
            means[number] = min(mean, means.get(number, mean))
            at += 1 + struct.calcsize(layout)
    (frame,) = (segment for segment, _ in pieces if segment[1] in FRAMES)
    return {name: means[number] for name, number in zip(frame[10::3], frame[12::3], strict=True)}


def _enlarged(pieces: list[Piece], size: Size, names: Collection[int]) -> Iterator[bytes]:
    """Yields a file that announces this size, with only the scans that have one of these components."""
    is_wanted = True
    for segment, coded in pieces:
        if segment[1] not in RESTARTS:
            is_wanted = segment[1] != SCAN or any(name in names for name in segment[5:-3:2])
        if segment[1] in FRAMES:
            yield segment[:5] + struct.pack(">2H", size[1], size[0]) + segment[9:]
        elif is_wanted:
            yield from (segment, coded)
    yield END


def _check_component(image: Image.Image, band: int, shown: Size, scale: Size, step: float) -> None:
    """Checks both edges.

    `scale`: how many pixels one sample covers. The corner counts as part of the bottom edge.
    """
    left, top = ((side - 1) // (_BLOCK * each) * _BLOCK * each for side, each in zip(shown, scale, strict=True))
    right = image.crop((left, 0, image.width, shown[1])).getchannel(band).reduce(scale)
    bottom = image.crop((0, top, *image.size)).getchannel(band).reduce(scale).transpose(Image.Transpose.TRANSPOSE)
    for strip, pixels, each in ((right, shown[0] - left, scale[0]), (bottom, shown[1] - top, scale[1])):
        samples = strip.tobytes()
        width = strip.width
        visible = ceil_div(pixels, each)
        lines = [samples[at : at + width] for at in range(0, len(samples), width)]
        for at in range(0, len(lines), _BLOCK):
            # A sample that covers several visible pixels is their mean, so the repeated pixel first shows in the next
            # sample.
            _check_blocks(lines[at : at + _BLOCK], visible, ceil_div(pixels - 1, each), step)


def _check_blocks(lines: list[bytes], visible: int, edge: int, step: float) -> None:
    """Checks one row of blocks.

    Each line begins with `visible` samples, and padding may repeat the one at the index `edge`.
    """
    seen = b"".join(line[:visible] for line in lines)
    for start in range(visible // _BLOCK * _BLOCK, len(lines[0]), _BLOCK):
        parts = [line[max(start, visible) : start + _BLOCK] for line in lines]
        padding = b"".join(parts)
        flat = _spread(padding) <= _noise(_spread(seen + bytes([round(fmean(padding))])) / 2, step)
        strays = (_spread(line[edge : edge + 1] + part) for line, part in zip(lines, parts, strict=True))
        require(flat or max(strays) <= _noise(_spread(seen), step))


def _noise(contrast: float, step: float) -> float:
    return _ROUNDING_LEVELS + min(_NOISE_PER_STEP * step, _NOISE_PER_CONTRAST * contrast)


def _spread(samples: bytes) -> int:
    return max(samples) - min(samples)
