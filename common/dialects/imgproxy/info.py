"""The options of imgproxy's `/info/`, and its response. Their names differ from those of a picture's options."""

from functools import partial
from typing import NamedTuple

from common.dialects.description import Description, Facts, Json
from common.dialects.imgproxy.option_syntax import flag
from common.errors import UnsupportedOptions

INFO = "info/"
_PARTS = {"size": "size", "s": "size", "format": "format", "f": "format", "dimensions": "dimensions", "d": "dimensions"}
_PARTS |= {"pages_number": "pages", "pn": "pages"}
_AS_FOR_PICTURES = ("expires", "exp", "cachebuster", "cb", "preset", "pr")
_METADATA = ("exif", "iptc", "xmp", "video_meta", "vm")
_OFF = ("0", "f", "F", "false", "False", "FALSE")


class Info(NamedTuple):
    """The options of an `/info/` URL. `shared`: the options that mean the same as in a picture's URL."""

    description: Description
    shared: list[str]
    ignored: tuple[str, ...]


def read_info(options: list[str]) -> Info:
    """Reads the options, each written as `name:argument…`. Raises UnsupportedOptions."""
    parts, shared = {part: part != "pages" for part in _PARTS.values()}, []
    ignored: list[str] = []
    lacking: list[str] = []
    for option in options:
        name, value, *_ = option.split(":")
        if name in _PARTS:
            parts[_PARTS[name]] = flag(value)
        elif name in _AS_FOR_PICTURES:
            shared.append(option)
        elif value not in _OFF:
            shown = name if name.isascii() and name.isidentifier() and len(name) <= 40 else "an unknown option"
            (ignored if name in _METADATA else lacking).append(f"{shown} in /info/")
    if lacking:
        raise UnsupportedOptions([*dict.fromkeys(lacking)])
    wanted = frozenset(part for part, is_on in parts.items() if is_on)
    description = Description(partial(_write, wanted), needs_orientation="dimensions" in wanted)
    return Info(description, shared, tuple(dict.fromkeys(ignored)))


def _write(wanted: frozenset[str], facts: Facts) -> Json:
    parts: dict[str, Json] = {
        "format": {"format": facts.kind.label, "mime_type": facts.kind.value},
        "dimensions": {"width": facts.size[0], "height": facts.size[1], "orientation": facts.orientation},
        "size": {"size": facts.size_bytes},
        "pages": {"pages_number": facts.pages or facts.frames},
    }
    return {name: value for part, fields in parts.items() if part in wanted for name, value in fields.items()}
