"""Turns a decoded video frame into an upright picture in sRGB with square pixels.

Sources: ITU-T H.273 (numbers of matrices, primaries and transfer characteristics); ISO/IEC 14496-12, 6.2.2 (display
matrix).
"""

import struct
from fractions import Fraction
from typing import TYPE_CHECKING, Any

from PIL import Image, ImageOps

from common.formats import Size
from worker.imaging.decoding.colour import profile_in, to_target
from worker.imaging.decoding.hdr import tone_mapped
from worker.imaging.decoding.icc_profiles import HLG, PQ, numbered
from worker.imaging.decoding.picture import turned_upright

if TYPE_CHECKING:
    from av import VideoFrame

# RGB, BT.709, FCC, BT.601 twice, SMPTE 240M and BT.2020.
_KNOWN_MATRICES = (0, 1, 4, 5, 6, 7, 9)
_BT709 = 1
_BT2020 = 9
_SRGB_CURVE = 13
_WIDE_PRIMARIES = (_BT2020, 11, 12)
_HDR_CURVES = (PQ, HLG)
# EXIF's orientation, by whether the matrix swaps the axes, and whether it then reverses x and y.
_ORIENTATIONS = {
    (False, False, False): 1,
    (False, True, False): 2,
    (False, True, True): 3,
    (False, False, True): 4,
    (True, False, False): 5,
    (True, True, False): 6,
    (True, True, True): 7,
    (True, False, True): 8,
}
_SAMPLE_SIDE = 64


def orientation_of(frame: VideoFrame) -> int:
    """Returns the display matrix as EXIF's orientation.

    PyAV's `rotation` would take a mirrored video for a rotated one.
    """
    matrix = frame.side_data.get("DISPLAYMATRIX")
    if matrix is None:
        return 1
    a, b, _, c, d = struct.unpack_from("=5i", bytes(matrix))
    return _ORIENTATIONS[(True, c < 0, b < 0) if abs(b) > abs(a) else (False, a < 0, d < 0)]


def square_size(frame: VideoFrame, pixel_aspect: Fraction) -> Size:
    """Returns the frame's size with square pixels.

    The height stays.
    """
    return max(1, round(frame.width * pixel_aspect)), frame.height


def contrast(frame: VideoFrame) -> int:
    """Returns how many levels lie between the darkest and the brightest area, in the channel where they differ most."""
    sample = Image.fromarray(_to_rgb(frame, (_SAMPLE_SIDE, _SAMPLE_SIDE), "AREA"))
    if sample.mode == "RGBA":
        sample = sample.convert("RGBa")  # hidden colours don't count
    return max(max(levels) - min(levels) for levels in (band.tobytes() for band in sample.split()))


def to_picture(
    frame: VideoFrame, pixel_aspect: Fraction, size: Size, orientation: int, *, has_bars: bool
) -> Image.Image:
    """Turns a video's frame into an upright picture in sRGB.

    `size` is the picture's before it is turned.

    With `has_bars`, a frame of another shape is fitted into it between black bars, as players do.
    """
    width, height = square_size(frame, pixel_aspect)
    scale = min(size[0] / width, size[1] / height)
    fitted = max(1, round(width * scale)), max(1, round(height * scale))
    image = _to_srgb(frame, fitted if has_bars else size)
    if image.mode == "RGBA" and image.getchannel("A").getextrema()[0] == 255:
        image = image.convert("RGB")
    if image.size != size:
        image = ImageOps.expand(image, _bars(image.size, size))
    return turned_upright(image, orientation)


def _bars(inner: Size, outer: Size) -> tuple[int, int, int, int]:
    across, down = outer[0] - inner[0], outer[1] - inner[1]
    return across // 2, down // 2, across - across // 2, down - down // 2


def _to_rgb(frame: VideoFrame, size: Size, method: str, *, is_deep: bool = False) -> Any:
    """Returns an array of RGB or RGBA, with 16 bits if `is_deep`."""
    from av.video.reformatter import Interpolation

    # Without the two flags, levels are up to three too low, and the edges of colours are jagged.
    flags = Interpolation[method] | Interpolation.ACCURATE_RND | Interpolation.FULL_CHR_H_INT
    opaque, transparent = ("rgb48le", "rgba64le") if is_deep else ("rgb24", "rgba")
    layout = transparent if len(frame.format.components) == 4 else opaque
    return frame.reformat(
        *size, layout, src_colorspace=_guessed_matrix(frame), interpolation=flags, threads=1
    ).to_ndarray()


def _guessed_matrix(frame: VideoFrame) -> str | None:
    """Returns None if the frame names its matrix.

    Players take an unmarked HD video for BT.709, where FFmpeg takes BT.601.
    """
    if frame.colorspace in _KNOWN_MATRICES:
        return None
    if frame.color_primaries == _BT2020 or frame.color_trc in _HDR_CURVES:
        return "BT2020"
    return "ITU709" if max(frame.width, frame.height) >= 1280 or min(frame.width, frame.height) > 576 else "ITU601"


def _to_srgb(frame: VideoFrame, size: Size) -> Image.Image:
    """Converts HDR and wide colours.

    Screens show all other video as if it were sRGB.
    """
    is_wide = frame.color_primaries in _WIDE_PRIMARIES
    primaries = frame.color_primaries if is_wide or frame.color_primaries == _BT709 else _BT2020
    if frame.color_trc in _HDR_CURVES:
        return tone_mapped(_to_rgb(frame, size, "BICUBIC", is_deep=True), primaries, frame.color_trc)
    image = Image.fromarray(_to_rgb(frame, size, "BICUBIC"))
    return to_target(image, profile_in(numbered(primaries, _SRGB_CURVE))) if is_wide else image
