"""Parses an SVG into a tree that refers to no other file, so that drawing needs no sandbox to read nothing else."""

import base64
import binascii
import re
from collections.abc import Callable
from urllib.parse import unquote_to_bytes
from xml.etree.ElementTree import Element, TreeBuilder, tostring
from xml.parsers import expat

from common.domain.processings.processing import parse
from common.errors import TooLarge, UnsupportedMedia
from common.formats import Format, Limits
from common.formats.check_upload import read_header
from common.formats.header import Header
from common.formats.sniffing import SNIFFED_BYTES, sniff, text_of
from worker.imaging.decoding import decode
from worker.imaging.svg.references import without_references

Rewrite = Callable[[Element], bytes]
"""Turns the tree of an inline SVG into the file that takes its place."""
RewritePicture = Callable[[bytes, Header], bytes]
"""Turns an inline JPEG, PNG, GIF or WebP into the file of the same format that takes its place."""

NAMESPACE = "http://www.w3.org/2000/svg"
XHTML = "http://www.w3.org/1999/xhtml"
HTML = "html:"
"""Starts the name of each HTML element, such as `html:div`.

They stay only inside a `foreignObject`.
"""
MATH = "math:"
"""Does the same for MathML."""
NAMESPACES = {"": NAMESPACE, HTML: XHTML, MATH: "http://www.w3.org/1998/Math/MathML"}
_PREFIXES = {namespace: prefix for prefix, namespace in NAMESPACES.items()}
_XLINK = "http://www.w3.org/1999/xlink"
_XML = "http://www.w3.org/XML/1998/namespace"
MAX_ELEMENTS = 200_000
_MAX_DEPTH = 200
_MAX_INLINE_LEVELS = 3
# Entities may add this many characters to a file.
_MAX_EXPANSION = 1_000_000
_DECLARED_ENCODING = re.compile(rb"""\s*<\?xml[^>]*encoding\s*=\s*["']([\w.-]+)""")
_THUMBNAIL = parse("resize:8x8|format:tiff")
_PICTURES = (Format.PNG, Format.JPEG, Format.GIF, Format.WEBP)
_FONTS = {b"wOFF": "woff", b"wOF2": "woff2", b"OTTO": "otf", b"\0\1\0\0": "ttf", b"true": "ttf", b"ttcf": "collection"}
_LEFT_OUT = ("script", "metadata", "html:script", "math:annotation")
# Attributes whose values are names or words, which may look like CSS.
_NOT_CSS = re.compile(r"id|class|href|src|result|in2?|alt|title|content|(?:aria|data)-.*")
_FRAGMENT = re.compile(r"#[\w.-]{0,200}\Z")
_TOO_MANY = (
    f"The SVG has more than {MAX_ELEMENTS} elements, counting each copy that `use` makes. Simplify it, or send a PNG."
)


def read_document(
    data: bytes, limits: Limits, rewrite: Rewrite, rewrite_picture: RewritePicture | None = None
) -> Element:
    """Parses an SVG, and returns its root.

    SVG's names have no namespace, and other programs' elements are gone.

    Raises UnsupportedMedia or TooLarge.
    """
    return _Reader(limits, rewrite, rewrite_picture).read(data)


def written(root: Element) -> str:
    for prefix, namespace in NAMESPACES.items():
        root.set(f"xmlns:{prefix}".rstrip(":"), namespace)
    return tostring(root, encoding="unicode")


def keep_children(parent: Element, stays: Callable[[Element], bool]) -> None:
    """Removes the other children.

    The text after them stays.
    """
    kept: list[Element] = []
    texts = [[parent.text or ""]]
    for child in parent:
        if stays(child):
            kept.append(child)
            texts.append([])
        texts[-1].append(child.tail or "")
    parent.text = "".join(texts[0]) or None
    for child, tail in zip(kept, texts[1:], strict=True):
        child.tail = "".join(tail) or None
    parent[:] = kept


class _Reader:
    """Reads a file and the files in it, which share the limits."""

    def __init__(self, limits: Limits, rewrite: Rewrite, rewrite_picture: RewritePicture | None) -> None:
        self._limits = limits
        self._rewrite = rewrite
        self._rewrite_picture = rewrite_picture
        self._elements = 0
        self._pixels = 0
        self._level = 0

    def read(self, data: bytes) -> Element:
        if self._level > _MAX_INLINE_LEVELS:
            raise TooLarge(
                f"The SVG has other SVGs in it, more than {_MAX_INLINE_LEVELS} levels deep. Merge them into one."
            )
        root = parsed(data)
        if root.tag != "svg":
            raise UnsupportedMedia(f'The SVG has a wrong namespace. Give its root element xmlns="{NAMESPACE}".')
        _prune(root)
        self._elements += _count(root)
        if self._elements > MAX_ELEMENTS:
            raise TooLarge(_TOO_MANY)
        self._level += 1
        for element in root.iter():
            self._check_css(element)
            self._check_target(element)
        self._level -= 1
        return root

    def _check_css(self, element: Element) -> None:
        for name, value in element.items():
            if name == "values" and "(" in value:  # an animation splits this at each semicolon, also in a string
                element.set(name, ";".join(self._css(each).replace(";", " ") for each in value.split(";")))
            elif name == "style" or ("(" in value and not _NOT_CSS.fullmatch(name)):
                element.set(name, self._css(value))
        if element.tag in ("style", "html:style"):
            element.text = self._css("".join(element.itertext()))
            del element[:]

    def _css(self, css: str) -> str:
        return without_references(css, self._inline_in_css)

    def _check_target(self, element: Element) -> None:
        targets = {name: element.attrib.pop(name, "").strip() for name in ("href", "src")}
        name = "src" if element.tag == "html:img" else "href"
        target = targets[name]
        if target.startswith("#") and element.tag not in ("image", "html:img"):
            element.set(name, target)
        elif element.tag in ("image", "feImage", "html:img") and (content := _content_of(target)):
            element.set(name, self._inline(content, target))
        elif element.tag == "html:a" and target:
            element.set(name, "#")  # so that it still looks like a link

    def _inline_in_css(self, url: str) -> str | None:
        """Returns the new URL of a file in CSS, or None unless it is a picture or a font that browsers read."""
        content = _content_of(url)
        if font := _FONTS.get(content[:4]):
            return f"data:font/{font};base64,{base64.b64encode(content).decode()}"
        return self._inline(content, url) if (kind := sniff(content[:SNIFFED_BYTES])) and not kind.needs_extra else None

    def _inline(self, content: bytes, url: str) -> str:
        """Returns the picture's new URL.

        resvg would decode a picture of any size, and leave out one that it can't read.
        """
        try:
            header = read_header(content, self._limits)
        except (TooLarge, UnsupportedMedia) as error:
            raise type(error)(f"A picture in the SVG can't be used. {error.detail}") from error
        if header.kind is Format.SVG:
            content = self._rewrite(self.read(content))
        else:
            self._check_picture(content, header)
            content = self._rewrite_picture(content, header) if self._rewrite_picture else content
        fragment = _FRAGMENT.search(url) if header.kind is Format.SVG else None
        return f"data:{header.kind.value};base64,{base64.b64encode(content).decode()}{fragment[0] if fragment else ''}"

    def _check_picture(self, content: bytes, header: Header) -> None:
        if header.kind not in _PICTURES:
            raise UnsupportedMedia(f"A picture in the SVG is a {header.kind.name}. Embed it as PNG, JPEG, GIF or WebP.")
        self._pixels += header.size[0] * header.size[1]
        if self._pixels > self._limits.pixels:
            raise TooLarge(f"The pictures in the SVG may have {self._limits.pixels} pixels in all. Make them smaller.")
        next(decode(content, _THUMBNAIL, self._limits)[1])  # resvg would draw half of a damaged picture


class _Builder:
    """Builds a tree from expat's events, within limits."""

    def __init__(self, characters: int) -> None:
        self.tree = TreeBuilder()
        self._characters = characters
        self._elements = 0
        self._depth = 0

    def start(self, name: str, given: dict[str, str]) -> None:
        self._spend(sum(map(len, given.values())))
        self._elements += 1
        self._depth += 1
        if self._elements > MAX_ELEMENTS:
            raise TooLarge(_TOO_MANY)
        if self._depth > _MAX_DEPTH:
            raise TooLarge(f"The SVG's elements are nested more than {_MAX_DEPTH} levels deep. Ungroup them.")
        attributes = {key: value for key, value in given.items() if " " not in key}
        for key, short in ((f"{_XLINK} href", "href"), (f"{_XML} space", "xml:space"), (f"{_XML} lang", "xml:lang")):
            if key in given:
                attributes.setdefault(short, given[key])
        self.tree.start(_short(name), attributes)

    def end(self, name: str) -> None:
        self._depth -= 1
        self.tree.end(_short(name))

    def text(self, text: str) -> None:
        self._spend(len(text))
        self.tree.data(text)

    def _spend(self, characters: int) -> None:
        self._characters -= characters
        if self._characters < 0:
            raise TooLarge("The SVG's entities expand to too much text. Save it without entities.")


def _short(name: str) -> str:
    namespace, _, local = name.rpartition(" ")
    return _PREFIXES[namespace] + local if namespace in _PREFIXES else name


def parsed(data: bytes) -> Element:
    """Returns the root.

    An element of another namespace has a space in its name. expat reads no external entity.
    """
    text = _decoded(data)
    # HTML needs no declaration of `xlink`, so files that were cut from a page often lack it.
    if "xlink:" in text and "xmlns:xlink" not in text:
        text = re.sub(r"<svg(?=\s)", f'<svg xmlns:xlink="{_XLINK}"', text)
    builder = _Builder(len(data) + _MAX_EXPANSION)
    parser = expat.ParserCreate(namespace_separator=" ")
    parser.buffer_text = True
    parser.StartElementHandler, parser.EndElementHandler, parser.CharacterDataHandler = (
        builder.start,
        builder.end,
        builder.text,
    )
    try:
        parser.Parse(text, True)
    except expat.ExpatError as error:
        raise UnsupportedMedia(
            f"The SVG is damaged or cut off ({error}). Send the whole file, as well-formed XML."
        ) from error
    return builder.tree.close()


def _decoded(data: bytes) -> str:
    """Returns the file's text.

    A file that was saved again as UTF-8 often still declares UTF-16, so only its first bytes can say that it is UTF-16.
    """
    declared = _DECLARED_ENCODING.match(data[:200])
    if not declared or declared[1].lower().startswith(b"utf"):
        return text_of(data)
    try:
        return data.decode(declared[1].decode()).lstrip()
    except (LookupError, ValueError, OSError) as error:
        raise UnsupportedMedia("The SVG's character encoding is wrong or not supported. Save it as UTF-8.") from error


def _prune(parent: Element) -> None:
    """Removes what isn't drawn."""
    takes_html = parent.tag == "foreignObject" or ":" in parent.tag
    keep_children(
        parent,
        lambda child: " " not in child.tag and child.tag not in _LEFT_OUT and (takes_html or ":" not in child.tag),
    )
    for child in parent:
        _prune(child)


def _count(root: Element) -> int:
    """Returns the number of elements with the copies that `use` makes.

    A `use` of itself makes none.
    """
    named = {f"#{element.get('id')}": element for element in root.iter() if "id" in element.attrib}
    counts: dict[Element, int] = {}

    def count(element: Element, depth: int) -> int:
        if depth > _MAX_DEPTH:
            raise TooLarge(f"The SVG's `use` elements are nested more than {_MAX_DEPTH} levels deep. Simplify it.")
        if element not in counts:
            counts[element] = 0
            used = named.get(element.get("href", "").strip()) if element.tag == "use" else None
            counts[element] = 1 + sum(
                count(each, depth + 1) for each in (element if used is None else (used, *element))
            )
        return counts[element]

    return count(root, 0)


def _content_of(url: str) -> bytes:
    """Decodes a `data:` URL.

    Any other has no content. Source: RFC 2397.
    """
    if url[:5].lower() != "data:":
        return b""
    head, _, body = _FRAGMENT.sub("", url).partition(",")
    content = unquote_to_bytes(body)
    try:
        return base64.b64decode(content + b"==") if head.lower().rstrip().endswith("base64") else content
    except binascii.Error as error:
        raise UnsupportedMedia(
            "A picture in the SVG is damaged: it isn't valid Base64. Export the SVG again."
        ) from error
