"""Computes the sizes that imgproxy gives a picture.

imgproxy works in a fixed order, whatever the order of the options. It trims, crops, scales, rotates and flips, cuts off
what lies beyond the box, applies filters, extends, and pads. The *box* is the width and height that the URL asks for,
multiplied by `dpr` and `zoom`.

For example, `rs:fill:300:300/pd:10` scales an original of 1200 × 800 to 450 × 300, keeps a visible part of 300 × 300,
and adds margins of 10 pixels. All sizes in this module refer to the rotated picture.
"""

from dataclasses import dataclass
from typing import NamedTuple

from common.formats import Size
from gateway.dialects.imgproxy.options import NO_MARGINS, Margins, Options


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """The picture's size after each stage."""

    cropped: Size
    scaled: Size
    visible: Size  # the part of the scaled picture that lies within the box
    margins: Margins  # around the visible part
    dpr: float  # multiplies offsets and padding; the URL's `dpr`, lowered if needed to avoid enlarging
    keeps_shape: bool  # both sides are scaled by the same factor

    @property
    def longest_side(self) -> int:
        """The longer side of the result, with its margins."""
        width, height = self.visible
        return max(self.margins.left + width + self.margins.right, self.margins.top + height + self.margins.bottom)


class _Scale(NamedTuple):
    """The factors for the width and the height. Both include `dpr`."""

    x: float
    y: float
    dpr: float


def layout_of(options: Options, original_size: Size) -> Layout:
    """Returns the layout that the options give an upright original."""
    cropped = _cropped_size(options, options.turned(original_size))
    scale = _scale(options, cropped)
    layout = _layout_at(options, cropped, scale)

    limit = options.max_result_dimension
    if limit and layout.longest_side > limit:
        shrink = limit / layout.longest_side
        return _layout_at(options, cropped, _Scale(scale.x * shrink, scale.y * shrink, scale.dpr * shrink))
    return layout


def box_of(options: Options, dpr: float) -> Size:
    """Returns the box in the result's pixels. A side is 0 if the URL leaves it open."""
    width = options.width * (dpr * options.zoom_x)
    height = options.height * (dpr * options.zoom_y)
    return _round_half_up(width), _round_half_up(height)


def padding_of(options: Options, dpr: float) -> Margins:
    """Returns the padding in the result's pixels."""
    top, right, bottom, left = options.padding
    return Margins(round(top * dpr), round(right * dpr), round(bottom * dpr), round(left * dpr))


def _cropped_size(options: Options, size: Size) -> Size:
    """Returns the size that `crop` and `crop_aspect_ratio` leave. The crop never reaches beyond the picture."""
    full_width, full_height = size
    width = _cropped_side(full_width, options.crop_width)
    height = _cropped_side(full_height, options.crop_height)
    ratio = options.crop_ratio
    if not ratio:
        return width, height

    wanted_width = max(width, height * ratio) if options.enlarges_crop else min(width, height * ratio)
    possible_width = min(wanted_width, full_width, full_height * ratio)
    return _pixels(possible_width), _pixels(possible_width / ratio)


def _cropped_side(side: int, crop: float) -> int:
    """Returns the length that a crop leaves of a side. `crop` is 0 for all of it, a fraction below 1, or pixels."""
    if crop == 0:
        return side
    if crop < 1:
        return _pixels(side * crop)
    return min(side, int(crop))


def _scale(options: Options, size: Size) -> _Scale:
    """Returns the factors that follow from the box, `enlarge`, `min-width` and `min-height`."""
    x, y = _resizing_factors(options, size)
    x *= options.zoom_x
    y *= options.zoom_y
    dpr = options.dpr
    if not options.enlarge:
        x, y, dpr = _without_enlarging(x, y, dpr, extends=options.extend)

    # `min-width` and `min-height` enlarge the picture even with `enlarge:0`.
    width, height = size
    to_minimum = max(1, options.min_width / (width * x), options.min_height / (height * y))
    return _Scale(x * to_minimum * dpr, y * to_minimum * dpr, dpr)


def _without_enlarging(x: float, y: float, dpr: float, *, extends: bool) -> tuple[float, float, float]:
    """Lowers the factors and the dpr until neither `x * dpr` nor `y * dpr` exceeds 1."""
    enlargement = max(x, y)
    if enlargement > 1:
        x /= enlargement
        y /= enlargement
        # A dpr below 1 applies to the box. With `w:400/dpr:0.5`, a picture of 200 pixels already fits, so it must not
        # be halved. With `extend`, imgproxy does halve it, together with the canvas around it.
        if not extends:
            dpr *= enlargement
    return x, y, min(dpr, 1 / max(x, y))


def _resizing_factors(options: Options, size: Size) -> tuple[float, float]:
    """Returns the factors for the width and the height that `width`, `height` and `resizing_type` ask for."""
    width, height = size
    x = options.width / width if options.width else 1.0
    y = options.height / height if options.height else 1.0
    if options.resizing_type == "force":
        return x, y

    if not options.width:
        factor = y
    elif not options.height:
        factor = x
    elif _fills_box(options, size):
        factor = max(x, y)
    else:
        factor = min(x, y)
    return factor, factor


def _fills_box(options: Options, size: Size) -> bool:
    """Returns whether the picture is scaled to cover the box, instead of fitting inside the box."""
    if options.resizing_type != "auto":
        return options.resizing_type in ("fill", "fill-down")

    # `auto` fills a box that has the picture's orientation. A square counts as a landscape.
    width, height = size
    is_landscape = width >= height
    box_is_landscape = options.width >= options.height
    return is_landscape == box_is_landscape


def _layout_at(options: Options, cropped: Size, scale: _Scale) -> Layout:
    """Returns the layout that results from scaling the cropped picture by these factors."""
    width, height = cropped
    scaled = _pixels(width * scale.x), _pixels(height * scale.y)
    box = box_of(options, scale.dpr)
    visible = _visible_size(options, scaled, box)

    extension = _extension(options, visible, box, scale.dpr)
    padding = padding_of(options, scale.dpr)
    margins = Margins(
        extension.top + padding.top,
        extension.right + padding.right,
        extension.bottom + padding.bottom,
        extension.left + padding.left,
    )
    return Layout(
        cropped=cropped, scaled=scaled, visible=visible, margins=margins, dpr=scale.dpr, keeps_shape=scale.x == scale.y
    )


def _visible_size(options: Options, scaled: Size, box: Size) -> Size:
    """Returns the size that remains when the scaled picture is cut to the box."""
    width, height = scaled
    box_width, box_height = box

    # `fill-down` keeps the box's shape even if the picture is too small to fill the box.
    keeps_box_shape = options.resizing_type == "fill-down" and not options.enlarge and all(box)
    is_too_small = width < box_width or height < box_height
    if keeps_box_shape and is_too_small:
        box_width, box_height = _box_at_width(box, width) if _is_wider(box, scaled) else _box_at_height(box, height)
    return min(width, box_width or width), min(height, box_height or height)


def _extension(options: Options, visible: Size, box: Size, dpr: float) -> Margins:
    """Returns the margins that `extend` or `extend_aspect_ratio` adds.

    `extend` already gives the result the box's shape, so it leaves nothing for `extend_aspect_ratio` to add.
    """
    width, height = visible
    if options.extend:
        canvas_width, canvas_height = box
        gravity = options.extend_gravity
    elif options.extend_aspect_ratio and all(box):
        canvas_width, canvas_height = _box_around(box, visible)
        gravity = options.aspect_gravity
    else:
        return NO_MARGINS

    canvas_width = max(canvas_width, width)
    canvas_height = max(canvas_height, height)
    left, top = gravity.corner((canvas_width, canvas_height), visible, dpr)
    return Margins(top=top, right=canvas_width - width - left, bottom=canvas_height - height - top, left=left)


def _box_around(box: Size, picture: Size) -> Size:
    """Returns the smallest size that has the box's shape and holds the picture."""
    width, height = picture
    return _box_at_height(box, height) if _is_wider(box, picture) else _box_at_width(box, width)


def _is_wider(box: Size, picture: Size) -> bool:
    """Returns whether the box has a wider shape than the picture."""
    box_width, box_height = box
    width, height = picture
    return box_width * height > box_height * width


def _box_at_width(box: Size, width: int) -> Size:
    """Scales the box to a width, and keeps its shape."""
    box_width, box_height = box
    return width, _round_half_up(width * (box_height / box_width))


def _box_at_height(box: Size, height: int) -> Size:
    """Scales the box to a height, and keeps its shape."""
    box_width, box_height = box
    return _round_half_up(height * (box_width / box_height)), height


def _pixels(length: float) -> int:
    """Rounds a side of a picture, which has at least one pixel."""
    return max(1, _round_half_up(length))


def _round_half_up(length: float) -> int:
    return int(length + 0.5)
