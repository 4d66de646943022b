"""Reads imgix's parameters that cut, size and turn a picture into a `Layout`, which steps.py turns into steps.

`fit` says how the picture gets the size `w` x `h`, and `crop` says which part a cropping fit keeps:
`w=400&h=300&fit=crop&crop=top` covers 400 x 300 and keeps the top. Each reader removes its parameters from the query,
and raises InvalidParameter for a wrong value.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from decimal import Decimal
from fractions import Fraction

from common.domain.steps import Flip, Mirror, Step
from common.domain.steps.arguments import CENTER, POSITIONS, Point
from common.errors import InvalidParameter, UnsupportedOptions
from gateway.dialects.imgix.filters import read_filters
from gateway.dialects.imgix.query import Query
from gateway.dialects.imgix.steps import CROPPING_FITS, PADDING_FITS, Edges, Layout, Span
from gateway.dialects.notes import IgnoredUse, Note, UnknownValue
from gateway.dialects.values import Length, clamped, number_in, thousandths

_SUPPORTED_FITS = ("clip", "max", "crop", "min", "scale", "fill", "fillmax")
# The service replaces each of these fits with the nearest one that it has.
_NEAREST_FITS = {"clamp": "fill", "facearea": "crop"}
_KNOWN_FITS = (*_SUPPORTED_FITS, *_NEAREST_FITS)
# With these values of `crop`, the worker searches the pixels for the part to keep.
_SUBJECT_CROPS = ("faces", "face", "entropy", "edges", "auto")
_KNOWN_CROPS = ("top", "bottom", "left", "right", "center", "centre", "middle", "focalpoint", *_SUBJECT_CROPS)
_FLIPS: dict[str, tuple[Step, ...]] = {
    "h": (Mirror(),),
    "v": (Flip(),),
    "hv": (Mirror(), Flip()),
    "vh": (Mirror(), Flip()),
}
# The words that `rect` takes for x and y, with the share of the free space that lies before the rectangle.
_X_WORDS = {"left": Fraction(0), "center": Fraction(1, 2), "right": Fraction(1)}
_Y_WORDS = {"top": Fraction(0), "middle": Fraction(1, 2), "center": Fraction(1, 2), "bottom": Fraction(1)}
_MAX_RATIO = 10_000
_DEFAULT_MASK_RADIUS = Length(Fraction(1, 5), is_relative=True)


def read_layout(
    query: Query, edges: Edges, face_zoom: Decimal | None, recolors: Sequence[Step], ignored: list[Note]
) -> Layout:
    """Takes the layout's parameters out of the query, and adds to `ignored` the ones that are only approximated."""
    fit = _read_fit(query, ignored)
    crop_words = _read_known_words(query, "crop", _KNOWN_CROPS, ignored)
    first_crop = crop_words[0] if crop_words else ""
    ratio = _read_ratio(query)
    zoom = query.number("fp-z", 0, 100, "2") or Fraction(1)
    return Layout(
        rect=_read_rect(query),
        width=_read_side(query, "w"),
        height=_read_side(query, "h"),
        dpr=query.number("dpr", 0, 10, "2") or Fraction(1),
        ratio=ratio if fit in (*CROPPING_FITS, *PADDING_FITS) else None,
        fit=fit,
        position=_read_position(query, crop_words),
        # In `crop=faces,top`, `top` is imgix's fallback. The worker always finds a subject, so it needs no fallback.
        detects_subject=bool(face_zoom) or first_crop in _SUBJECT_CROPS,
        face_zoom=face_zoom,
        zoom=zoom if fit in CROPPING_FITS and first_crop == "focalpoint" else Fraction(1),
        flips=_FLIPS.get(query.choice("flip", _FLIPS), ()),
        degrees=_read_degrees(query),
        pivots=query.choice("rot-type", ("straighten", "pivot")) == "pivot",
        filters=read_filters(query, recolors),
        radii=_read_radii(query),
        edges=edges,
    )


def read_face_zoom(query: Query) -> Decimal | None:
    """Returns the zoom of `fit=facearea`, or None for another fit.

    The zoom is `facepad`: at 1, the default, the face fills the picture, and larger values show more around it.
    `fit` stays in the query for `read_layout`.
    """
    words = (word.strip() for word in query.unread.get("fit", "").lower().split(","))
    if _first_of(words, _KNOWN_FITS) != "facearea":
        return None
    zoom = number_in(query.text("facepad").lower() or "1")
    if zoom is None:
        raise InvalidParameter("facepad", "takes a number from 1 to 10, as in facepad=2")
    return thousandths(clamped(zoom, 1, 10))


def _read_fit(query: Query, ignored: list[Note]) -> str:
    # Only the first word counts. In `fit=facearea,crop`, the second is imgix's fallback for a picture without faces.
    fit, *_ = _read_known_words(query, "fit", _KNOWN_FITS, ignored) or ["clip"]
    if fit == "clamp":
        ignored.append(IgnoredUse("fit", "=clamp"))
    return _NEAREST_FITS.get(fit, fit)


def _read_known_words(query: Query, name: str, known: Collection[str], ignored: list[Note]) -> list[str]:
    """Returns the known words of a parameter, and adds a note to `ignored` if it has others.

    Pages send words that imgix doesn't know either, such as `crop=true`, and imgix still shows the picture.
    """
    words = query.words(name)
    known_words = [word for word in words if word in known]
    if known_words != words:
        ignored.append(UnknownValue(name))
    return known_words


def _first_of(words: Iterable[str], wanted: Collection[str]) -> str | None:
    return next((word for word in words if word in wanted), None)


def _parse_length(text: str) -> Length | None:
    """Reads pixels, or a fraction of a side if the number lies between 0 and 1. `1.0` is a fraction, `1` a pixel."""
    number = number_in(text)
    if number is None:
        return None
    is_whole_side = number == 1 and "." in text
    return Length(number, is_relative=0 < number < 1 or is_whole_side)


def _read_side(query: Query, name: str) -> Length | None:
    """Reads `w` or `h`. Returns None if the side is missing or 0, which both leave it open."""
    length = _parse_length(query.text(name).lower() or "0")
    if length is None or length.number < 0:
        raise InvalidParameter(name, f"takes pixels, or a fraction of the original, as in {name}=400 or {name}=0.5")
    return length if length.number else None


def _read_ratio(query: Query) -> Fraction | None:
    """Reads `ar`, which is two sides such as `16:9`, or one number."""
    text = query.text("ar").lower()
    if not text:
        return None

    sides = re.split("[:x,/]", text, maxsplit=1)
    width = number_in(sides[0].strip(" "))
    height = number_in(sides[1].strip(" ")) if len(sides) == 2 else Fraction(1)
    if width and height and height > 0:
        ratio = width / height
        if Fraction(1, _MAX_RATIO) <= ratio <= _MAX_RATIO:
            return ratio
    raise InvalidParameter("ar", "takes the ratio of width to height, as in ar=16:9")


def _read_rect(query: Query) -> tuple[Span, Span] | None:
    """Reads `rect=x,y,width,height`, the part of the original to use, as a horizontal and a vertical span."""
    match query.words("rect"):
        case []:
            return None
        case [x, y, width, height]:
            horizontal = _parse_span(x, width, _X_WORDS)
            vertical = _parse_span(y, height, _Y_WORDS)
            if horizontal and vertical:
                return horizontal, vertical
    raise InvalidParameter("rect", "takes x, y, width and height, as in rect=10,20,400,300 or rect=center,top,0.5,full")


def _parse_span(start_text: str, length_text: str, start_words: Mapping[str, Fraction]) -> Span | None:
    """Parses the start and the length of `rect` along one axis, such as `center` and `0.5`. None if invalid."""
    start = start_words[start_text] if start_text in start_words else _parse_length(start_text)
    length = _parse_length("1.0" if length_text == "full" else length_text)
    if start is None or length is None or length.number <= 0:
        return None
    return Span(start, length)


def _read_position(query: Query, crop_words: list[str]) -> Point | None:
    """Returns the point that `crop` asks to keep, or None if it names none. `crop=top,left` gives (0, 0)."""
    x = query.number("fp-x", 0, 1, "0.3")
    y = query.number("fp-y", 0, 1, "0.7")
    if not crop_words:
        return None
    if crop_words[0] == "focalpoint":
        return _focal_point(x, y)

    vertical = _first_of(crop_words, ("top", "bottom"))
    horizontal = _first_of(crop_words, ("left", "right"))
    name = "-".join(side for side in (vertical, horizontal) if side)
    return POSITIONS[name or "center"]


def _focal_point(x: Fraction | None, y: Fraction | None) -> Point | None:
    """Returns the point `fp-x`, `fp-y`. A missing coordinate is the middle, and None means that both are missing."""
    if x is None and y is None:
        return None
    centre_x, centre_y = CENTER
    point_x = centre_x if x is None else thousandths(x)
    point_y = centre_y if y is None else thousandths(y)
    return point_x, point_y


def _read_degrees(query: Query) -> int:
    """Reads `rot`, which turns anticlockwise, and returns the angle clockwise."""
    angle = query.number("rot", -360, 360, "90") or 0
    if angle % 90:
        raise UnsupportedOptions(["rot other than a right angle"])
    return int(-angle % 360)


def _read_radii(query: Query) -> tuple[Length, ...]:
    """Returns a radius for each of the four corners, or an empty tuple if they stay square."""
    words = query.words("corner-radius")
    is_masked = query.text("mask").lower() == "corners"
    radii = [radius for radius in map(_parse_length, words[:4]) if radius and radius.number >= 0]
    has_invalid_word = len(radii) != len(words)
    if has_invalid_word or len(radii) not in (0, 1, 4):
        raise InvalidParameter(
            "corner-radius", "takes one radius, or four from the top left on, as in corner-radius=20,20,0,0"
        )

    if not is_masked:
        return ()
    if any(radius.number for radius in radii):
        return tuple(radii * 4 if len(radii) == 1 else radii)
    # `mask=corners` has a default radius, unless the URL sets all four to 0.
    if len(radii) < 4:
        return (_DEFAULT_MASK_RADIUS,) * 4
    return ()
