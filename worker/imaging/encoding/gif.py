"""Encodes GIF, still and animated. Each frame has its own palette, unless all is gray. A pixel is either opaque or transparent.

Up to 256 colours (255 beside transparency) stay exactly as they are, and more are dithered. Gray stays as it is, unless it has all
256 levels and transparency: then the lightest two become one.
Source: GIF89a specification, sections 18 to 26. Netscape's extension says how often an animation is shown after the first time.
"""

import io
import struct
from collections.abc import Iterator
from typing import Any

from PIL import Image, ImageChops
from PIL.GifImagePlugin import getdata

from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding.surface import changed_box, has_alpha

_COLOURS = 256
_LEVELS = bytes(level for level in range(256) for _ in range(3))
_VISIBLE_FROM = 128
_TO_HIDDEN = [255] * _VISIBLE_FROM + [0] * (256 - _VISIBLE_FROM)
# The palette is chosen from at most this many pixels, across and down. From all of them, it would take a second.
_SOUGHT_IN = 160
_GRAY_SCREEN, _COLOUR_SCREEN = 0xF7, 0x70
_KEEP, _CLEAR = 1, 2
_MOST = 65_535


def write_gif(output: io.BytesIO, frames: Iterator[Frame], count: int, loops: int) -> None:
    before: Image.Image | None = None
    time_ms = shown = 0  # `shown` is in hundredths of a second
    for frame in frames:
        image = frame.image
        if before is None:
            output.write(_head(image, loops if count > 1 else 1))
        # The frame before must not show through transparent parts. So it is cleared, and this one is written whole.
        box = changed_box(None if has_alpha(image) else before, image)
        options = {}
        if count > 1:
            # The next frames make up for rounding. But browsers show what is shorter than two hundredths for a tenth of a second.
            time_ms += min(frame.duration_ms, 10 * _MOST)
            hundredths = min(_MOST, max((time_ms + 5) // 10 - shown, 2 if frame.duration_ms > 10 else 0))
            shown += hundredths
            options = {"duration": 10 * hundredths, "disposal": _CLEAR if has_alpha(image) else _KEEP}
        indexed, transparent = _indexed_gray(image.crop(box)) if image.mode in ("L", "LA") else _indexed(image.crop(box))
        if transparent is not None:
            options["transparency"] = transparent
        pieces = getdata(indexed, box[:2], include_color_table=image.mode not in ("L", "LA"), **options)
        output.writelines(pieces)
        # The list belongs to a class that Pillow makes in each call. Only the garbage collector frees it, dozens of pictures later.
        pieces.clear()
        before = image
    output.write(b";")


def _head(image: Image.Image, loops: int) -> bytes:
    is_gray = image.mode in ("L", "LA")
    screen = struct.pack("<6sHHBBB", b"GIF89a", *image.size, _GRAY_SCREEN if is_gray else _COLOUR_SCREEN, 0, 0)
    again = b"" if loops == 1 else b"\x21\xff\x0bNETSCAPE2.0\x03\x01" + struct.pack("<HB", min(max(0, loops - 1), _MOST), 0)
    return screen + (_LEVELS if is_gray else b"") + again


def _indexed_gray(image: Image.Image) -> tuple[Image.Image, int | None]:
    """Returns the levels as indices, and the index for transparent pixels, if there are any."""
    levels, hidden, transparent = image.getchannel("L"), _hidden(image), None
    if hidden is not None:
        counts = levels.histogram(ImageChops.invert(hidden))
        transparent = counts.index(0) if 0 in counts else 255
        if 0 not in counts:
            levels = levels.point([*range(255), 254])
        levels.paste(transparent, mask=hidden)
    levels.putpalette(_LEVELS)
    return levels, transparent


def _indexed(image: Image.Image) -> tuple[Image.Image, int | None]:
    """Returns the colours as indices, and the index for transparent pixels, if there are any."""
    colours, hidden = image.convert("RGB"), _hidden(image)
    if hidden is None:
        return _quantized(colours, _COLOURS), None
    # Transparent pixels get a colour that the picture has anyway, so that they use up none of the palette.
    colours.paste(_a_visible_colour(image), mask=hidden)
    indexed = _quantized(colours, _COLOURS - 1)
    palette = indexed.getpalette() or []
    transparent = len(palette) // 3
    indexed.putpalette([*palette, 0, 0, 0])
    indexed.paste(transparent, mask=hidden)
    return indexed, transparent


def _a_visible_colour(image: Image.Image) -> tuple[int, ...]:
    """Returns a colour that the picture has. Returns black if that makes no difference, because there are very many colours, or
    none."""
    counted: Any = image.getcolors(1 << 16) or []
    return next((colour[:3] for _, colour in counted if colour[3] >= _VISIBLE_FROM), (0, 0, 0))


def _hidden(image: Image.Image) -> Image.Image | None:
    """Returns a mask of the pixels that are less than half opaque, or None if there are none."""
    if not has_alpha(image):
        return None
    hidden = image.getchannel("A").point(_TO_HIDDEN)
    return hidden if hidden.getbbox() else None


def _quantized(image: Image.Image, most: int) -> Image.Image:
    found = image.getcolors(most)
    if found:
        return image.quantize(len(found), Image.Quantize.MEDIANCUT)
    sample = image.resize((min(image.width, _SOUGHT_IN), min(image.height, _SOUGHT_IN)), Image.Resampling.NEAREST)
    palette = sample.quantize(most, Image.Quantize.MEDIANCUT)
    return image.quantize(palette=palette, dither=Image.Dither.FLOYDSTEINBERG)
