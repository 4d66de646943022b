"""Computes the sizes that imgproxy makes.

All are those of the rotated picture.

Whatever the order of the options, imgproxy trims, crops, scales, rotates and flips, cuts off what is beyond the asked
size, applies filters, extends, and pads.
"""

from dataclasses import dataclass

from common.dialects.imgproxy.options import Options
from common.formats import Size

Margins = tuple[int, ...]
"""Pixels at the top, on the right, at the bottom and on the left."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """The picture's size after it is `cropped`, then `scaled`, then cut to what is `shown`.

    The `margins` lie around that.

    `dpr`: the factor for offsets. It is lower than the asked one if that would enlarge the picture.
    """

    cropped: Size
    scaled: Size
    shown: Size
    margins: Margins
    dpr: float
    keeps_shape: bool


def layout_of(options: Options, size: Size) -> Layout:
    """Returns the layout that the options give a picture.

    `size` is that of the upright original.
    """
    width, height = options.turned(size)
    cropped = _in_ratio(options, (_cropped(width, options.crop[0]), _cropped(height, options.crop[1])), (width, height))
    across, down, dpr = _scales(options, cropped)
    layout = _layout(options, cropped, across, down, dpr)
    top, right, bottom, left = layout.margins
    longest = max(left + layout.shown[0] + right, top + layout.shown[1] + bottom)
    if 0 < options.max_result_dimension < longest:
        less = options.max_result_dimension / longest
        return _layout(options, cropped, across * less, down * less, dpr * less)
    return layout


def box_of(options: Options, dpr: float) -> Size:
    """Returns the asked size in the result's pixels.

    A side is 0 if it is free.
    """
    return _rounded(options.width * (dpr * options.zoom[0])), _rounded(options.height * (dpr * options.zoom[1]))


def padding_of(options: Options, dpr: float) -> Margins:
    return tuple(round(side * dpr) for side in options.padding)


def _cropped(side: int, crop: float) -> int:
    if crop == 0:
        return side
    return min(side, int(crop)) if crop >= 1 else max(1, _rounded(side * crop))


def _in_ratio(options: Options, crop: Size, whole: Size) -> Size:
    """Returns the crop with the shape of `crop_aspect_ratio`.

    It never reaches beyond the picture.
    """
    if not (ratio := options.crop_ratio):
        return crop
    width = min((max if options.enlarges_crop else min)(crop[0], crop[1] * ratio), whole[0], whole[1] * ratio)
    return max(1, _rounded(width)), max(1, _rounded(width / ratio))


def _scales(options: Options, size: Size) -> tuple[float, float, float]:
    """Returns the factors for the width and the height, and the dpr that is part of them."""
    across, down = _fitting_scales(options, size)
    across = across * options.zoom[0]
    down = down * options.zoom[1]
    dpr = options.dpr
    if not options.enlarge:
        if (excess := max(across, down)) > 1:
            across, down = across / excess, down / excess
            # A dpr below 1 counts from the asked size, unless the picture has to keep its share of a canvas.
            dpr *= 1 if options.extend else excess
        dpr = min(dpr, 1 / max(across, down))
    # The least sides win even over `enlarge:0`.
    growth = max(1, options.min_width / (size[0] * across), options.min_height / (size[1] * down))
    return across * growth * dpr, down * growth * dpr, dpr


def _fitting_scales(options: Options, size: Size) -> tuple[float, float]:
    width = options.width or size[0]
    height = options.height or size[1]
    across, down = width / size[0], height / size[1]
    if options.resizing_type == "force":
        return across, down
    if not (options.width and options.height):
        return (across, across) if options.width else (down, down)
    # For `auto`, a square counts as a landscape.
    is_alike = (width >= height) == (size[0] >= size[1])
    fills = is_alike if options.resizing_type == "auto" else options.resizing_type != "fit"
    scale = max(across, down) if fills else min(across, down)
    return scale, scale


def _layout(options: Options, cropped: Size, across: float, down: float, dpr: float) -> Layout:
    scaled = max(1, _rounded(cropped[0] * across)), max(1, _rounded(cropped[1] * down))
    box = cut = box_of(options, dpr)
    if (
        options.resizing_type == "fill-down"
        and not options.enlarge
        and all(box)
        and (box[0] > scaled[0] or box[1] > scaled[1])
    ):
        is_wider = box[0] * scaled[1] > box[1] * scaled[0]
        cut = _in_shape(box, width=scaled[0]) if is_wider else _in_shape(box, height=scaled[1])
    shown = min(scaled[0], cut[0] or scaled[0]), min(scaled[1], cut[1] or scaled[1])
    margins = tuple(map(sum, zip(_extension(options, shown, box, dpr), padding_of(options, dpr), strict=True)))
    return Layout(cropped=cropped, scaled=scaled, shown=shown, margins=margins, dpr=dpr, keeps_shape=across == down)


def _extension(options: Options, shown: Size, box: Size, dpr: float) -> Margins:
    """Returns what `extend` or `extend_aspect_ratio` adds.

    After the first, the picture has the asked shape already.
    """
    if options.extend:
        canvas = box
        gravity = options.extend_gravity
    elif options.extend_aspect_ratio and all(box):
        is_wider = box[0] * shown[1] > box[1] * shown[0]
        canvas = _in_shape(box, height=shown[1]) if is_wider else _in_shape(box, width=shown[0])
        gravity = options.aspect_gravity
    else:
        return 0, 0, 0, 0
    width = max(canvas[0], shown[0])
    height = max(canvas[1], shown[1])
    left, top = gravity.corner((width, height), shown, dpr)
    return top, width - shown[0] - left, height - shown[1] - top, left


def _in_shape(box: Size, *, width: int = 0, height: int = 0) -> Size:
    """Returns the size that has the box's shape and the given side."""
    return width or _rounded(height * (box[0] / box[1])), height or _rounded(width * (box[1] / box[0]))


def _rounded(length: float) -> int:
    return int(length + 0.5)
