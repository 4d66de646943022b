"""Reads the root element of an SVG, for the size that a browser gives the drawing.

Nothing behind that element is parsed.

Sources: SVG 2, 8.12 (intrinsic size); CSS Values 4, 6 (units); CSS Images 3, 4.3 (the default size).
"""

import math
import re
from functools import partial
from xml.parsers import expat

from common.errors import TooLarge, UnsupportedMedia
from common.formats.header import FileBytes, Header
from common.formats.sniffing import text_of

# Where the root element's start tag must end. Each is tried in turn. draw.io keeps a whole diagram in an attribute.
_HEAD_BYTES = (4 << 10, 64 << 10, 2 << 20)
_BYTES_A_STEP = 8
# The parser compares each attribute that a DOCTYPE declares with all those before it.
_STEPS_AN_ATTRIBUTE = 400
_TAIL_BYTES = 4096
_MAX_EXPANDED = 4 << 20
_OTHER_ENTITY = re.compile(r"&(?!#|(?:amp|lt|gt|quot|apos);)")
# The root's end tag, or a comment or instruction, which may follow it.
_END = re.compile(rb"</(?:[^<>:]*+:)?svg\s*+>|(?:--|\?)>\s*+\Z")
_NUMBER = r"[+-]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:e[+-]?[0-9]+)?"
_LENGTH = re.compile(rf"({_NUMBER})([a-z]*)")
_VIEW_BOX = re.compile(r"[\s,]+".join([f"({_NUMBER})"] * 4))
_LONGEST_VALUE = 200
# Pixels a unit, at 96 dpi and with a font of 16 pixels.
_UNITS = {"": 1, "px": 1, "in": 96, "cm": 96 / 2.54, "mm": 96 / 25.4, "q": 96 / 101.6, "pt": 96 / 72, "pc": 16}
_UNITS |= {"em": 16, "rem": 16, "ex": 8, "ch": 8}
_DEFAULT_WIDTH = 300
_DEFAULT_HEIGHT = 150
# Sizes are stored in 32 bits. A drawing with a longer side counts as that much smaller.
_LONGEST_SIDE = 2_000_000_000


class _RootFoundError(Exception):
    """Stops the parser."""

    def __init__(self, attributes: dict[str, str], start: int) -> None:
        self.attributes = attributes
        self.start = start


def read_svg(data: FileBytes) -> Header:
    attributes, is_last_tag = _root(data)
    tail = data.content[max(0, data.size - _TAIL_BYTES) :].replace(b"\0", b"").rstrip()
    if tail and not (_END.search(tail) or (is_last_tag and tail.endswith(b"/>"))):
        raise data.cut_off()
    view_box = _view_box(attributes.get("viewBox", ""))
    width, height = _size(_length(attributes.get("width", "")), _length(attributes.get("height", "")), view_box)
    if not width or not height:
        raise data.damaged("its width or height is 0")
    # No limit of pixels applies here: a drawing has pixels only once it is drawn.
    excess = max(1, width / _LONGEST_SIDE, height / _LONGEST_SIDE)
    if not math.isfinite(width + height) or (excess > 1 and view_box is None):
        raise TooLarge(
            f"The SVG has the size {width:.6g} × {height:.6g}, and a side may have {_LONGEST_SIDE}. "
            "Give its root element a viewBox, and a smaller width and height."
        )
    return Header(kind=data.kind, size=(_whole(width / excess), _whole(height / excess)))


def _root(data: FileBytes) -> tuple[dict[str, str], bool]:
    """Returns the root's attributes, and whether no tag follows it in what was read."""
    for length in _HEAD_BYTES:
        data.spend(min(length, data.size) // _BYTES_A_STEP)
        head = text_of(data.content[:length]).encode()
        parser = expat.ParserCreate("utf-8")
        parser.EntityDeclHandler = partial(_check_entity, data, head.count(b"&"))
        parser.StartElementHandler = partial(_stop_at_root, data, parser)
        parser.AttlistDeclHandler = lambda *_: data.spend(_STEPS_AN_ATTRIBUTE)
        try:
            parser.Parse(head, False)
        except _RootFoundError as found:
            return found.attributes, b"<" not in head[found.start + 1 :]
        except expat.ExpatError as error:
            raise data.damaged(f"it is not well-formed XML ({error})") from None
        if length >= data.size:
            raise data.cut_off()
    raise data.unsupported(f"more than {_HEAD_BYTES[-1] >> 20} MiB before its first shape", "a plain SVG")


def _stop_at_root(data: FileBytes, parser: expat.XMLParserType, name: str, attributes: dict[str, str]) -> None:
    if name.rpartition(":")[2] != "svg":
        raise data.damaged("its root element is not svg")
    raise _RootFoundError(attributes, parser.CurrentByteIndex)


def _check_entity(
    data: FileBytes, references: int, _name: str, is_parameter: bool, value: str | None, *_: object
) -> None:
    """Allows entities that stand for plain text, as Illustrator's do.

    `references`: how often one may be used at most.
    """
    if value is None or is_parameter:
        raise _entities(data, "external or parameter entities")
    if _OTHER_ENTITY.search(value):
        raise _entities(data, "nested entities")
    if len(value) * references > _MAX_EXPANDED:
        raise _entities(data, "entities that expand to megabytes")


def _entities(data: FileBytes, what: str) -> UnsupportedMedia:
    return data.unsupported(what, "a plain SVG without a DOCTYPE")


def _length(text: str) -> float | None:
    """Returns pixels, or None for what gives no size: a percentage, `auto`, or an invalid value."""
    found = _LENGTH.fullmatch(text.strip().lower()[:_LONGEST_VALUE])
    return float(found[1]) * _UNITS[found[2]] if found and found[2] in _UNITS and float(found[1]) >= 0 else None


def _view_box(text: str) -> tuple[float, float] | None:
    """Returns its width and height, or None if it is invalid."""
    found = _VIEW_BOX.fullmatch(text.strip().lower()[:_LONGEST_VALUE])
    return (float(found[3]), float(found[4])) if found and min(float(found[3]), float(found[4])) > 0 else None


def _size(width: float | None, height: float | None, view_box: tuple[float, float] | None) -> tuple[float, float]:
    if view_box is None:
        return _DEFAULT_WIDTH if width is None else width, _DEFAULT_HEIGHT if height is None else height
    if width is None:
        return view_box if height is None else (height * view_box[0] / view_box[1], height)
    return width, width * view_box[1] / view_box[0] if height is None else height


def _whole(side: float) -> int:
    return max(1, int(side + 0.5))
