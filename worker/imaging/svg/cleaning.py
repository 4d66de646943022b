"""Makes the file of `format:svg`: without scripts, metadata and references to other files.

The file is also harmless when pasted into a web page. It has no comment and no CDATA, and each `<` in a text or a value
is escaped. So an HTML parser can find no other tags and attributes in it than an XML parser does.
"""

import re
from collections.abc import Iterator
from xml.etree.ElementTree import Element

from common.formats import Limits
from worker.imaging.svg.allowlist import ANIMATIONS, ATTRIBUTES, ELEMENTS, EMPTY_HTML, HTML_WITHOUT_TEXT
from worker.imaging.svg.document import HTML, NAMESPACES, keep_children, read_document
from worker.imaging.svg.picture_metadata import without_metadata
from worker.imaging.svg.references import NOWHERE

_IN_TEXT = {"&": "&amp;", "<": "&lt;", ">": "&gt;", "\r": "&#13;"}
_IN_VALUE = _IN_TEXT | {'"': "&quot;", "\n": "&#10;", "\t": "&#9;"}
_ARIA = re.compile(r"aria-[a-z]+")
_SELECTED_DATA = re.compile(r"\[\s*+(data-[a-z0-9-]++)")
# An HTML parser may take all that follows `<style/>` for a style sheet.
_ONLY_TEXT = ("style", "title", "desc", f"{HTML}style")


def cleaned(data: bytes, limits: Limits) -> bytes:
    """Returns the SVG without scripts, metadata and references to other files.

    Raises UnsupportedMedia or TooLarge.
    """
    return _cleaned(read_document(data, limits, _cleaned, without_metadata))


def _cleaned(root: Element) -> bytes:
    sheets = "".join(element.text or "" for element in root.iter() if element.tag in ("style", f"{HTML}style"))
    _clean(root, ATTRIBUTES.union(_SELECTED_DATA.findall(sheets)))
    return "".join(_written(root, None)).encode()


def _clean(element: Element, attributes: frozenset[str]) -> None:
    if element.tag not in ELEMENTS:
        element.tag = f"{HTML}div" if element.tag in (f"{HTML}form", f"{HTML}fieldset") else f"{HTML}span"
    element.attrib = {name: value for name, value in element.items() if name in attributes or _ARIA.fullmatch(name)}
    if element.tag in _ONLY_TEXT:
        element.text = "".join(element.itertext())
        del element[:]
    keep_children(element, _stays)
    for child in element:
        if child.tag in ANIMATIONS and child.get("attributeName") == "xlink:href":
            child.set("attributeName", "href")
        _clean(child, attributes)


def _stays(element: Element) -> bool:
    if element.tag in ANIMATIONS:
        return _is_harmless(element)
    return element.tag in ELEMENTS or (element.tag.startswith(HTML) and element.tag not in HTML_WITHOUT_TEXT)


def _is_harmless(animation: Element) -> bool:
    """Whether an animation may stay.

    It can set any attribute, even one that cleaning has checked or removed.
    """
    target = animation.get("attributeName")
    if target in ("href", "xlink:href"):
        values = ";".join(animation.get(name, "") for name in ("from", "to", "by", "values")).split(";")
        return all(value.strip(" \t\r\n")[:1] in ("#", "") for value in values)
    return target is None or (target in ATTRIBUTES and target not in ("src", "style", "attributeName"))


def _written(element: Element, outer_prefix: str | None) -> Iterator[str]:
    """Yields the element's XML.

    Declares each namespace as the default one, because an HTML parser knows no prefixes.
    """
    name = element.tag.rpartition(":")[2]
    prefix = element.tag.removesuffix(name)
    attributes = ({} if prefix == outer_prefix else {"xmlns": NAMESPACES[prefix]}) | element.attrib
    yield f"<{name}" + "".join(f' {key}="{_escaped(value, _IN_VALUE)}"' for key, value in attributes.items())
    may_be_short = element.tag in EMPTY_HTML or (not prefix and element.tag not in _ONLY_TEXT)
    if may_be_short and not element.text and not len(element):
        yield "/>"
        return
    yield ">" + _escaped(element.text or "", _IN_TEXT)
    for child in element:
        yield from _written(child, prefix)
        yield _escaped(child.tail or "", _IN_TEXT)
    yield f"</{name}>"


def _escaped(text: str, entities: dict[str, str]) -> str:
    # For a background that names a fragment, a browser requests the file itself again.
    text = text.replace(NOWHERE, "url(data:,)")
    for character, entity in entities.items():
        text = text.replace(character, entity)
    return text
