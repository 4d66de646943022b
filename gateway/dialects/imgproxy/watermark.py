"""Reads imgproxy's option `watermark:OPACITY:POSITION:X:Y:SCALE`, and describes what it draws.

The watermark is the picture that the operator's settings name. `watermark_url` replaces it with another picture, and
`watermark_text` with a text. An offset is in pixels, or a fraction of the picture's side if it is below 1.
"""

import re
from dataclasses import dataclass, replace
from decimal import Decimal

from common.domain.steps import Text
from common.domain.steps.arguments import MAX_SIDE, coded
from common.domain.steps.placement import MAX_MARK_SIDE, Align, Extent, Place, Placement
from common.errors import InvalidParameter, InvalidProcessing
from common.formats import Size
from gateway.dialects.imgproxy.geometry import layout_of
from gateway.dialects.imgproxy.gravity import ANCHORS
from gateway.dialects.imgproxy.option_syntax import LARGEST, from_base64, is_off, number, padded, single, whole
from gateway.dialects.imgproxy.options import Options
from gateway.dialects.watermarks import Mark

# A watermark has the positions of a gravity, except for the focus point.
_SINGLE_POSITIONS = {name: (Align[x.name], Align[y.name]) for name, (x, y) in ANCHORS.items() if name != "fp"}
_POSITIONS = _SINGLE_POSITIONS | {"re": (Align.TILE, Align.TILE)}  # `re` repeats the watermark
# This service can't draw imgproxy's chessboard pattern. The reader accepts the position all the same, because a later
# option may replace it or turn the watermark off. It is refused only when a watermark is drawn there.
_CHESSBOARD = "ch"
_FRACTIONS = {Align.START: 0, Align.MIDDLE: 0.5, Align.END: 1}
# A tag such as `<b>` or an entity such as `&amp;`. imgproxy interprets them, but this service would print them.
_PANGO_MARKUP = re.compile(r"</?[A-Za-z][^<>]*>|&#?\w+;")

_DEFAULT_FONT_PIXELS = 16
# A letter's average width and a line's height, as multiples of the font size.
_LETTER_WIDTH = 0.5
_LINE_HEIGHT = 1.2


def _read_watermark(options: Options, arguments: list[str]) -> None:
    opacity, position, x_offset, y_offset, scale = padded(arguments, 5)
    options.mark_opacity = number(opacity, 0, 1) if opacity else 0
    if position:
        if position not in _POSITIONS and position != _CHESSBOARD:
            raise ValueError(f"takes the positions {', '.join(_POSITIONS)}")
        options.mark_position = position
    if x_offset:
        options.mark_x_offset = number(x_offset, -LARGEST)
    if y_offset:
        options.mark_y_offset = number(y_offset, -LARGEST)
    if scale:
        options.mark_scale = number(scale)


def _read_address(options: Options, arguments: list[str]) -> None:
    options.mark_address = _base64_or_empty(arguments)


def _read_text(options: Options, arguments: list[str]) -> None:
    options.mark_text = _base64_or_empty(arguments).decode(errors="replace").strip()
    if _PANGO_MARKUP.search(options.mark_text):
        raise ValueError("takes a plain text, without Pango markup")


def _base64_or_empty(arguments: list[str]) -> bytes:
    return b"" if is_off(arguments[0]) else from_base64(single(arguments))


def _read_size(options: Options, arguments: list[str]) -> None:
    width, height = padded(arguments, 2)
    options.mark_width = 0 if is_off(width) else min(whole(width), MAX_MARK_SIDE)
    options.mark_height = 0 if is_off(height) else min(whole(height), MAX_MARK_SIDE)


READERS = {
    "watermark": _read_watermark,
    "watermark_url": _read_address,
    "watermark_text": _read_text,
    "watermark_size": _read_size,
}


def picture_watermark(options: Options, address: str, base_opacity: float) -> Mark | None:
    """Returns the picture that a pipeline draws as its watermark, if it draws one.

    `address` comes from `watermark_url`, or else from the settings. Raises InvalidParameter if there is no address,
    or if the position or the scale is unsupported.
    """
    if not options.mark_opacity or options.mark_text:
        return None
    if not address:
        raise InvalidParameter("watermark", "needs the setting IMGPROXY_WATERMARK_PATH or IMGPROXY_WATERMARK_URL")
    if options.mark_position not in _POSITIONS or options.mark_scale > 1:
        raise InvalidParameter("watermark", f"takes a scale up to 1, and the positions {', '.join(_POSITIONS)}")

    return Mark(
        address=address,
        is_from_settings=not options.mark_address,
        placement=_placement(options),
        opacity=options.mark_opacity * base_opacity,
        dpr=lambda size: layout_of(options, size).dpr,
    )


def _placement(options: Options) -> Placement:
    x_align, y_align = _POSITIONS[options.mark_position]
    x = Place(x_align, _offset_extent(options.mark_x_offset))
    y = Place(y_align, _offset_extent(options.mark_y_offset))
    if options.mark_scale:
        side = Extent.percent(100 * options.mark_scale)
        return Placement(x, y, side, side)
    return Placement(x, y, Extent.pixels(options.mark_width), Extent.pixels(options.mark_height))


def _offset_extent(offset: float) -> Extent:
    """Converts an offset: 20 means 20 pixels, and 0.2 means 20 percent of the picture's side."""
    return Extent.pixels(offset) if abs(offset) >= 1 else Extent.percent(100 * offset)


@dataclass(frozen=True, slots=True)
class TextWatermark:
    """A text whose final position depends on the picture's size."""

    text: Text
    options: Options

    def step_for(self, size: Size) -> Text:
        """Returns the step for a picture of this size.

        The text's padding already holds the offsets from an edge. This adds the offsets from the centre.
        """
        width, height = size
        x, y = self.text.at
        moved_x = self._shifted_from_centre(x, self.options.mark_x_offset, width)
        moved_y = self._shifted_from_centre(y, self.options.mark_y_offset, height)
        # By default, the lines' alignment follows from the position. Keep the alignment of the unshifted position.
        align = None if moved_x == x else self.text.alignment
        return replace(self.text, at=(moved_x, moved_y), align=align)

    def _shifted_from_centre(self, position: Decimal, offset: float, side: int) -> Decimal:
        """Adds the offset to a centred position along one side. A position at an edge (0 or 1) stays as it is."""
        is_centred = 0 < position < 1
        if not is_centred:
            return position
        fraction = offset * self.options.dpr / side if abs(offset) >= 1 else offset
        return Decimal(f"{_clamp(0.5 + fraction, 0, 1):.3f}")


def text_watermark(options: Options, base_opacity: float) -> TextWatermark | None:
    """Returns the text that a pipeline draws as its watermark, if it draws one.

    Raises InvalidParameter if it can't be drawn.
    """
    if not options.mark_opacity or not options.mark_text:
        return None
    if options.mark_position not in _SINGLE_POSITIONS:
        raise InvalidParameter("watermark_text", "can't be repeated; choose one position")

    x_align, y_align = _SINGLE_POSITIONS[options.mark_position]
    alpha = round(255 * options.mark_opacity * base_opacity)
    arguments = [
        f"size={_font_size(options)}",
        f"pad={_text_padding(options, x_align, y_align)}",
        f"color=000000{alpha:02x}",
        f"at={_FRACTIONS[x_align]}x{_FRACTIONS[y_align]}",
    ]
    try:
        text = Text.parse([coded(options.mark_text), *arguments])
    except InvalidProcessing as error:
        raise InvalidParameter("watermark_text", error.detail.removesuffix(".")) from None
    return TextWatermark(text, options)


def _font_size(options: Options) -> str:
    """Estimates the font size at which the text has the watermark's size. A `p` marks a percentage."""
    lines = options.mark_text.splitlines()
    width_in_ems = _LETTER_WIDTH * max(map(len, lines))
    height_in_ems = _LINE_HEIGHT * len(lines)
    if options.mark_scale:
        percent = 100 * options.mark_scale / width_in_ems
        return f"{_clamp(percent, 0.1, 100):.3f}p"

    limits = []
    if options.mark_width:
        limits.append(options.mark_width / width_in_ems)
    if options.mark_height:
        limits.append(options.mark_height / height_in_ems)
    pixels = min(limits, default=_DEFAULT_FONT_PIXELS) * options.dpr
    return f"{_clamp(pixels, 1, MAX_SIDE):.3f}"


def _text_padding(options: Options, x_align: Align, y_align: Align) -> str:
    """Returns the text's distance from the edges. The step takes one distance, so the larger offset wins."""
    offset: float = 0
    if x_align is not Align.MIDDLE:
        offset = max(offset, options.mark_x_offset)
    if y_align is not Align.MIDDLE:
        offset = max(offset, options.mark_y_offset)

    if 0 < offset < 1:
        return f"{100 * offset:.3f}p"
    return f"{min(offset * options.dpr, MAX_SIDE):.3f}"


def _clamp(value: float, minimum: float, maximum: float) -> float:
    return min(max(value, minimum), maximum)
