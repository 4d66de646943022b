"""Rewrites a document so that resvg draws it as a browser would.

Works around resvg leaving out deeply nested layers, such as a translucent shape in two clipped groups.

resvg 0.2.0 cuts each layer off at two canvases before its parent's corner, and three after it. From the third layer on, that loses
what is visible if the drawing begins more than two canvases to the left or above, as it does in a small crop.
"""

import base64
import math
from functools import cache
from xml.etree.ElementTree import Element  # nosec B405  # only expat parses

from common.domain.processing import parse
from common.formats import Format, Limits
from common.formats.check_upload import read_header
from common.formats.header import Box, Header
from common.formats.jpeg import JpegHeader
from common.formats.png import PngHeader
from common.formats.webp import WebpHeader
from worker.imaging.decoding import decode
from worker.imaging.encoding import encode
from worker.imaging.svg.cascade import apply_styles
from worker.imaging.svg.css import Work
from worker.imaging.svg.css_conditions import Viewport
from worker.imaging.svg.foreign_objects import replace_foreign_objects
from worker.imaging.svg.label_lines import length
from worker.imaging.svg.reference_cycles import by_id
from worker.imaging.text.fonts import FAMILY

_UNCHANGED = parse("format:tiff")
_QUALITY = 98
_CMYK_COMPONENTS = 4


def prepare(root: Element, limits: Limits) -> None:
    """Changes the tree in place, so that it has neither style sheets nor HTML. Raises TooLarge or PictureRefused."""
    work = Work()
    size, box = _viewports(root)
    replace_foreign_objects(root, apply_styles(root, size, work), box, work)
    for element in root.iter():
        if (target := element.get("href", "")).startswith(("data:image/jpeg", "data:image/png", "data:image/webp")):
            element.set("href", _in_upright_srgb(target, limits))
        # Browsers ignore this test. draw.io uses it to show a warning in other programs.
        element.attrib.pop("requiredFeatures", None)
        # resvg leaves out text whose families are all missing, so each list of them ends with the service's own.
        if (families := element.get("font-family", "inherit")) != "inherit":
            element.set("font-family", f"{families.rstrip(', ')}, '{FAMILY}'")


def _viewports(root: Element) -> tuple[Viewport, Viewport]:
    """Returns the size in pixels, and in the drawing's own units."""
    box = [length(side, 16, None) or 0 for side in root.get("viewBox", "")[:200].replace(",", " ").split()[2:]]
    own = (box[0], box[1]) if len(box) == 2 and min(box) > 0 else None
    width, height = (length(root.get(name, ""), 16, None) or 0 for name in ("width", "height"))
    size = (width, height) if min(width, height) > 0 else own or (300, 150)
    return size, own or size


def _in_upright_srgb(url: str, limits: Limits) -> str:
    """Converts an embedded picture that resvg would draw wrongly: it knows no CMYK, colour profile or orientation.

    Takes a `data:` URL that `read_document` has checked. Returns one with a still picture of the same format."""
    head, _, body = url.partition(",")
    content = base64.b64decode(body)
    header = read_header(content, limits)
    # Browsers ignore a WebP's orientation.
    if not (_has_own_colours(header) if header.orientation == 1 else header.kind is not Format.WEBP):
        return url
    content = encode(decode(content, _UNCHANGED, limits)[1], header.kind, _QUALITY, count=1, loops=0)
    return f"{head},{base64.b64encode(content).decode()}"


def _has_own_colours(header: Header) -> bool:
    match header:
        case JpegHeader():
            return len(header.samplings) == _CMYK_COMPONENTS or bool(header.profile_pieces)
        case PngHeader():
            return b"iCCP" in header.chunks or b"cICP" in header.chunks
        case WebpHeader():
            return header.profile is not None
    return False


_SAFE_DEPTH = 2
_NEUTRAL = {"opacity": "1", "clip-path": "none", "mask": "none", "filter": "none"}


def has_deep_layers(root: Element) -> bool:
    """Says whether a document without cycles needs `canvas_for_layers`."""
    named = by_id(root)

    @cache
    def depth(element: Element) -> int:
        used = named.get(element.get("href", "")[1:]) if element.tag == "use" else None
        is_layer = (
            any(element.get(name, neutral) != neutral for name, neutral in _NEUTRAL.items())
            or "mix-blend-mode" in element.get("style", "")
            or "isolate" in element.get("style", "")
            or (element.tag in ("svg", "symbol", "image") and element is not root)
        )
        deepest = 0
        for child in element if used is None else (used,):
            deepest = max(deepest, depth(child))
        return is_layer + deepest

    return depth(root) > _SAFE_DEPTH


def canvas_for_layers(view: Box, drawing: Box) -> Box:
    """Returns the view, extended to the left and up until the drawing begins at most one canvas before it.

    The other canvas is spare, for shapes that reach beyond the drawing."""
    left, top = (min(view[at], math.floor((drawing[at] + view[at + 2]) / 2)) for at in (0, 1))
    return left, top, view[2], view[3]
