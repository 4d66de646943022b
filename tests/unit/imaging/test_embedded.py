"""What a file says about itself, compared with what ExifTool has written and reads."""

import io
import json
import random
from dataclasses import asdict
from pathlib import Path

import pytest
from PIL import Image
from PIL.ExifTags import IFD, Base

from common.adapters.render_calls.queue import MAX_JSON_BYTES
from common.domain.images.embedded import Embedded
from common.domain.processings.render_options import DEFAULT_OPTIONS, RenderOptions
from common.formats import Format
from common.formats.check_upload import inspect, inspect_quickly
from common.formats.exif import TextTag
from tests.support.files.credited_files import exif, png, saved, sources, xmp
from tests.support.files.pictures import exif_block, with_exif
from tests.support.imaging.rendering import LIMITS
from worker.imaging.metadata.reading import Metadata
from worker.imaging.rendering import read_embedded, render
from worker.pool.files import Files
from worker.pool.render_process import RESPONSE_BYTES
from worker.pool.responses import parse_response

FOLDER = Path(__file__).parents[2] / "data" / "captions"
BY_EXIFTOOL = {each["SourceFile"]: each for each in json.loads((FOLDER / "exiftool.json").read_bytes())}
XMP = {
    "title": "XMP:Title",
    "caption": "XMP:Description",
    "keywords": "XMP:Subject",
    "creator": "XMP:Creator",
    "credit": "XMP:Credit",
    "copyright": "XMP:Rights",
}
IPTC = {
    "title": "IPTC:ObjectName",
    "caption": "IPTC:Caption-Abstract",
    "keywords": "IPTC:Keywords",
    "creator": "IPTC:By-line",
    "credit": "IPTC:Credit",
    "copyright": "IPTC:CopyrightNotice",
}
EXIF = {"caption": "EXIF:ImageDescription", "creator": "EXIF:Artist", "copyright": "EXIF:Copyright"}
DISAGREEING = {
    "title": "IPTC:Headline",
    "headline": "IPTC:Headline",
    "caption": "EXIF:ImageDescription",
    "keywords": "XMP:Subject",
    "creator": "EXIF:Artist",
    "copyright": "EXIF:Copyright",
}
DATE_CREATED = 'xmlns:p="http://ns.adobe.com/photoshop/1.0/" p:DateCreated="{}"'


def read(content):
    return read_embedded(Files(io.BytesIO(content), io.BytesIO()), "", LIMITS, DEFAULT_OPTIONS)


def as_exiftool_reads(name, tags):
    values = {field: BY_EXIFTOOL[name][tag] for field, tag in tags.items()}
    if isinstance(values.get("creator"), list):
        values["creator"] = "; ".join(values["creator"])
    keywords = values.get("keywords", [])
    return values | {"keywords": tuple(keywords.split(";") if isinstance(keywords, str) else keywords)}


def with_iptc(*datasets):
    block = b"".join(bytes([0x1C, record, number]) + len(text).to_bytes(2) + text for record, number, text in datasets)
    return saved("TIFF", tiffinfo={33723: block})


@pytest.mark.parametrize(
    ("name", "tags", "taken_at"),
    [
        *(
            (f"agency.{kind}", XMP, "2024-05-01T06:03:22+02:00")
            for kind in ("jpg", "heic", "avif", "tif", "png", "webp")
        ),
        ("latin1.jpg", IPTC, "1999-12-31T23:59:58-05:00"),
        ("iptc.png", IPTC, "1999-12-31T23:59:58-05:00"),
        ("cut.jpg", EXIF, ""),
        ("mac.jpg", EXIF, ""),
        ("utf8.jpg", IPTC, "1999-12-31T23:59:58-05:00"),
        ("phone.jpg", {}, "2023-07-14T23:30:00-07:00"),
        ("no-zone.jpg", EXIF, "2023-07-14T23:30:00"),
        ("zeros.jpg", {}, ""),
        ("disagree.jpg", DISAGREEING, "1969-07-20"),
        ("day-only.jpg", {}, "2022-03-04T05:06:07+09:00"),
        ("windows.jpg", {"title": "EXIF:XPTitle", "keywords": "EXIF:XPKeywords", "creator": "EXIF:XPAuthor"}, ""),
    ],
)
def test_a_file_says_what_exiftool_reads_in_it(name, tags, taken_at):
    content = (FOLDER / name).read_bytes()
    expected = Embedded(**as_exiftool_reads(name, tags), taken_at=taken_at)

    rendered = render(
        Files(io.BytesIO(content), io.BytesIO()), "format:png", LIMITS, RenderOptions(reads_embedded=True)
    )

    assert rendered.embedded == expected
    assert read(content) == expected
    assert inspect(content, LIMITS).has_metadata
    assert inspect(FOLDER / name, LIMITS).has_metadata


@pytest.mark.parametrize("kind", ["JPEG", "PNG", "WEBP", "AVIF", "GIF", "BMP"])
def test_the_gateway_sees_that_a_file_has_nothing_to_read(kind):
    assert not inspect_quickly(saved(kind), LIMITS).has_metadata


def jpeg_with_exif(tags, photo_tags, **options):
    block = Image.Exif()
    block.update({Base.Orientation: 6, Base.Software: "an editor"} | tags)
    block.get_ifd(IFD.Exif).update({Base.ColorSpace: 1} | photo_tags)
    return saved("JPEG", exif=block.tobytes(), **options)


def test_a_jpeg_whose_exif_has_no_texts_needs_no_reading():
    assert not inspect_quickly(with_exif(saved("JPEG"), exif_block(6)), LIMITS).has_metadata
    assert not inspect_quickly(jpeg_with_exif({}, {}), LIMITS).has_metadata


def test_one_text_or_date_or_further_block_beside_the_orientation_needs_reading():
    files = [jpeg_with_exif({int(tag): b"ab"}, {}) for tag in TextTag]
    files.append(jpeg_with_exif({}, {Base.DateTimeOriginal: "2024:05:01 14:03:22"}))
    files.append(with_exif(saved("JPEG", xmp=xmp("<d:title>A</d:title>")), exif_block(6)))
    files.append(with_exif(saved("JPEG", exif=exif({270: "A"})), exif_block(6)))

    for content in files:
        assert read(content) != Embedded()
        assert inspect_quickly(content, LIMITS).has_metadata


def test_damaged_exif_needs_reading_whenever_a_worker_would_find_something():
    chance = random.Random(1)
    whole = jpeg_with_exif({270: "A lake"}, {Base.DateTimeOriginal: "2024:05:01 14:03:22"})
    start = whole.index(b"Exif\0\0") + 6
    for _ in range(500):
        content = bytearray(whole)
        for _ in range(4):
            content[start + chance.randrange(100)] = chance.randrange(256)
        content = bytes(content)
        if not inspect(content, LIMITS).has_metadata:
            assert Metadata.read(content, Format.JPEG).embedded(with_position=False) == Embedded()


def test_the_gateway_sees_every_place_that_a_worker_reads():
    assert all(inspect_quickly(source, LIMITS).has_metadata for source in sources())


def test_a_png_has_plain_texts():
    assert read(png({"Title": "Täler", "Description": "a\r\nb", "Comment": "secret"})) == Embedded(
        title="Täler", caption="a\nb"
    )


def test_a_raw_file_that_is_built_like_a_tiff_is_read():
    content = saved("TIFF", tiffinfo={270: "A lake"})
    assert Metadata.read(content, Format.RAW).embedded(with_position=False) == Embedded(caption="A lake")
    assert Metadata.read(b"FUJIFILMCCD-RAW" + content, Format.RAW).embedded(with_position=False) == Embedded()


@pytest.mark.parametrize(
    ("written", "taken_at"),
    [
        ("2024-05-01T14:03:22.75Z", "2024-05-01T14:03:22+00:00"),
        ("2024-05-01T14:03-03:30", "2024-05-01T14:03:00-03:30"),
        ("2024-05-01T14:03:22+99:00", "2024-05-01T14:03:22"),
        ("2024-05-01T25:00:00", "2024-05-01"),
        ("2024-02-30T10:00:00", ""),
        ("1950-00-00", ""),
        ("1950", ""),
        ("yesterday", ""),
    ],
)
def test_a_time_keeps_its_valid_part(written, taken_at):
    assert read(saved("JPEG", xmp=xmp("", DATE_CREATED.format(written)))).taken_at == taken_at


def test_utf8_that_was_cut_within_a_character_loses_only_that():
    assert read(with_iptc((1, 90, b"\x1b%G"), (2, 120, "Größe 山".encode()[:-1]))).caption == "Größe"
    assert read(with_iptc((2, 120, b"Caf\xe9"))).caption == "Café"


def test_a_damaged_block_loses_only_its_own_facts():
    content = saved("JPEG", xmp=xmp("<d:title>Lost</d:titel>"), exif=exif({270: "Kept"}))
    assert read(content) == Embedded(caption="Kept")


def test_the_longest_facts_are_cut_and_fit_into_every_message():
    text = "😀" * 6000
    keywords = "".join(f"<r:li>{chr(0x1F300 + number)}{text[:16]}</r:li>" for number in range(400))
    fields = "".join(f"<d:{name}>{text}</d:{name}>" for name in ("title", "description", "creator", "rights"))
    others = " ".join(f'{name}="{text}"' for name in ("p:Credit", "p:Headline", "p:City", "t:Model"))
    namespaces = 'xmlns:p="http://ns.adobe.com/photoshop/1.0/" xmlns:t="http://ns.adobe.com/tiff/1.0/"'
    content = saved(
        "WEBP", xmp=xmp(f"{fields}<d:subject><r:Bag>{keywords}</r:Bag></d:subject>", f"{namespaces} {others}")
    )

    rendered = render(Files(io.BytesIO(content), io.BytesIO()), "flip", LIMITS, RenderOptions(reads_embedded=True))

    lengths = [len(value) for value in asdict(rendered.embedded).values() if value]
    assert lengths == [500, 500, 5000, 294, 1000, 1000, 2000, 500, 200]
    line = json.dumps(asdict(rendered)).encode()
    assert len(line) < RESPONSE_BYTES
    assert parse_response(line) == rendered
    assert len(json.dumps(asdict(rendered), ensure_ascii=False).encode()) < MAX_JSON_BYTES - 1000


def test_a_render_process_cannot_send_what_the_database_would_misread():
    sent = Embedded(title="a\tb\0", keywords=("c\nd", "", "c d"), taken_at="~")
    assert parse_response(json.dumps(asdict(sent)).encode()) == Embedded(title="a b", keywords=("c d",))


@pytest.mark.slow
def test_damaged_files_give_tidy_facts_or_none():
    chance = random.Random(1)
    for name in sorted(BY_EXIFTOOL) * 150:
        damaged = bytearray((FOLDER / name).read_bytes())
        for _ in range(4):
            damaged[chance.randrange(min(len(damaged), chance.choice([400, 10_000])))] = chance.choice(
                [0, 1, 255, chance.randrange(256)]
            )
        found = read(bytes(damaged))
        assert found == found.tidied(), name
