"""Reads the filters in a thumbor URL, such as `filters:blur(2):quality(70)`.

An *effect* is a filter that works on the resized picture, such as `blur(2)`; their order matters. A *switch* has no
arguments and changes how the picture is resized or saved, such as `no_upscale()`.

As in thumbor, an unknown filter does nothing. But a filter is refused if it would hide something, draw, or change the
picture beyond recognition.
"""

import re
from dataclasses import dataclass, field
from typing import NamedTuple

from common.domain.steps.arguments import printable
from common.errors import InvalidParameter
from gateway.dialects.colour_names import digits_of
from gateway.dialects.notes import IgnoredUse, Note
from gateway.dialects.thumbor.amounts import step_amount
from gateway.dialects.thumbor.layout import Area
from gateway.dialects.thumbor.syntax import clamp, whole
from gateway.dialects.thumbor.watermark import read_watermark
from gateway.dialects.watermarks import Mark

MAX_FILTERS = 30
_MAX_TEXT_IN_MESSAGE = 40

Colour = tuple[int, int, int]

_SWITCHES = frozenset({"cover", "no_upscale", "stretch", "strip_exif", "strip_icc"})
# These filters draw on the picture. Only `frame` is thumbor's own; the rest come from servers that share its URLs.
_DRAWING = frozenset({"frame", "label", "text", "image"})
# Without these filters, the result would be a different picture. Only the first two are thumbor's own.
_ALTERING = frozenset({"convolution", "curve", "crop", "hue", "invert", "modulate", "orient", "padding", "tint"})
# A filter with such a name is meant to hide something. Ignoring a misspelt one would publish what it should hide.
_HIDING_NAME = re.compile("blur|pixel|redact|censor|mosaic|anonym", re.IGNORECASE)
# Up to this percentage, `rgb` only fine-tunes the colours.
_SLIGHT_RGB = 10
# `focal(0.3,0.5)`, which comes from another server. thumbor itself takes only an area, and ignores this form.
_FOCAL_POINT = re.compile("[0-9.]+,[0-9.]+")

# The patterns of single arguments.
_WHOLE = r"([0-9]+)"
_SIGNED = r"(-?[0-9]+)"
_DECIMAL = r"(-?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+))"
_BOOLEAN = r"([Tt]rue|[Ff]alse|1|0)"
_WORD = r"(\w+)"
_TRUE = "true", "True", "1"
# The pattern of each supported filter's arguments, with a group for each argument.
_ARGUMENTS = {
    name: re.compile(pattern)
    for name, pattern in {
        **dict.fromkeys(_SWITCHES, ""),
        "grayscale": "",
        "upscale": "",
        "brightness": _SIGNED,
        "contrast": _SIGNED,
        "rotate": _SIGNED,
        "max_bytes": _WHOLE,
        "pixelate": _WHOLE,
        "quality": _WHOLE,
        "proportion": _DECIMAL,
        "saturation": _DECIMAL,
        "background_color": _WORD,
        "blur": f"{_WHOLE}(?:,{_DECIMAL})?",
        "colorize": f"{_WHOLE},{_WHOLE},{_WHOLE},'?([0-9a-fA-F]{{6}})'?",
        "fill": f"{_WORD}(?:,{_BOOLEAN})?",
        "focal": f"'?{_WHOLE}x{_WHOLE}:{_WHOLE}x{_WHOLE}'?",
        "format": "'?([^,']+)'?",
        "noise": f"{_WHOLE}(?:,{_WHOLE})?",
        "rgb": f"{_SIGNED},{_SIGNED},{_SIGNED}",
        "round_corner": rf"{_WHOLE}(?:\|{_WHOLE})?,{_WHOLE},{_WHOLE},{_WHOLE}(?:,{_BOOLEAN})?",
        "sharpen": f"{_DECIMAL},{_DECIMAL},{_BOOLEAN}",
    }.items()
}
_FORMATS = frozenset({"jpeg", "jpg", "png", "gif", "webp", "avif"})


class Effect(NamedTuple):
    """A filter that works on the resized picture."""

    name: str
    amount: float = 0  # in the unit of the step that does the filter's work
    colour: Colour | None = None  # of the pixels that the filter adds; None for transparent
    fills_transparent: bool = False  # the colour also goes under the picture's transparent parts
    mark: Mark | None = None


@dataclass(slots=True)
class Filters:
    """What the filters of a thumbor URL ask for."""

    effects: list[Effect] = field(default_factory=list)  # in the URL's order
    switches: set[str] = field(default_factory=set)
    focal: list[Area] = field(default_factory=list)  # the areas of the original that a crop should keep
    format: str | None = None
    quality: int | None = None
    max_bytes: int | None = None
    ignored: list[Note] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)

    def has_effect(self, name: str) -> bool:
        return any(effect.name == name for effect in self.effects)


def read_filters(text: str) -> Filters:
    """Reads the decoded text after `filters:`.

    Raises InvalidParameter.
    """
    calls = text.removesuffix(")").split("):") if text else []
    if len(calls) > MAX_FILTERS:
        raise InvalidParameter("filters", f"there may be {MAX_FILTERS} at most")
    filters = Filters()
    for call in calls:
        name, _, arguments = call.partition("(")
        _read_filter(filters, name, arguments)

    # A result has only one background, so the first colour wins.
    backgrounds = {effect.colour for effect in filters.effects if effect.name in ("fill", "round_corner")}
    if len(backgrounds) > 1:
        filters.ignored.append("a second colour")
    return filters


def _read_filter(filters: Filters, name: str, text: str) -> None:
    """Records one filter, such as `blur` with the text `2,1.5`, as applied, refused or ignored."""
    arguments = ",".join(part.strip() for part in text.split(","))
    valid_arguments = _ARGUMENTS[name].fullmatch(arguments) if name in _ARGUMENTS else None
    if valid_arguments:
        _add_filter(filters, name, valid_arguments.groups(""))
    elif name == "watermark":
        filters.effects.append(Effect(name, mark=read_watermark(arguments)))
    elif name in _DRAWING or name in _ALTERING:
        filters.refused.append(name)
    else:
        _ignore_or_raise(filters, name, arguments)


def _ignore_or_raise(filters: Filters, name: str, arguments: str) -> None:
    """Handles a filter that is unknown or has wrong arguments."""
    if _HIDING_NAME.search(name):
        printable_name = printable(name, _MAX_TEXT_IN_MESSAGE)
        raise InvalidParameter(printable_name, "would hide nothing; write it as in blur(10) or pixelate(10)")

    if name not in _ARGUMENTS:
        filters.ignored.append(name[:_MAX_TEXT_IN_MESSAGE] or "()")
    elif name == "focal" and _FOCAL_POINT.fullmatch(arguments):
        filters.ignored.append(IgnoredUse(name, "(x,y)"))
    elif arguments:  # a page's template may write `fill()` when it has no value, so empty arguments are no error
        printable_arguments = printable(arguments, _MAX_TEXT_IN_MESSAGE)
        raise InvalidParameter(name, f"can't take the arguments {printable_arguments!r}; correct or remove it")


def _add_filter(filters: Filters, name: str, arguments: tuple[str, ...]) -> None:
    """Adds one filter to `filters`.

    `arguments` has a text for each group of the filter's pattern in `_ARGUMENTS`. An omitted argument is empty.
    """
    match name:
        case "format":
            _set_format(filters, arguments[0].lower())
        case "quality":
            filters.quality = int(clamp(1, whole(arguments[0]), 100))
        case "max_bytes":
            filters.max_bytes = whole(arguments[0]) or None
        case "focal":
            _add_focal_area(filters, arguments)
        case "rgb":
            _ignore_or_refuse_rgb(filters, arguments)
        case "noise":
            if whole(arguments[0]):
                filters.ignored.append(name)
        case _ if name in _SWITCHES:
            filters.switches.add(name)
        case _:
            _add_effect(filters, name, arguments)


def _add_effect(filters: Filters, name: str, arguments: tuple[str, ...]) -> None:
    match name:
        case "fill":
            colour, fill_transparent = arguments
            _add_background(filters, name, colour, fills_transparent=fill_transparent in _TRUE)
        case "background_color":
            _add_background(filters, name, arguments[0], fills_transparent=True)
        case "round_corner":
            _add_round_corners(filters, arguments)
        case "colorize":
            _add_colorize(filters, arguments)
        case _ if arguments:
            _add_effect_with_amount(filters, name, arguments)
        case _:
            filters.effects.append(Effect(name))


def _set_format(filters: Filters, extension: str) -> None:
    """Sets the result's format. An unknown format cancels an earlier `format` filter."""
    filters.format = extension if extension in _FORMATS else None
    if extension in ("heic", "heif"):
        filters.ignored.append(IgnoredUse("format", "(heic)"))


def _add_focal_area(filters: Filters, edges: tuple[str, ...]) -> None:
    """Adds an area that a crop should keep, unless the area is empty."""
    area = Area(*map(whole, edges))
    if not area.is_empty:
        filters.focal.append(area)


def _add_background(filters: Filters, name: str, colour: str, *, fills_transparent: bool) -> None:
    """Adds `fill` or `background_color`. With `fills_transparent`, the colour also goes under transparent parts."""
    if colour in ("auto", "blur"):
        # thumbor makes these backgrounds from the picture. This service can't, so it adds no colour.
        filters.ignored.append(IgnoredUse(name, f"({colour})"))
        filters.effects.append(Effect(name))
    else:
        filters.effects.append(Effect(name, colour=_colour(name, colour), fills_transparent=fills_transparent))


def _add_round_corners(filters: Filters, arguments: tuple[str, ...]) -> None:
    """Adds `round_corner(RADIUS[|VERTICAL_RADIUS],RED,GREEN,BLUE[,TRANSPARENT])`."""
    horizontal, vertical, red, green, blue, transparent = arguments

    # This service draws no elliptical corners, so it uses the smaller radius for both directions.
    horizontal_radius = whole(horizontal)
    vertical_radius = whole(vertical or horizontal)
    if horizontal_radius != vertical_radius:
        filters.ignored.append(IgnoredUse("round_corner", "(a|b)"))
    radius = min(horizontal_radius, vertical_radius)

    colour = None if transparent in _TRUE else (whole(red) % 256, whole(green) % 256, whole(blue) % 256)
    filters.effects.append(Effect("round_corner", radius, colour))


def _add_colorize(filters: Filters, arguments: tuple[str, ...]) -> None:
    """Adds `colorize(RED,GREEN,BLUE,COLOUR)`. An overlay has one opacity, so the percentages must be equal."""
    percentages = {min(whole(text), 100) for text in arguments[:3]}
    if len(percentages) > 1:
        filters.refused.append("colorize with different percentages")
        return
    percent = percentages.pop()
    if percent:
        filters.effects.append(Effect("colorize", percent, _colour("colorize", arguments[3])))


def _ignore_or_refuse_rgb(filters: Filters, arguments: tuple[str, ...]) -> None:
    """Ignores a slight `rgb` and refuses a strong one, because no step shifts a single channel."""
    strongest = max(abs(whole(text)) for text in arguments)
    if strongest > _SLIGHT_RGB:
        filters.refused.append(f"rgb beyond {_SLIGHT_RGB} percent")
    elif strongest:
        filters.ignored.append("rgb")


def _add_effect_with_amount(filters: Filters, name: str, arguments: tuple[str, ...]) -> None:
    """Adds a filter such as `blur` or `rotate`, unless it would leave the picture as it is."""
    decimals = 6 if name == "proportion" else 3
    amount = round(step_amount(name, arguments), decimals)
    if amount:
        filters.effects.append(Effect(name, amount))


def _colour(name: str, text: str) -> Colour | None:
    """Reads the colour of the filter `name`, given by name or in hex digits. Returns None for transparent."""
    if text == "transparent":
        return None
    digits = digits_of(text)
    if not re.fullmatch("[0-9a-fA-F]{3,4}|[0-9a-fA-F]{6}|[0-9a-fA-F]{8}", digits):
        raise InvalidParameter(name, f"takes a colour, as in {name}(white) or {name}(ff8800)")
    if len(digits) <= 4:
        digits = "".join(digit * 2 for digit in digits)
    red, green, blue, *alpha = bytes.fromhex(digits)
    return None if alpha == [0] else (red, green, blue)
