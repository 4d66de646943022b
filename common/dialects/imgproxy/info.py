"""The options of imgproxy's `/info/`, and its response.

Their names differ from those of a picture's options.
"""

from collections.abc import Callable, Mapping
from functools import partial
from typing import NamedTuple

from common.dialects import Description, Facts, Json
from common.dialects.imgproxy.option_syntax import flag, padded, whole
from common.dialects.thumbnail import (
    MAX_COMPONENTS,
    SIDE,
    SIDE_FOR_COLOURS,
    Thumbnail,
    blurhash_of,
    dominant_colours,
    main_colours,
    mean_of,
)
from common.errors import InvalidParameter, UnsupportedOptions

INFO = "info/"
_PARTS = {"size": "size", "s": "size", "format": "format", "f": "format", "dimensions": "dimensions", "d": "dimensions"}
_PARTS |= {"pages_number": "pages", "pn": "pages"}
_OF_FRAME = ("page", "pg", "video_thumbnail_second", "vts")
_AS_FOR_PICTURES = ("expires", "exp", "cachebuster", "cb", "preset", "pr", *_OF_FRAME)
_METADATA = ("exif", "iptc", "xmp", "video_meta", "vm")
_OF_PIXELS = {"p": "palette", "avg": "average", "dc": "dominant_colors", "bh": "blurhash"}
_OF_PIXELS |= {name: name for name in _OF_PIXELS.values()}
_OFF = ("0", "f", "F", "false", "False", "FALSE")

Compute = Callable[[Thumbnail], object]


class Info(NamedTuple):
    """The options of an `/info/` URL.

    `shared`: the options that mean the same as in a picture's URL.
    """

    description: Description
    shared: list[str]
    ignored: tuple[str, ...]


def read_info(options: list[str]) -> Info:
    """Reads the options, each written as `name:argument…`.

    Raises InvalidParameter.
    """
    parts = {part: part != "pages" for part in _PARTS.values()}
    shared = []
    ignored: list[str] = []
    lacking: list[str] = []
    of_pixels: dict[str, Compute | None] = {}
    for option in options:
        name, value, *more = option.split(":")
        if name in _PARTS:
            parts[_PARTS[name]] = flag(value)
        elif name in _AS_FOR_PICTURES:
            shared += [option] * (name not in _OF_FRAME or value == "0" or value not in _OFF)
        elif name in _OF_PIXELS:
            try:
                of_pixels[_OF_PIXELS[name]] = None if value in _OFF else _read_compute(_OF_PIXELS[name], [value, *more])
            except ValueError as error:
                raise InvalidParameter(_OF_PIXELS[name], str(error)) from None
        elif value not in _OFF:
            shown = name if name.isascii() and name.isidentifier() and len(name) <= 40 else "an unknown option"
            (ignored if name in _METADATA else lacking).append(f"{shown} in /info/")
    if lacking:
        raise UnsupportedOptions([*dict.fromkeys(lacking)])
    wanted = frozenset(part for part, is_on in parts.items() if is_on)
    computed = {name: compute for name, compute in of_pixels.items() if compute}
    side = max((SIDE if name in ("blurhash", "average") else SIDE_FOR_COLOURS for name in computed), default=0)
    description = Description(
        partial(_write, wanted, computed), needs_orientation="dimensions" in wanted, thumbnail_side=side
    )
    return Info(description, shared, tuple(dict.fromkeys(ignored)))


def _read_compute(name: str, arguments: list[str]) -> Compute | None:
    """Returns what computes a field, or None if the arguments turn it off.

    Raises ValueError.
    """
    first, second = padded(arguments, 2)
    if name == "palette":
        count = whole(first, 2, 256)
        return lambda tiny: [_channels(each.rgba) for each in main_colours(tiny.pixels, count)]
    if name == "blurhash":
        across, down = (whole(each, 0, MAX_COMPONENTS) for each in (first, second))
        return partial(blurhash_of, across=across, down=down) if across and down else None
    if not flag(first):
        return None
    if name == "average":
        return lambda tiny: _channels(mean_of([pixel for pixel in tiny.pixels if pixel[3] or not flag(second or "1")]))
    return lambda tiny: {
        kind: _channels(each) for kind, each in dominant_colours(tiny.pixels, builds_missing=flag(second)).items()
    }


def _channels(colour: tuple[int, ...]) -> dict[str, int]:
    return dict(zip("RGBA", colour, strict=False))


def _write(wanted: frozenset[str], computed: Mapping[str, Compute], facts: Facts) -> Json:
    parts: dict[str, Json] = {
        "format": {"format": facts.kind.label, "mime_type": facts.kind.value},
        "dimensions": {"width": facts.size[0], "height": facts.size[1], "orientation": facts.orientation},
        "size": {"size": facts.size_bytes},
        "pages": {"pages_number": facts.pages or facts.frames},
    }
    of_header = {name: value for part, fields in parts.items() if part in wanted for name, value in fields.items()}
    return of_header | {name: compute(facts.thumbnail) for name, compute in computed.items()}
