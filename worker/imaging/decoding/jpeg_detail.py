"""Chooses the scans of a progressive JPEG that a result doesn't need.

Each scan costs a pass over all of a component's blocks.

Source: ITU-T T.81, annexes B.2.4.1 (quantization tables) and G.1.1 (bands and bits of coefficients).
"""

from statistics import fmean

from common.formats.jpeg import JpegHeader, is_gray_or_ycbcr, leading_segments
from worker.imaging.decoding.jpeg_scans import Scan, Scans, max_sampling

_QUANTIZATION = 0xDB
# Damage inside a scan is noticed only by decoding it. Smaller pictures would save too little time to give that up.
_LEAST_PIXELS = 1_000_000
# The largest value of a bit that is left out, in levels, times the result's scale. At this limit, a photo's lossy
# result loses up to one point of SSIMULACRA2. At 3, small text loses nearly two. A lossless result near a third of the
# size fell from 100 to 90 at this limit, though no difference was seen.
_MAX_ERROR = 1.9
# A larger result shows higher frequencies, whose steps are coarser.
_MAX_SCALE = 1 / 3
# A small result shows only the lowest frequencies: these places of a table.
_VISIBLE = range(1, 6)


def needless_scans(jpeg: bytes, scans: Scans, *, reduction: int, scale: float, is_luma_only: bool) -> set[Scan]:
    """Returns the scans that can be left out.

    There are none if the file may be cut off, because only decoding can tell.

    `reduction`: by how much libjpeg reduces the picture. `scale`: the result's size as a fraction of the picture's.
    """
    header = scans.header
    if not (header.is_progressive and scans.has_all_bits and header.size[0] * header.size[1] >= _LEAST_PIXELS):
        return set()
    if not is_gray_or_ycbcr(jpeg, header):
        return set()
    needless: set[Scan] = set()
    steps = _quantization_steps(jpeg, header)
    finest = max_sampling(header)
    for index, (name, sampling) in enumerate(header.samplings.items()):
        details = [scan for scan in scans.each if scan.has_details and scan.components == (name,)]
        is_colour = index > 0
        is_block_one_pixel = reduction == 8 and sampling == finest
        if (is_colour and is_luma_only) or is_block_one_pixel:
            needless.update(details)
        elif scale <= _MAX_SCALE and name in steps:
            own_scale = scale * max(finest[0] / sampling[0], finest[1] / sampling[1])
            # From the last one, because each scan builds on the earlier ones.
            while (
                details
                and details[-1].is_refinement
                and 2 ** details[-1].lowest_bit * steps[name] * own_scale <= _MAX_ERROR
            ):
                needless.add(details.pop())
    return needless


def _quantization_steps(jpeg: bytes, header: JpegHeader) -> dict[int, float]:
    """Returns the mean step of each component's lowest frequencies.

    A component is missing if its table comes after a scan.
    """
    tables = {}
    for marker, body in leading_segments(jpeg):
        at = 0
        while marker == _QUANTIZATION and at < len(body):
            is_wide, number = divmod(body[at], 16)
            width = 2 if is_wide else 1
            tables[number] = body[at + 1 : at + 1 + 64 * width], width
            at += 1 + 64 * width
    used = zip(header.samplings, header.table_numbers, strict=True)
    return {name: _mean_step(*tables[number]) for name, number in used if number in tables}


def _mean_step(table: bytes, width: int) -> float:
    return fmean(int.from_bytes(table[place * width : (place + 1) * width]) for place in _VISIBLE)
