"""Reads XMP.

A packet's size is checked before a tree is built from it.

Sources: XMP, part 1, 8.3 (Dublin Core); IPTC Photo Metadata Standard; PLUS LDF.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from string import ascii_letters
from xml.etree import ElementTree
from xml.parsers import expat

from worker.imaging.metadata.texts import PLACE, Field, Texts, text_of

# Photoshop's list of a picture's ancestors can have tens of thousands of entries. Each takes two tags.
_MAX_TAGS_AND_ATTRIBUTES = 200_000
_DEEPEST = 64
# In a tree, every name has its own copy of its namespace.
_LONGEST_NAMESPACE_BYTES = 200
# The encoding isn't known until the leftovers are cut off. Letters keep the structure and the offsets in any encoding.
_TO_ASCII = bytes(range(128)) + (ascii_letters * 3)[:128].encode()
DUBLIN_CORE = "http://purl.org/dc/elements/1.1/"
RDF = "http://www.w3.org/1999/02/22-rdf-syntax-ns#"
PLUS = "http://ns.useplus.org/ldf/xmp/1.0/"
PHOTOSHOP = "http://ns.adobe.com/photoshop/1.0/"
RIGHTS = "http://ns.adobe.com/xap/1.0/rights/"
IPTC_EXTENSION = "http://iptc.org/std/Iptc4xmpExt/2008-02-29/"
EXIF = "http://ns.adobe.com/exif/1.0/"
_TIFF = "http://ns.adobe.com/tiff/1.0/"
_IPTC_CORE = "http://iptc.org/std/Iptc4xmpCore/1.0/xmlns/"
# The properties that have each field, the preferred one first.
_PROPERTIES = {
    Field.TITLE: [f"{{{DUBLIN_CORE}}}title"],
    Field.HEADLINE: [f"{{{PHOTOSHOP}}}Headline"],
    Field.CAPTION: [f"{{{DUBLIN_CORE}}}description"],
    Field.KEYWORDS: [f"{{{DUBLIN_CORE}}}subject"],
    Field.AUTHORS: [f"{{{DUBLIN_CORE}}}creator"],
    Field.CREDIT_LINE: [f"{{{PHOTOSHOP}}}Credit"],
    Field.NOTICE: [f"{{{DUBLIN_CORE}}}rights"],
    Field.LICENCE: [f"{{{RIGHTS}}}WebStatement"],
    Field.SOURCE_TYPE: [f"{{{IPTC_EXTENSION}}}DigitalSourceType"],
    Field.LOCATION: [f"{{{_IPTC_CORE}}}Location"],
    Field.CITY: [f"{{{PHOTOSHOP}}}City"],
    Field.STATE: [f"{{{PHOTOSHOP}}}State"],
    Field.COUNTRY: [f"{{{PHOTOSHOP}}}Country"],
    Field.MAKER: [f"{{{_TIFF}}}Make"],
    Field.MODEL: [f"{{{_TIFF}}}Model"],
    Field.TAKEN: [f"{{{PHOTOSHOP}}}DateCreated", f"{{{EXIF}}}DateTimeOriginal"],
}
_PARTS_OF_A_LOCATION = {
    Field.LOCATION: f"{{{IPTC_EXTENSION}}}Sublocation",
    Field.CITY: f"{{{IPTC_EXTENSION}}}City",
    Field.STATE: f"{{{IPTC_EXTENSION}}}ProvinceState",
    Field.COUNTRY: f"{{{IPTC_EXTENSION}}}CountryName",
}
_LANGUAGE = "{http://www.w3.org/XML/1998/namespace}lang"


class _RootEnded(Exception):
    """Not an error: an exception is the only way to stop expat."""


def _xml_of(packet: bytes) -> bytes:
    """Returns the packet up to the end of its root element.

    Programs that overwrite a longer packet leave its rest behind that.

    Raises ValueError if the packet is over a limit or has a DOCTYPE, and ExpatError if it is damaged.
    """
    packet = packet[max(0, packet.find(b"<")) :].replace(b"\0", b"")
    if packet.count(b"<") + packet.count(b"=") > _MAX_TAGS_AND_ATTRIBUTES:
        raise ValueError("too many tags and attributes")
    parser = expat.ParserCreate("utf-8")  # this one doesn't expand namespaces
    depth = end = 0

    def enter(name: str, attributes: dict[str, str]) -> None:
        nonlocal depth
        depth += 1
        if depth > _DEEPEST:
            raise ValueError("nested too deeply")
        if any(key.startswith("xmlns") and len(value) > _LONGEST_NAMESPACE_BYTES for key, value in attributes.items()):
            raise ValueError("a namespace is too long")

    def leave(name: str) -> None:
        nonlocal depth, end
        depth -= 1
        if not depth:
            end = packet.find(b">", parser.CurrentByteIndex) + 1
            raise _RootEnded

    parser.StartElementHandler = enter
    parser.EndElementHandler = leave
    parser.StartDoctypeDeclHandler = _refuse_doctype
    with suppress(_RootEnded):
        parser.Parse(packet.translate(_TO_ASCII), True)
    return packet[:end]


def _refuse_doctype(*declaration: object) -> None:
    raise ValueError("XMP has no DOCTYPE, and its entities could take any amount of memory")


class Packet:
    """The properties of the picture itself."""

    def __init__(self, xmp: bytes) -> None:
        """Parses an XMP block. Raises ElementTree.ParseError, and what `_xml_of` does."""
        # A byte that was left out could join its neighbours to markup that `_xml_of` hasn't seen.
        text = text_of(_xml_of(xmp), errors="replace")
        root = ElementTree.fromstring(text)  # noqa: S314 - without a DOCTYPE, there are no entities
        self._own = _own_descriptions(root)
        self.names = {name for each in self._own for name in (*each.attrib, *(field.tag for field in each))}

    def values(self, name: str) -> Iterator[str]:
        return _values(self._own, name)

    def values_within(self, structure: str, name: str) -> list[str]:
        """A structure's fields are elements or attributes, of a list's item or of a description in it."""
        if structure not in self.names:
            return []
        parts = (part for each in self._own for field in each.findall(structure) for part in field.iter())
        return list(_values(parts, name))


def in_xmp(xmp: bytes) -> Texts:
    """Returns the texts of an XMP block, by their field. Raises what `Packet` does."""
    packet = Packet(xmp)
    texts: Texts = {}
    for field, names in _PROPERTIES.items():
        for name in names:
            if name in packet.names:
                texts.setdefault(field, []).extend(packet.values(name))
    texts[Field.LICENSOR_URLS] = packet.values_within(f"{{{PLUS}}}Licensor", f"{{{PLUS}}}LicensorURL")
    texts |= _location(packet, f"{{{IPTC_EXTENSION}}}LocationShown")
    # Where the camera stood may be another place, so their parts aren't mixed.
    if not any(any(texts.get(field, ())) for field in PLACE):
        texts |= _location(packet, f"{{{IPTC_EXTENSION}}}LocationCreated")
    return texts


def _location(packet: Packet, structure: str) -> Texts:
    parts = {field: packet.values_within(structure, name) for field, name in _PARTS_OF_A_LOCATION.items()}
    return {field: values for field, values in parts.items() if any(values)}


def _own_descriptions(element: ElementTree.Element) -> list[ElementTree.Element]:
    """Descriptions further down are about other pictures, such as those that this one was made from."""
    if element.tag == f"{{{RDF}}}RDF":
        return list(element)
    return [description for child in element for description in _own_descriptions(child)]


def _values(descriptions: Iterable[ElementTree.Element], name: str) -> Iterator[str]:
    for description in descriptions:
        if name in description.attrib:
            yield description.attrib[name]
        for field in description.findall(name):
            items = sorted(field.iter(f"{{{RDF}}}li"), key=lambda item: item.get(_LANGUAGE) != "x-default")
            yield from (item.get(f"{{{RDF}}}resource") or item.text or "" for item in items or [field])
