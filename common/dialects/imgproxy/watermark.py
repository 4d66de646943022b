"""imgproxy's option `watermark:OPACITY:POSITION:X:Y:SCALE`. The settings name the mark's picture."""

from common.dialects.imgproxy.geometry import layout_of
from common.dialects.imgproxy.gravity import ANCHORS
from common.dialects.imgproxy.option_syntax import LARGEST, number, padded
from common.dialects.imgproxy.options import Options
from common.dialects.watermarks import Mark
from common.domain.steps.placement import Align, Extent, Place, Placement
from common.errors import InvalidParameter

_ALIGNS = {name: (Align[x.name], Align[y.name]) for name, (x, y) in ANCHORS.items() if name != "fp"}
_ALIGNS["re"] = Align.TILE, Align.TILE


def read_mark(options: Options, arguments: list[str]) -> None:
    opacity, position, x, y, scale = padded(arguments, 5)
    options.mark_opacity = number(opacity, 0, 1) if opacity else 0
    options.had_mark |= options.mark_opacity > 0
    if position and position not in (*_ALIGNS, "ch"):
        raise ValueError(f"takes the positions {', '.join(_ALIGNS)}")
    options.mark_position = position or options.mark_position
    before = options.mark_offsets
    options.mark_offsets = number(x, -LARGEST) if x else before[0], number(y, -LARGEST) if y else before[1]
    options.mark_scale = number(scale) if scale else options.mark_scale


def marks_of(options: Options, address: str, base_opacity: float) -> tuple[Mark, ...]:
    """Raises InvalidParameter if the options ask for a mark that can't be drawn."""
    if not options.mark_opacity:
        return ()
    if not address:
        raise InvalidParameter("watermark", "needs the setting IMGPROXY_WATERMARK_PATH or IMGPROXY_WATERMARK_URL")
    if options.mark_position not in _ALIGNS or options.mark_scale > 1:
        raise InvalidParameter("watermark", f"takes a scale up to 1, and the positions {', '.join(_ALIGNS)}")
    x, y = (
        Place(align, Extent.pixels(offset) if abs(offset) >= 1 else Extent.percent(100 * offset))
        for align, offset in zip(_ALIGNS[options.mark_position], options.mark_offsets, strict=True)
    )
    side = Extent.percent(100 * options.mark_scale)
    mark = Mark(
        address=address,
        is_operators=True,
        placement=Placement(x, y, side, side),
        opacity=options.mark_opacity * base_opacity,
        dpr=lambda size: layout_of(options, size).dpr,
    )
    return (mark,)
