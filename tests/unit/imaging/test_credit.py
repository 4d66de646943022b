"""KEEP_COPYRIGHT: authors, copyright, credit line, licence and label reach the result, and nothing else does."""

import io
import random
import re
import zlib
from functools import partial
from html import escape
from xml.etree import ElementTree

import pytest
from PIL import Image, ImageSequence, PngImagePlugin

from common.domain.processings.render_options import RenderOptions
from common.formats import Format
from common.formats.sniffing import sniff
from tests.support.files.credited_files import IPTC, NAME, NOTICE, PICTURE, XMP, exif, read_credit, saved, sources, xmp
from tests.support.imaging.rendering import BLUE, LIMITS
from worker.imaging.metadata.credit import Credit
from worker.imaging.rendering import render
from worker.pool.files import Files

CREDIT = Credit((NAME,), NOTICE)
LINE = "Zoë / A&P"
LICENCE = "https://example.com/terms?a=1&b=2"
GENERATED = "http://cv.iptc.org/newscodes/digitalsourcetype/trainedAlgorithmicMedia"
PHOTOSHOP = "http://ns.adobe.com/photoshop/1.0/"
RIGHTS = "http://ns.adobe.com/xap/1.0/rights/"
EXTENSION = "http://iptc.org/std/Iptc4xmpExt/2008-02-29/"
PLUS = "http://ns.useplus.org/ldf/xmp/1.0/"
NAMESPACES = f'xmlns:p="{PHOTOSHOP}" xmlns:w="{RIGHTS}" xmlns:i="{EXTENSION}" xmlns:u="{PLUS}"'
render_with_credit = partial(render, options=RenderOptions(keeps_credit=True))


def result(content, steps, function=render_with_credit):
    target = io.BytesIO()
    function(Files(io.BytesIO(content), target), steps, LIMITS)
    return target.getvalue()


def test_the_credit_comes_from_every_place_and_alone():
    for number, source in enumerate(sources()):
        made = result(source, "format:jpeg")
        tags = {tag: text.encode("latin-1").decode() for tag, text in Image.open(io.BytesIO(made)).getexif().items()}
        assert tags == {315: NAME, 33432: NOTICE}, number
        assert b"secret" not in made
        assert NAME.encode() not in result(source, "format:jpeg", render)


@pytest.mark.parametrize("kind", ["jpeg", "png", "webp", "avif", "tiff", "gif"])
@pytest.mark.parametrize(("frames", "steps"), [(1, "flip"), (1, "pad:40x40|effort:high"), (2, "flip")])
def test_every_format_gets_it_and_keeps_its_pixels(kind, frames, steps):
    source = saved(
        "PNG", exif=exif(), save_all=True, append_images=[Image.new("RGB", PICTURE.size, BLUE)] * (frames - 1)
    )

    made, plain = (result(source, f"{steps}|format:{kind}", function) for function in (render_with_credit, render))

    assert pixels(made) == pixels(plain)
    assert read_credit(made, sniff(made)) == CREDIT
    assert b"secret" not in made
    if kind != "gif":  # Pillow doesn't read its XMP
        with Image.open(io.BytesIO(made)) as picture:
            assert picture.getexif()[315].encode("latin-1").decode() == NAME
            assert [*ElementTree.fromstring(picture.info["xmp"]).itertext()] == [NAME, NOTICE]  # noqa: S314 - our own


@pytest.mark.parametrize("kind", ["jpeg", "png", "webp", "avif", "tiff", "gif", "jxl"])
def test_credit_line_licence_and_label_need_no_author_and_go_into_xmp_alone(kind):
    # An attribute, an element and a resource: programs write all three.
    fields = (
        f"<w:WebStatement>{escape(LICENCE)}</w:WebStatement>"
        f'<i:DigitalSourceType r:resource="{GENERATED}"/><p:City>secret</p:City>'
    )
    source = saved("JPEG", xmp=xmp(fields, f'{NAMESPACES} p:Credit="{escape(LINE)}"'))

    made = result(source, f"format:{kind}")

    packet = ElementTree.fromstring(re.search(rb"<x:xmpmeta.*</x:xmpmeta>", made)[0])  # noqa: S314 - our own
    assert {field.tag: field.text for field in packet[0][0]} == {
        f"{{{PHOTOSHOP}}}Credit": LINE,
        f"{{{RIGHTS}}}WebStatement": LICENCE,
        f"{{{EXTENSION}}}DigitalSourceType": GENERATED,
    }
    assert read_credit(made, sniff(made)) == Credit(line=LINE, licence=LICENCE, source_type=GENERATED)
    assert not re.search(b"secret|exif", made, re.IGNORECASE)
    if kind != "jxl":  # Pillow doesn't read it
        assert pixels(made) == pixels(result(source, f"format:{kind}", render))


def licensors(*items):
    return f"<u:Licensor><r:Seq>{''.join(items)}</r:Seq></u:Licensor>"


@pytest.mark.parametrize(
    "form",
    [
        '<r:li r:parseType="Resource"><u:LicensorCity>secret</u:LicensorCity><u:LicensorURL>{}</u:LicensorURL></r:li>',
        '<r:li r:parseType="Resource"><u:LicensorURL r:resource="{}"/></r:li>',
        "<r:li><r:Description><u:LicensorURL>{}</u:LicensorURL><u:LicensorEmail>secret</u:LicensorEmail></r:Description></r:li>",
        '<r:li><r:Description u:LicensorTelephone1="secret" u:LicensorURL="{}"/></r:li>',
        '<r:li u:LicensorURL="{}" u:LicensorName="secret"/>',
    ],
)
def test_licensors_keep_their_urls_and_nothing_else(form):
    urls = LICENCE, "https://example.org/buy"
    of_another_picture = f"<d:source>{licensors(form.format('secret'))}</d:source>"
    own = licensors('<r:li u:LicensorName="secret"/>', *(form.format(escape(url)) for url in urls))

    made = result(saved("JPEG", xmp=xmp(of_another_picture + own, NAMESPACES)), "format:webp")

    packet = ElementTree.fromstring(re.search(rb"<x:xmpmeta.*</x:xmpmeta>", made)[0])  # noqa: S314 - our own
    assert tuple(url.text for url in packet.iterfind(f".//{{{PLUS}}}Licensor/*/*/{{{PLUS}}}LicensorURL")) == urls
    assert b"secret" not in made


@pytest.mark.parametrize(("in_xmp", "line"), [("", "Agency"), ("Newer", "Newer")])
def test_the_credit_line_of_iptc_counts_if_xmp_has_none(in_xmp, line):
    source = saved(
        "TIFF", tiffinfo={33723: IPTC + b"\x1c\2\x6e\0\6Agency", 700: xmp("", f'{NAMESPACES} p:Credit="{in_xmp}"')}
    )
    assert read_credit(result(source, "format:jpeg"), Format.JPEG) == Credit((NAME,), NOTICE, line)


@pytest.mark.parametrize(("length", "address"), [(1000, "&" * 1000), (1001, "")], ids=["longest", "too long"])
def test_the_longest_credit_fits_into_a_jpeg_and_no_address_is_cut(length, address):
    names = tuple(letter + "&" * 299 for letter in "abcdefghijklmnopqrst")
    authors = "".join(f"<r:li>{escape(name)}</r:li>" for name in names)
    lengths = {"d:rights": 3000, "p:Credit": 3000, "w:WebStatement": length, "i:DigitalSourceType": length}
    fields = "".join(f"<{name}>{'&amp;' * count}</{name}>" for name, count in lengths.items())
    fields += licensors(*(f'<r:li u:LicensorURL="{"&amp;" * count}"/>' for count in (length, length + 1, length + 2)))

    made = result(with_xmp(xmp(f"<d:creator><r:Seq>{authors}</r:Seq></d:creator>{fields}", NAMESPACES)), "format:jpeg")

    assert read_credit(made, Format.JPEG) == Credit(
        names, "&" * 2000, "&" * 1000, address, address, (address,) * bool(address)
    )


def pixels(content):
    return [frame.convert("RGBA").tobytes() for frame in ImageSequence.Iterator(Image.open(io.BytesIO(content)))]


@pytest.mark.parametrize(
    ("metadata", "credit"),
    [
        ({"exif": exif({315: b"Zo\xeb; \x8aimon\0secret"})}, Credit(("Zoë", "Šimon"))),
        ({"exif": exif({315: "   ", 0x9C9D: f"{NAME}\0".encode("utf-16-le")})}, Credit((NAME,))),
        ({"exif": exif({33432: b"A\0B\0secret"})}, Credit(notice="A B")),
        ({"exif": exif({315: "Zo? ??", 33432: "c"}), "xmp": xmp("", f'd:creator="{NAME}"')}, Credit((NAME,), "c")),
        ({"exif": exif(), "xmp": XMP[:-9]}, CREDIT),
        ({"exif": exif({33432: "&" * 60_000})}, Credit(notice="&" * 2000)),
    ],
)
def test_what_programs_really_write(metadata, credit):
    assert read_credit(result(saved("JPEG", **metadata), "flip"), Format.JPEG) == credit


def test_entities_are_not_expanded():
    assert not read_credit(
        with_xmp(b'<!DOCTYPE x [<!ENTITY a "name">]>' + xmp("<d:creator>&a;</d:creator>")), Format.PNG
    )


def test_a_byte_that_is_no_character_hides_nothing_from_the_checks():
    hidden = b'<?a ?\x81><!DOCTYPE x [<!ENTITY a "name">]><?a ?>'
    packet = hidden + xmp("<d:creator>@</d:creator>").replace(b"@", b"<!-- -\x81->&a;<!-\x81- -->")
    assert not read_credit(with_xmp(packet), Format.PNG)


def with_xmp(*packets):
    info = PngImagePlugin.PngInfo()
    for packet in packets:
        info.add(b"zTXt", b"XML:com.adobe.xmp\0\0" + zlib.compress(packet))
    return saved("PNG", pnginfo=info)


@pytest.mark.parametrize("end", [b"", b'  <?xpacket end="w"?>'])
@pytest.mark.parametrize(
    "leftovers", [b'/r:RDF></x:xmpmeta><?xpacket end="w"?>', "ë".encode()[1:], b"\1<!DOCTYPE", xmp("secret")]
)
def test_leftovers_behind_an_xmp_packet_are_ignored(end, leftovers):
    packet = '\ufeff<?xpacket begin="\ufeff"?>'.encode() + XMP + end + leftovers
    for source in (with_xmp(packet), *(saved(kind, xmp=packet) for kind in ("JPEG", "WEBP"))):
        assert read_credit(result(source, "resize:64|format:jpeg"), Format.JPEG) == CREDIT


@pytest.mark.parametrize(
    ("content", "attributes"),
    [
        ("<r:RDF><r:Description><d:creator>" * 300 + "</d:creator></r:Description></r:RDF>" * 300, ""),
        ("<n:a/>", f'xmlns:n="{"n" * 5000}"'),
        (f'<a xmlns="{"n" * 5000}"/>', ""),
        ("<a/>" * 250_000, ""),
        ("", " ".join(f'a{number}=""' for number in range(250_000))),
    ],
    ids=["depth", "namespace", "default namespace", "elements", "attributes"],
)
def test_xmp_over_a_limit_is_left_out_before_a_tree_is_built(monkeypatch, content, attributes):
    source = with_xmp(xmp(f"<d:creator>{NAME}</d:creator>{content}", attributes))
    monkeypatch.setattr(ElementTree, "fromstring", lambda _: pytest.fail("parsed"))

    assert result(source, "flip") == result(source, "flip", render)


def test_a_nested_rdf_is_about_another_picture():
    inner = "<d:source><r:RDF><r:Description><d:creator>secret</d:creator></r:Description></r:RDF></d:source>"
    assert read_credit(with_xmp(xmp(f"{inner}<d:creator>{NAME}</d:creator>")), Format.PNG) == Credit((NAME,))


def test_a_long_editing_history_keeps_its_credit_and_only_one_is_read(monkeypatch):
    history = f"<r:li>xmp.did:{'0' * 32}</r:li>" * 20_000
    packet = xmp(f'<größe ä="" ö=""><r:Bag>{history}</r:Bag></größe><d:creator>{NAME}</d:creator>')
    read = []
    monkeypatch.setattr(
        ElementTree, "fromstring", lambda text, parse=ElementTree.fromstring: read.append(1) or parse(text)
    )

    assert read_credit(with_xmp(*[packet] * 4, XMP), Format.PNG) == CREDIT
    assert len(read) == 2


def test_nothing_is_added_without_a_credit_or_a_place_for_it():
    for source, steps in ((saved("JPEG", exif=exif({315: "  "})), "flip"), (sources()[0], "format:bmp")):
        assert result(source, steps) == result(source, steps, render)


@pytest.mark.slow
def test_damaged_metadata_give_text_or_nothing():
    chance = random.Random(1)
    for source in sources() * 100:
        damaged = bytearray(source)
        for _ in range(3):
            damaged[chance.randrange(len(damaged))] = chance.choice([0, 1, 255, chance.randrange(256)])
        credit = read_credit(bytes(damaged), sniff(source))
        assert b"\0" not in "".join([*credit.authors, credit.notice]).encode()
