"""Turns a transformation's crop mode, size and gravity into steps.

The mode (`c_`) says how the picture gets the size: `c_fill,w_400,h_300` covers that box and cuts off the rest, and
`c_pad,w_400,h_300` fits into the box and pads the rest. The gravity (`g_`) says which part of the picture stays, or
where the picture lies on the padding. The *box* is the requested width and height in pixels.

    scale              stretches to the box
    fit, limit, mfit   fit into the box
    fill, lfill        cover the box and cut off the rest; so do `thumb` and `auto`
    pad, lpad          fit into the box and pad the rest
    mpad               pads to the box without scaling
    crop               cuts out the box without scaling
"""

from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction

from common.domain.steps import Crop, Fit, Pad, Resize, Step
from common.domain.steps.arguments import CENTER, MAX_KEPT_SIDE, MAX_SIDE, POSITIONS, Point, whole_pixels
from common.domain.steps.geometry import DEFAULT_ZOOM
from common.errors import InvalidParameter, UnsupportedOptions
from common.formats import Size
from gateway.dialects.cloudinary.parameters import Parameters, refuse_expression, unsupported_word
from gateway.dialects.notes import IgnoredUse
from gateway.dialects.values import Length, clamped, number_in, thousandths

COMPASS = {
    "center": CENTER,
    "north": POSITIONS["top"],
    "south": POSITIONS["bottom"],
    "west": POSITIONS["left"],
    "east": POSITIONS["right"],
    "north_west": POSITIONS["top-left"],
    "north_east": POSITIONS["top-right"],
    "south_west": POSITIONS["bottom-left"],
    "south_east": POSITIONS["bottom-right"],
}
_FILL_MODES = ("fill", "lfill", "thumb", "auto")
_PAD_MODES = ("pad", "lpad", "mpad")
MODES = ("scale", "fit", "limit", "mfit", "crop", *_FILL_MODES, *_PAD_MODES)
# Cloudinary's "limit" modes only shrink a picture, and its "minimum" modes leave a larger picture as it is.
LIMIT_MODES = ("limit", "lfill", "lpad")
_MINIMUM_MODES = ("mfit", "mpad")
_ENLARGING_MODES = ("scale", "mfit", "fill", "thumb", "auto", "pad")
_MODES_WITH_GRAVITY = ("crop", *_FILL_MODES, *_PAD_MODES)

_FACE_GRAVITIES = ("face", "faces", "adv_face", "adv_faces")
# For these gravities, the worker searches the pixels for the subject.
_DETECTED_GRAVITIES = ("auto", "face", "faces")
# After a colon, as in `g_auto:faces` or `g_face:center`, these words ask for what the worker's search does anyway.
_USUAL_PREFERENCES = frozenset({"subject", "classic", "auto", "center", *_FACE_GRAVITIES})
# This zoom keeps the most around a face.
_WIDEST_ZOOM = 10
_MAX_RATIO = 10_000
NO_OFFSET = Length(Fraction(0))


@dataclass(frozen=True, slots=True, kw_only=True)
class Sizing:
    """The resize, crop or pad of one transformation. It has at least a width, a height or a ratio."""

    mode: str
    enlarges: bool  # the URL names a size, and a mode that enlarges the picture to that size
    width: Length | None
    height: Length | None
    ratio: Fraction | None  # width to height
    gravity: str  # a compass point, `xy_center`, `auto`, `face`, `faces`, or empty if the URL names none
    offset: tuple[Length, Length]  # `x` and `y`
    zoom: Decimal | None  # only with `g_face`: how much to keep around the face; larger keeps more
    dpr: Fraction  # the factor for lengths in pixels
    relative_factor: Fraction  # the factor for lengths such as `w_0.5`: the part of the `dpr` not yet applied

    @property
    def needs_size(self) -> bool:
        """Whether the steps depend on the picture's size.

        Such a sizing can't follow a trim, because only the worker learns what size a trim leaves.
        """
        sides = [side for side in (self.width, self.height) if side]
        if self.mode in ("crop", *_MINIMUM_MODES) or self.gravity == "xy_center":
            return True
        if not sides or any(side.is_relative for side in sides):
            return True
        has_only_one_side = len(sides) == 1 and not self.ratio
        return has_only_one_side and self.mode == "lpad"

    def steps(self, size: Size, focus: Point | None) -> list[Step]:
        """Returns the steps for a picture of that size.

        `focus` is the point stored with the picture. A fill keeps that point if the URL has no gravity.
        """
        width, height = self._sides_in_pixels(size)
        has_both_sides = bool(width and height)
        box = (width, height) if width and height else Resize(width=width, height=height).size_after(size)
        fit_into_box = Resize(width=width, height=height, down=self.mode in LIMIT_MODES)

        if self.mode == "crop":
            return [self._crop(box, size)]
        if self.mode in _MINIMUM_MODES and _exceeds(size, box):
            return []
        if self.mode == "mpad":
            return [self._pad(box)]
        if self.mode == "lpad" or (self.mode == "pad" and has_both_sides):
            return [fit_into_box, self._pad(box)]
        if self.mode in _FILL_MODES and has_both_sides:
            return [self._fill(box, self._fill_focus(size, focus))]
        if self.mode == "scale" and has_both_sides:
            return [Resize(width=width, height=height, fit=Fit.STRETCH)]
        return [fit_into_box]

    def _sides_in_pixels(self, size: Size) -> tuple[int | None, int | None]:
        """Returns the width and the height, within the limit on a side. A side that the URL leaves open is None."""
        width = self._to_pixels(self.width, size[0]) if self.width else None
        height = self._to_pixels(self.height, size[1]) if self.height else None
        if self.ratio and not (width and height):
            if not width:
                width = height * self.ratio if height else self._width_for_ratio(self.ratio, size)
            height = width / self.ratio

        # A side computed from a ratio or a `dpr` is scaled down to MAX_SIDE. Only a URL that itself writes a longer
        # side gets the higher limit.
        asks_for_long_side = any(side.number > MAX_SIDE for side in (self.width, self.height) if side)
        max_side = MAX_KEPT_SIDE if asks_for_long_side else MAX_SIDE
        longest = max(side for side in (width, height) if side)
        scale = min(Fraction(1), max_side / longest)
        return (
            whole_pixels(width * scale) if width else None,
            whole_pixels(height * scale) if height else None,
        )

    def _width_for_ratio(self, ratio: Fraction, size: Size) -> Fraction:
        """Returns the box's width if the URL names only a ratio.

        A mode that cuts or stretches gets the largest box inside the picture, and the others the smallest box around
        it. For 400 x 300 and `ar_1:1`, the width is 300 with `c_fill` and 400 with `c_pad`.
        """
        width, height = size
        lies_inside = self.mode in ("crop", "scale", *_FILL_MODES)
        return min(Fraction(width), height * ratio) if lies_inside else max(Fraction(width), height * ratio)

    def _to_pixels(self, length: Length, side: int) -> Fraction:
        return length.of(side) * (self.relative_factor if length.is_relative else self.dpr)

    def _pad(self, box: Size) -> Pad:
        width, height = box
        return Pad(width=width, height=height, position=COMPASS.get(self.gravity, CENTER))

    def _fill(self, box: Size, focus: Point | None) -> Resize:
        width, height = box
        return Resize(
            width=width,
            height=height,
            fit=Fit.FILL,
            focus=focus,
            zoom=self.zoom,
            keeps_faces=self.gravity == "faces",
            down=self.mode in LIMIT_MODES,
        )

    def _fill_focus(self, size: Size, stored_focus: Point | None) -> Point | None:
        """Returns the point that a fill keeps, or None if the worker searches for it."""
        if not self.gravity:
            return stored_focus or CENTER
        if self.gravity == "xy_center":
            x, y = (self._to_pixels(offset, side) / side for offset, side in zip(self.offset, size, strict=True))
            return thousandths(clamped(x, 0, 1)), thousandths(clamped(y, 0, 1))
        if self.gravity in _DETECTED_GRAVITIES:
            return None
        return COMPASS[self.gravity]

    def _crop(self, box: Size, size: Size) -> Crop | Resize:
        if self.gravity in _DETECTED_GRAVITIES:
            # The worker searches for the subject only in a resize, so a fill takes the place of the crop.
            return self._fill((min(box[0], size[0]), min(box[1], size[1])), focus=None)
        x, width = self._crop_span(axis=0, length=box[0], side=size[0])
        y, height = self._crop_span(axis=1, length=box[1], side=size[1])
        return Crop(width=width, height=height, x=x, y=y)

    def _crop_span(self, axis: int, length: int, side: int) -> tuple[int, int]:
        """Returns the start and the length of a crop along one axis, without the part outside the picture."""
        offset = self._to_pixels(self.offset[axis], side)
        if self.gravity == "xy_center":
            centred = round(offset - Fraction(length, 2))
            start = min(max(centred, 0), side - length)
        else:
            anchor = COMPASS.get(self.gravity, CENTER)[axis]
            start = int(anchored_start(anchor, offset, free_space=Fraction(side - length)))
        end = min(start + length, side)
        start = min(max(start, 0), side - 1)
        return start, max(1, end - start)


def anchored_start(anchor: Decimal, offset: Fraction, free_space: Fraction) -> Fraction:
    """Returns where a part of the picture starts along one axis.

    Args:
        anchor: The gravity on that axis: 0 at the start, 0.5 in the middle and 1 at the end.
        offset: Moves the part towards the end. With an anchor at the end, it moves the part away from there.
        free_space: The picture's side minus the part's length.

    With 100 free pixels and an offset of 10, the three anchors give 10, 60 and 90.
    """
    if anchor == 1:
        return free_space - offset
    return Fraction(anchor) * free_space + offset


def _exceeds(size: Size, box: Size) -> bool:
    return size[0] > box[0] or size[1] > box[1]


def read_sizing(parameters: Parameters, dpr: Fraction, applied_dpr: Fraction) -> Sizing | None:
    """Takes the mode, size and gravity out of a transformation. Returns None if the transformation has no size.

    `dpr` is the URL's, and `applied_dpr` is the factor that earlier resizes have applied. Raises InvalidParameter.
    """
    explicit_mode = parameters.choice("c", MODES)
    mode = explicit_mode or "scale"
    width = parameters.length("w")
    height = parameters.length("h")
    ratio = _parse_ratio(parameters.text("ar"))
    if not (width or height or ratio):
        _refuse_crop_without_size(parameters, mode)
        return None

    gravity = _read_gravity(parameters) if mode in _MODES_WITH_GRAVITY else ""
    x = y = None
    if mode == "crop" or gravity == "xy_center":
        x = parameters.length("x")
        y = parameters.length("y")
    if (x or y) and not gravity:
        gravity = "north_west"  # Without a gravity, `x` and `y` count from the top left.
    zoom = _read_face_zoom(parameters, mode) if gravity == "face" else None
    if mode == "crop" and gravity in _DETECTED_GRAVITIES:
        parameters.ignored.append(f"c_crop with g_{gravity}, which also scales")

    # `crop` and `mpad` don't scale the picture, so their lengths get the `dpr` only if an earlier resize applied it.
    pixel_factor = applied_dpr if mode in ("crop", "mpad") else dpr
    return Sizing(
        mode=mode,
        enlarges=explicit_mode in _ENLARGING_MODES and bool(width or height),
        width=width,
        height=height,
        ratio=ratio,
        gravity=gravity,
        offset=(x or NO_OFFSET, y or NO_OFFSET),
        zoom=zoom,
        dpr=pixel_factor,
        relative_factor=pixel_factor / applied_dpr,
    )


def _refuse_crop_without_size(parameters: Parameters, mode: str) -> None:
    """Raises UnsupportedOptions for a crop that says where to cut, but not how much."""
    has_offset = "x" in parameters.unread or "y" in parameters.unread
    has_gravity = "g" in parameters.unread and not parameters.unread["g"].startswith("custom")
    if mode in ("crop", "thumb") and (has_offset or has_gravity):
        raise UnsupportedOptions([f"c_{mode} without a size"])


def _read_gravity(parameters: Parameters) -> str:
    word, *preferences = parameters.text("g").split(":")
    if word != "custom" and not _USUAL_PREFERENCES.issuperset(preferences):
        parameters.ignored.append(IgnoredUse("g", condition=" after its colon"))
    if word in ("", "auto", "xy_center", *COMPASS):
        return word
    if word in _FACE_GRAVITIES:
        return word.removeprefix("adv_")
    if word == "custom":
        parameters.ignored.append("g_custom")
        return ""
    raise unsupported_word("g", word, (*_DETECTED_GRAVITIES, "xy_center", *COMPASS))


def _read_face_zoom(parameters: Parameters, mode: str) -> Decimal:
    """Returns the zoom for `g_face`.

    Cloudinary's `z` and this service's zoom run in opposite directions: `z_2` moves twice as close to the face, which
    is half the zoom. Modes that don't close in on a face get the widest zoom.
    """
    if mode not in ("thumb", "auto", "crop"):
        return Decimal(_WIDEST_ZOOM)
    closeness = parameters.number("z", 0, 100) or Fraction(1)
    return thousandths(clamped(Fraction(DEFAULT_ZOOM) / closeness, 1, _WIDEST_ZOOM))


def _parse_ratio(text: str) -> Fraction | None:
    """Reads `16:9` or `1.5` as the ratio of width to height."""
    if not text:
        return None
    refuse_expression("ar", text)
    width_text, _, height_text = text.partition(":")
    width = number_in(width_text)
    height = number_in(height_text or "1")
    if width and height and Fraction(1, _MAX_RATIO) <= width / height <= _MAX_RATIO:
        return width / height
    raise InvalidParameter("ar", "takes the ratio of width to height, as in ar_16:9 or ar_1.5")
