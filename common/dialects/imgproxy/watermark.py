"""imgproxy's option `watermark:OPACITY:POSITION:X:Y:SCALE`.

The settings name the mark's picture, unless further options give one, or a text.
"""

import re
from collections.abc import Callable
from dataclasses import replace
from decimal import Decimal
from functools import partial

from common.dialects.imgproxy.geometry import layout_of
from common.dialects.imgproxy.gravity import ANCHORS
from common.dialects.imgproxy.option_syntax import LARGEST, OFF, from_base64, number, padded, whole
from common.dialects.imgproxy.options import Options
from common.dialects.watermarks import Mark
from common.domain.steps import Text
from common.domain.steps.arguments import MAX_SIDE, coded
from common.domain.steps.placement import MAX_MARK_SIDE, Align, Extent, Place, Placement
from common.errors import InvalidParameter, InvalidProcessing
from common.formats import Size

PlacedText = Callable[[Size], Text]

_ALIGNS = {name: (Align[x.name], Align[y.name]) for name, (x, y) in ANCHORS.items() if name != "fp"}
_ALIGNS["re"] = Align.TILE, Align.TILE
_FRACTIONS = {Align.START: 0, Align.MIDDLE: 0.5, Align.END: 1}
_PANGO = re.compile(r"</?[A-Za-z][^<>]*>|&#?\w+;")
# imgproxy's size of a text in pixels. A letter is about half as wide as that size, and a line a fifth higher.
_TEXT_SIZE = 16
_LETTER_WIDTH = 0.5
_LINE_HEIGHT = 1.2


def _read_mark(options: Options, arguments: list[str]) -> None:
    opacity, position, x, y, scale = padded(arguments, 5)
    options.mark_opacity = number(opacity, 0, 1) if opacity else 0
    if position and position not in (*_ALIGNS, "ch"):
        raise ValueError(f"takes the positions {', '.join(_ALIGNS)}")
    options.mark_position = position or options.mark_position
    before = options.mark_offsets
    options.mark_offsets = number(x, -LARGEST) if x else before[0], number(y, -LARGEST) if y else before[1]
    options.mark_scale = number(scale) if scale else options.mark_scale


def _read_address(options: Options, arguments: list[str]) -> None:
    options.mark_address = b"" if OFF.fullmatch(arguments[0]) else from_base64(*padded(arguments, 1))


def _read_text(options: Options, arguments: list[str]) -> None:
    options.mark_text = (
        "" if OFF.fullmatch(arguments[0]) else from_base64(*padded(arguments, 1)).decode(errors="replace").strip()
    )
    if _PANGO.search(options.mark_text):
        raise ValueError("takes a plain text, without Pango markup")


def _read_size(options: Options, arguments: list[str]) -> None:
    width, height = (0 if OFF.fullmatch(text) else min(whole(text), MAX_MARK_SIDE) for text in padded(arguments, 2))
    options.mark_size = width, height


READERS = {
    "watermark": _read_mark,
    "watermark_url": _read_address,
    "watermark_text": _read_text,
    "watermark_size": _read_size,
}


def text_of(options: Options, base_opacity: float) -> PlacedText | None:
    """Returns what makes the step for `watermark_text`.

    Its size is estimated from its letters. Raises InvalidParameter.
    """
    if not (options.mark_opacity and options.mark_text):
        return None
    if not {*(aligns := _ALIGNS.get(options.mark_position, [Align.TILE]))} <= _FRACTIONS.keys():
        raise InvalidParameter("watermark_text", "can't be repeated; choose one position")
    from_edges = (
        offset for align, offset in zip(aligns, options.mark_offsets, strict=True) if align is not Align.MIDDLE
    )
    lines = options.mark_text.splitlines()
    offset = max([0, *from_edges])
    extents = _LETTER_WIDTH * max(map(len, lines)), _LINE_HEIGHT * len(lines)
    pixels = min(
        (side / extent for side, extent in zip(options.mark_size, extents, strict=True) if side), default=_TEXT_SIZE
    )
    if options.mark_scale:
        size = f"{min(max(100 * options.mark_scale / extents[0], 0.1), 100):.3f}p"
    else:
        size = f"{min(max(pixels * options.dpr, 1), MAX_SIDE):.3f}"
    pad = f"{100 * offset:.3f}p" if 0 < offset < 1 else f"{min(abs(offset) * options.dpr, MAX_SIDE):.3f}"
    colour = f"000000{round(255 * options.mark_opacity * base_opacity):02x}"
    at = "x".join(str(_FRACTIONS[each]) for each in aligns)
    try:
        text = Text.parse([coded(options.mark_text), f"size={size}", f"pad={pad}", f"color={colour}", f"at={at}"])
    except InvalidProcessing as error:
        raise InvalidParameter("watermark_text", error.detail.removesuffix(".")) from None
    return partial(_moved, text, options)


def _moved(text: Text, options: Options, size: Size) -> Text:
    """Moves the text by its offsets, along each side on which it is centred."""
    shares = (
        each * options.dpr / side if abs(each) >= 1 else each
        for each, side in zip(options.mark_offsets, size, strict=True)
    )
    x, y = (
        Decimal(f"{min(max(0.5 + share, 0), 1):.3f}") if 0 < at < 1 else at
        for at, share in zip(text.at, shares, strict=True)
    )
    return replace(text, at=(x, y), align=None if x == text.at[0] else text.alignment)


def mark_of(options: Options, address: str, base_opacity: float) -> Mark | None:
    """Returns the picture that the options draw.

    `address`: that of `watermark_url`, or else the settings'.

    Raises InvalidParameter if it can't be drawn.
    """
    if not options.mark_opacity or options.mark_text:
        return None
    if not address:
        raise InvalidParameter("watermark", "needs the setting IMGPROXY_WATERMARK_PATH or IMGPROXY_WATERMARK_URL")
    if options.mark_position not in _ALIGNS or options.mark_scale > 1:
        raise InvalidParameter("watermark", f"takes a scale up to 1, and the positions {', '.join(_ALIGNS)}")
    x, y = (
        Place(align, Extent.pixels(offset) if abs(offset) >= 1 else Extent.percent(100 * offset))
        for align, offset in zip(_ALIGNS[options.mark_position], options.mark_offsets, strict=True)
    )
    width, height = (
        Extent.percent(100 * options.mark_scale) if options.mark_scale else Extent.pixels(side)
        for side in options.mark_size
    )
    return Mark(
        address=address,
        is_operators=not options.mark_address,
        placement=Placement(x, y, width, height),
        opacity=options.mark_opacity * base_opacity,
        dpr=lambda size: layout_of(options, size).dpr,
    )
