"""Files as people's cameras and programs write them, and which block counts where they disagree."""

import hashlib

import pytest
from PIL import Image
from PIL.ExifTags import IFD, Base

from common.domain.images.embedded import Embedded, Position
from common.formats import Format
from common.formats.check_upload import inspect_quickly
from tests.support.files.credited_files import exif, saved, xmp
from tests.support.files.heif_files import Item, of_items
from tests.support.imaging.rendering import LIMITS
from worker.imaging.metadata import reading
from worker.imaging.metadata.credit import Credit
from worker.imaging.metadata.reading import Metadata

NAMESPACES = (
    'xmlns:p="http://ns.adobe.com/photoshop/1.0/" xmlns:e="http://ns.adobe.com/exif/1.0/" '
    'xmlns:c="http://iptc.org/std/Iptc4xmpCore/1.0/xmlns/" xmlns:i="http://iptc.org/std/Iptc4xmpExt/2008-02-29/" '
    'xmlns:t="http://ns.adobe.com/tiff/1.0/"'
)
# IPTC's datasets.
TITLE, DAY, TIME, BY_LINE, CITY, LOCATION, STATE, COUNTRY = 5, 55, 60, 80, 90, 92, 95, 101
HEADLINE, NOTICE, CAPTION = 105, 116, 120
STALE = bytes(range(16))


def segment(marker, content):
    return bytes([0xFF, marker]) + (len(content) + 2).to_bytes(2) + content


def resource(number, content):
    return b"8BIM" + number.to_bytes(2) + bytes(2) + len(content).to_bytes(4) + content + bytes(len(content) % 2)


def raw(text):
    return text if isinstance(text, bytes) else text.encode()


def datasets(fields):
    return b"".join(bytes([0x1C, 2, tag]) + len(raw(text)).to_bytes(2) + raw(text) for tag, text in fields.items())


def packet(fields):
    return xmp("".join(f"<{name}>{text}</{name}>" for name, text in fields.items()), NAMESPACES)


def jpeg(*, tags=None, photo=None, gps=None, iptc=None, digest=None, props=None, before=b""):
    block = Image.Exif()
    block.update({tag: raw(text) for tag, text in (tags or {}).items()})
    block.update({tag: fields for tag, fields in ((IFD.Exif, photo), (IFD.GPSInfo, gps)) if fields})
    segments = before + segment(0xE1, block.tobytes())
    if props:
        segments += segment(0xE1, b"http://ns.adobe.com/xap/1.0/\0" + packet(props))
    if iptc:
        noted = resource(0x425, digest) if digest else b""
        segments += segment(0xED, b"Photoshop 3.0\0" + resource(0x404, datasets(iptc)) + noted)
    return b"\xff\xd8" + segments + saved("JPEG")[2:]


def read(content, kind=Format.JPEG, with_position=False):
    return Metadata.read(content, kind).embedded(with_position=with_position)


def facts(**blocks):
    return read(jpeg(**blocks))


OLYMPUS = {Base.Make: "OLYMPUS CORPORATION", Base.Model: "E-M5"}


@pytest.mark.parametrize(
    "text",
    [
        "OLYMPUS DIGITAL CAMERA         ",
        "SONY DSC",
        "Olympus",
        "E-M5",
        "OLYMPUS E-M5",
        "DCIM\\100MEDIA\\DJI_0001.JPG",
        "DCIM/100GOPRO",
        "default",
        "Exif_JPEG_PICTURE",
        "KENOX S630 / Samsung S630",
        "cof",
    ],
)
def test_a_cameras_own_text_is_no_caption_in_any_block(text):
    tags = OLYMPUS | {Base.ImageDescription: text}
    copied = facts(tags=tags, iptc={CAPTION: text}, props={"d:description": text, "d:title": text})

    assert (copied.caption, copied.title) == ("", "")
    assert facts(tags=tags, iptc={CAPTION: "A lake"}).caption == "A lake"


@pytest.mark.parametrize("text", ["My old Olympus digital camera", "Mount Olympus", "Nikon D70", "Camera", "5", "東京"])
def test_a_persons_caption_stays(text):
    assert facts(tags=OLYMPUS | {Base.ImageDescription: text}).caption == text


def test_an_apple_may_be_photographed_with_an_iphone():
    assert facts(tags={Base.Make: "Apple", Base.ImageDescription: "Apple"}).caption == "Apple"


@pytest.mark.parametrize(
    ("maker", "model", "camera"),
    [
        ("Apple", "iPhone 15", "Apple iPhone 15"),
        ("NIKON CORPORATION", "NIKON D70", "NIKON D70"),
        ("EASTMAN KODAK COMPANY", "Kodak DX4330", "Kodak DX4330"),
        ("Canon  ", "", "Canon"),
    ],
)
def test_a_camera_names_its_maker_once_and_no_serial_number(maker, model, camera):
    serial = {Base.BodySerialNumber: "123"}
    assert facts(tags={Base.Make: maker, Base.Model: model}, photo=serial) == Embedded(camera=camera)
    assert facts(props={"t:Make": maker, "t:Model": model}) == Embedded(camera=camera)


def test_a_headline_is_a_fact_of_its_own():
    assert facts(iptc={TITLE: "4711", HEADLINE: "Storm"}) == Embedded(title="4711", headline="Storm")
    assert facts(props={"p:Headline": "Storm"}) == Embedded(title="Storm", headline="Storm")


LOCATIONS = '<r:Bag><r:li i:Sublocation="Quay" i:City="Tromsø" i:ProvinceState="Troms" i:CountryName="Norway"/></r:Bag>'


@pytest.mark.parametrize(
    "blocks",
    [
        {"iptc": {LOCATION: "Quay", CITY: "Tromsø", STATE: "Troms", COUNTRY: "Norway"}},
        {"props": {"c:Location": "Quay", "p:City": "Tromsø", "p:State": "Troms", "p:Country": "Norway"}},
        {"props": {"i:LocationShown": LOCATIONS, "p:City": "Oslo"}},
        {"props": {"i:LocationCreated": LOCATIONS}},
    ],
)
def test_a_place_comes_from_any_block(blocks):
    assert facts(**blocks) == Embedded(place="Quay, Tromsø, Troms, Norway")


def test_a_city_that_is_its_own_state_is_named_once():
    assert facts(iptc={CITY: "Berlin", STATE: "Berlin"}).place == "Berlin"


GPS = {1: "S", 2: (33.0, 51.0, 36.0), 3: "E", 4: (151.0, 12.0, 0.0)}
GPS_IN_XMP = {"e:GPSLatitude": "52,30.6N", "e:GPSLongitude": "1,15,36W"}


@pytest.mark.parametrize(
    ("gps", "props", "position"),
    [
        (GPS, None, Position(-33.86, 151.2)),
        (GPS, GPS_IN_XMP, Position(-33.86, 151.2)),
        (None, GPS_IN_XMP, Position(52.51, -1.26)),
        (GPS | {2: (0.0, 0.0, 0.0), 4: (0.0, 0.0, 0.0)}, GPS_IN_XMP, Position(52.51, -1.26)),
        (GPS | {2: (91.0, 0.0, 0.0)}, None, None),
        (GPS | {1: ""}, None, None),
        (None, GPS_IN_XMP | {"e:GPSLatitude": "north"}, None),
    ],
)
def test_a_position_is_exifs_or_else_xmps(gps, props, position):
    content = jpeg(gps=gps, props=props)
    assert read(content, with_position=True) == Embedded(position=position)
    assert inspect_quickly(content, LIMITS).has_metadata


def test_coordinates_are_not_parsed_unless_they_are_wanted(monkeypatch):
    for kind in reading._POSITION_READERS:
        monkeypatch.setitem(reading._POSITION_READERS, kind, lambda _: pytest.fail("parsed"))
    assert facts(gps=GPS, props=GPS_IN_XMP) == Embedded()


@pytest.mark.parametrize(
    ("written", "creator"),
    [("Мария Константинова".encode()[:32], "Мария Константин"), (b"Caf\xe9", "Café"), (b"\xc9t\xe9", "Été")],
)
def test_utf8_is_recognized_despite_a_cut_last_letter(written, creator):
    assert facts(iptc={BY_LINE: written}).creator == creator
    assert facts(tags={Base.Artist: written}).creator == creator


WHOLE, LOSSY = "Večer na řece", "Ve?er na ?ece"
IN_WINDOWS = f"{WHOLE}\0".encode("utf-16-le")


@pytest.mark.parametrize(
    "blocks",
    [
        {"tags": {Base.ImageDescription: WHOLE, Base.Artist: WHOLE}, "iptc": {CAPTION: LOSSY, BY_LINE: LOSSY}},
        {"tags": {Base.ImageDescription: LOSSY, Base.Artist: LOSSY}, "iptc": {CAPTION: WHOLE, BY_LINE: WHOLE}},
        {"props": {"d:description": LOSSY, "d:creator": LOSSY}, "iptc": {CAPTION: WHOLE, BY_LINE: WHOLE}},
        {
            "tags": {
                Base.ImageDescription: LOSSY,
                Base.Artist: LOSSY,
                Base.XPTitle: IN_WINDOWS,
                Base.XPAuthor: IN_WINDOWS,
            }
        },
        {
            "props": {"d:description": WHOLE, "d:creator": WHOLE},
            "iptc": {CAPTION: LOSSY, BY_LINE: WHOLE.encode("cp1250")},
            "digest": STALE,
        },
    ],
)
def test_a_copy_that_lost_letters_gives_way_to_the_whole_text(blocks):
    found = facts(**blocks)
    assert (found.caption, found.creator) == (WHOLE, WHOLE)


def test_a_question_is_no_damage():
    assert facts(tags={Base.ImageDescription: "Who is it?"}, iptc={CAPTION: "Zoë"}).caption == "Who is it?"


BRIDGE = "The mayor opens the new bridge at the harbour"


@pytest.mark.parametrize(
    ("old", "new"),
    [("Ann Lee", "Bo Kim"), ("Мария", "Ольга"), (f"{BRIDGE}, with a guest", BRIDGE)],
)
def test_iptc_counts_if_it_was_corrected_after_xmp(old, new):
    iptc = {CAPTION: new, NOTICE: new}
    props = {"d:description": old, "d:rights": old}
    for tags in ({}, {Base.ImageDescription: old, Base.Copyright: old}):
        for digest, right in ((STALE, new), (hashlib.md5(datasets(iptc)).digest(), old), (None, old)):  # noqa: S324
            content = jpeg(tags=tags, iptc=iptc, digest=digest, props=props)
            assert read(content) == Embedded(caption=right, copyright=right)
            assert Metadata.read(content, Format.JPEG).credit() == Credit(notice=right)


def test_a_tiff_has_the_digest_apart_from_the_iptc():
    tags = {700: packet({"d:rights": "Old"}), 33723: datasets({NOTICE: "New"}), 34377: resource(0x425, STALE)}
    assert read(saved("TIFF", tiffinfo=tags), Format.TIFF).copyright == "New"


def test_a_name_that_iptc_has_cut_is_no_correction():
    name = "Maria Fernanda de los Santos Rodriguez"
    assert facts(iptc={BY_LINE: name[:32]}, digest=STALE, props={"d:creator": name}).creator == name


@pytest.mark.parametrize(
    ("offset", "in_iptc", "in_xmp", "taken_at"),
    [
        ("", "20240701 001537+0000", "2024-07-01T00:15:37", "2024-07-01T00:15:37"),
        ("", "20240701 001537+0000", "", "2024-07-01T00:15:37"),
        ("", "20240701 001537-0500", "", "2024-07-01T00:15:37-05:00"),
        ("", "20240701 001537+0000", "2024-07-01T00:15:37Z", "2024-07-01T00:15:37+00:00"),
        ("+00:00", "20240701 001537+0000", "", "2024-07-01T00:15:37+00:00"),
        ("+02:00", "20240701 000000+0000", "", "2024-07-01T00:15:37+02:00"),
        ("", "20240701 000000+0100", "2024-07-01T00:00:00+01:00", "2024-07-01T00:15:37"),
        ("+02:00", "", "2024-06-30T22:15:37Z", "2024-07-01T00:15:37+02:00"),
        ("", "", "2024-06-30T22:15:37Z", "2024-07-01T00:15:37"),
        ("", "", "2024-06-30T22:15:00Z", "2024-07-01T00:15:37"),
        ("+02:00", "", "2024-06-30T22:15Z", "2024-07-01T00:15:37+02:00"),
        ("+02:00", "", "2024-07-01T00:15", "2024-07-01T00:15:37+02:00"),
        ("", "", "2024-07-01T00:15+02:00", "2024-07-01T00:15:37+02:00"),
        ("", "", "2024", "2024-07-01T00:15:37"),
        # Somebody has corrected these.
        ("+02:00", "", "2024-07-01T01:15:37", "2024-07-01T01:15:37"),
        ("+02:00", "", "2024-07-01T01:15:37Z", "2024-07-01T01:15:37+00:00"),
        ("", "19750603 000000+0000", "", "1975-06-03"),
        ("", "", "1975", ""),
        ("", "", "2024-06", ""),
        ("", "19750000 000000", "", ""),
    ],
)
def test_the_cameras_time_counts_unless_somebody_has_corrected_it(offset, in_iptc, in_xmp, taken_at):
    found = facts(
        photo={Base.DateTimeOriginal: "2024:07:01 00:15:37", Base.OffsetTimeOriginal: offset},
        iptc=dict(zip((DAY, TIME), in_iptc.split(), strict=False)),
        props={"p:DateCreated": in_xmp},
    )
    assert found.taken_at == taken_at


def test_the_time_may_be_in_exifs_first_directory():
    content = jpeg(tags={Base.DateTimeOriginal: "2006:05:27 12:37:03"})
    assert read(content).taken_at == "2006-05-27T12:37:03"
    assert inspect_quickly(content, LIMITS).has_metadata


def test_only_the_primary_pictures_items_count_in_a_heic():
    picture = Item(b"hvc1", b"pixels", ())
    of_masks = [Item(b"mime", packet({"d:title": "A mask"}), ())] * 20
    own = Item(b"Exif", (6).to_bytes(4) + exif({270: "A portrait"}), ()), Item(b"mime", packet({"p:City": "Oslo"}), ())
    links = [(b"cdsc", number, [2]) for number in range(3, 23)] + [(b"cdsc", 23, [2, 1]), (b"cdsc", 24, [1])]

    content = of_items([picture, picture, *of_masks, *own], *links)

    assert read(content, Format.HEIC) == Embedded(caption="A portrait", place="Oslo")


@pytest.mark.parametrize("other", [segment(0xED, b"Photoshop 3.0\0" + bytes(8)), segment(0xE1, exif({274: 1}))])
def test_xmp_is_read_behind_many_other_blocks(other):
    assert facts(before=other * 40, props={"d:title": "A lake"}).title == "A lake"


def test_photoshops_resources_may_be_spread_over_segments():
    resources = resource(0x40C, bytes(100)) + resource(0x404, datasets({CAPTION: "A lake"}))
    parts = (segment(0xED, b"Photoshop 3.0\0" + part) for part in (resources[:-3], resources[-3:]))
    assert facts(before=b"".join(parts)).caption == "A lake"


def extension(whole):
    start = b"http://ns.adobe.com/xmp/extension/\0" + b"0" * 32 + len(whole).to_bytes(4)
    return [segment(0xE1, start + at.to_bytes(4) + whole[at : at + 65_000]) for at in range(0, len(whole), 65_000)]


@pytest.mark.parametrize(("megabytes", "caption"), [(3, "A lake"), (5, "")])
def test_extended_xmp_is_read_up_to_the_limit_and_in_any_order(megabytes, caption):
    parts = extension(packet({"p:History": "x" * (megabytes << 20), "d:description": "A lake"}))
    assert facts(before=b"".join(reversed(parts)), props={"d:title": "Kept"}) == Embedded(title="Kept", caption=caption)


def test_a_phones_depth_map_is_not_parsed():
    depth = xmp("", 'xmlns:g="http://ns.google.com/photos/1.0/depthmap/" d:title="Parsed" g:Data="AAAA"')
    assert facts(before=b"".join(extension(depth))) == Embedded()
