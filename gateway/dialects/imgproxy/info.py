"""Reads the options of imgproxy's `/info/` URLs, and writes the JSON that describes a picture.

An option turns a field of the response on or off. *Header fields*, such as `dimensions`, come from the file's header.
*Pixel fields*, such as `palette`, are computed from a thumbnail. The short names differ from the names in a picture's
URL: here, `s` is the file's size in bytes.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from common.errors import InvalidParameter, UnsupportedOptions
from gateway.dialects import Description, Facts, Json
from gateway.dialects.imgproxy.option_syntax import flag, padded, whole
from gateway.dialects.thumbnail import (
    MAX_COMPONENTS,
    SIDE,
    SIDE_FOR_COLOURS,
    Thumbnail,
    blurhash_of,
    dominant_colours,
    main_colours,
    mean_of,
)

INFO = "info/"

# These two tables map each spelling of an option to its long name.
_HEADER_FIELDS = {
    "size": "size",
    "s": "size",
    "format": "format",
    "f": "format",
    "dimensions": "dimensions",
    "d": "dimensions",
    "pages_number": "pages_number",
    "pn": "pages_number",
}
_PIXEL_FIELDS = {
    "palette": "palette",
    "p": "palette",
    "average": "average",
    "avg": "average",
    "dominant_colors": "dominant_colors",
    "dc": "dominant_colors",
    "blurhash": "blurhash",
    "bh": "blurhash",
}
# The size of the thumbnail from which each pixel field is computed.
_THUMBNAIL_SIDES = {"palette": SIDE_FOR_COLOURS, "average": SIDE, "dominant_colors": SIDE_FOR_COLOURS, "blurhash": SIDE}
# These options mean the same as in a picture's URL.
_REQUEST_OPTIONS = ("expires", "exp", "cachebuster", "cb", "preset", "pr")
_FRAME_OPTIONS = ("page", "pg", "video_thumbnail_second", "vts")
# These options are ignored. Metadata may be private, and anybody with the URL can read the response.
_METADATA_OPTIONS = ("exif", "iptc", "xmp", "video_meta", "vm")

# `page:0` and `vts:0` name the first page or frame, so for them only a word of _FALSE means "off".
_FALSE = ("f", "F", "false", "False", "FALSE")
_OFF = ("0", *_FALSE)
_MAX_NAME_IN_MESSAGE = 40

ComputeField = Callable[[Thumbnail], object]


@dataclass(slots=True)
class Info:
    """What an `/info/` URL asks for."""

    header_fields: set[str] = field(default_factory=lambda: {"size", "format", "dimensions"})
    pixel_fields: dict[str, ComputeField | None] = field(default_factory=dict)  # None if the field is turned off
    picture_options: list[str] = field(default_factory=list)  # options that mean the same as in a picture's URL
    ignored: list[str] = field(default_factory=list)
    unsupported: list[str] = field(default_factory=list)

    @property
    def description(self) -> Description:
        """The description that writes the requested fields, with the facts that it needs for them."""
        sides = [_THUMBNAIL_SIDES[name] for name, compute in self.pixel_fields.items() if compute]
        return Description(
            self._write, needs_orientation="dimensions" in self.header_fields, thumbnail_side=max(sides, default=0)
        )

    def _write(self, facts: Facts) -> Json:
        response: Json = {}
        if "format" in self.header_fields:
            response.update(format=facts.kind.label, mime_type=facts.kind.value)
        if "dimensions" in self.header_fields:
            width, height = facts.size
            response.update(width=width, height=height, orientation=facts.orientation)
        if "size" in self.header_fields:
            response["size"] = facts.size_bytes
        if "pages_number" in self.header_fields:
            response["pages_number"] = facts.pages or facts.frames
        for name, compute in self.pixel_fields.items():
            if compute:
                response[name] = compute(facts.thumbnail)
        return response


def read_info(options: list[str]) -> Info:
    """Reads the options, each written as `name:argument…`.

    Raises InvalidParameter for a wrong argument, and UnsupportedOptions for an unknown option that is turned on.
    """
    info = Info()
    for option in options:
        _read_option(info, option)
    if info.unsupported:
        raise UnsupportedOptions(list(dict.fromkeys(info.unsupported)))
    return info


def _read_option(info: Info, option: str) -> None:
    """Records one option, such as `palette:6`, in `info`. An unknown option that is turned off is skipped."""
    name, *arguments = option.split(":")
    value = arguments[0]
    if name in _HEADER_FIELDS:
        if flag(value):
            info.header_fields.add(_HEADER_FIELDS[name])
        else:
            info.header_fields.discard(_HEADER_FIELDS[name])
    elif name in _PIXEL_FIELDS:
        long_name = _PIXEL_FIELDS[name]
        try:
            info.pixel_fields[long_name] = None if value in _OFF else _read_pixel_field(long_name, arguments)
        except ValueError as error:
            raise InvalidParameter(long_name, str(error)) from None
    elif name in _REQUEST_OPTIONS or (name in _FRAME_OPTIONS and value not in _FALSE):
        info.picture_options.append(option)
    elif value not in _OFF:
        reports = info.ignored if name in _METADATA_OPTIONS else info.unsupported
        reports.append(f"{_name_for_message(name)} in /info/")


def _name_for_message(name: str) -> str:
    """Returns an option's name, or "an unknown option" if the name is too long or odd to repeat in a message."""
    is_plain = name.isascii() and name.isidentifier() and len(name) <= _MAX_NAME_IN_MESSAGE
    return name if is_plain else "an unknown option"


def _read_pixel_field(name: str, arguments: list[str]) -> ComputeField | None:
    """Returns the function that computes a field, or None if the arguments turn the field off.

    Raises ValueError for a wrong argument.
    """
    match name, padded(arguments, 2):
        case "palette", [count, _]:
            return partial(_palette, count=whole(count, 2, 256))
        case "blurhash", [x_components, y_components]:
            across = whole(x_components, 0, MAX_COMPONENTS)
            down = whole(y_components, 0, MAX_COMPONENTS)
            return partial(blurhash_of, across=across, down=down) if across and down else None
        case "average", [is_on, ignores_transparent] if flag(is_on):
            return partial(_average, ignores_transparent=flag(ignores_transparent or "1"))
        case "dominant_colors", [is_on, builds_missing] if flag(is_on):
            return partial(_dominant_colours, builds_missing=flag(builds_missing))
    return None


def _palette(thumbnail: Thumbnail, *, count: int) -> list[dict[str, int]]:
    return [_channels(colour.rgba) for colour in main_colours(thumbnail.pixels, count)]


def _average(thumbnail: Thumbnail, *, ignores_transparent: bool) -> dict[str, int]:
    pixels = thumbnail.pixels
    if ignores_transparent:
        pixels = [(red, green, blue, alpha) for red, green, blue, alpha in pixels if alpha]
    return _channels(mean_of(pixels))


def _dominant_colours(thumbnail: Thumbnail, *, builds_missing: bool) -> dict[str, dict[str, int]]:
    colours = dominant_colours(thumbnail.pixels, builds_missing=builds_missing)
    return {name: _channels(colour) for name, colour in colours.items()}


def _channels(colour: tuple[int, ...]) -> dict[str, int]:
    """Writes RGB or RGBA as imgproxy does: `{"R": 255, "G": 0, "B": 0}`."""
    return dict(zip("RGBA", colour, strict=False))
