"""Rewrites a document so that resvg draws it as a browser would."""

import base64
from xml.etree.ElementTree import Element

from common.domain.processings.processing import parse
from common.formats import Format, Limits
from common.formats.check_upload import read_header
from common.formats.header import Header
from common.formats.jpeg import JpegHeader
from common.formats.png import PngHeader
from common.formats.webp import WebpHeader
from worker.imaging.decoding import decode
from worker.imaging.encoding import EncoderOptions, encode
from worker.imaging.svg.cascade import apply_styles
from worker.imaging.svg.css import Work
from worker.imaging.svg.css_conditions import Viewport
from worker.imaging.svg.foreign_objects import replace_foreign_objects
from worker.imaging.svg.label_lines import length
from worker.imaging.text.fonts import FAMILY

_UNCHANGED = parse("format:tiff")
_QUALITY = 98
_CMYK_COMPONENTS = 4


def prepare(root: Element, limits: Limits) -> None:
    """Changes the tree in place, so that it has neither style sheets nor HTML.

    Raises TooLarge or PictureRefused.
    """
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
    """Converts an inline picture that resvg would draw wrongly: it knows no CMYK, colour profile or orientation.

    Takes a `data:` URL that `read_document` has checked. Returns one with a still picture of the same format.
    """
    head, _, body = url.partition(",")
    content = base64.b64decode(body)
    header = read_header(content, limits)
    # Browsers ignore a WebP's orientation.
    if not (_has_own_colours(header) if header.orientation == 1 else header.kind is not Format.WEBP):
        return url
    content = encode(decode(content, _UNCHANGED, limits)[1], header.kind, EncoderOptions(quality=_QUALITY))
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
