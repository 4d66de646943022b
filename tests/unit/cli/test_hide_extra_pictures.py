"""`hide --file` uploads no picture or video that is stored inside the edited file."""

import hashlib
import struct
from io import BytesIO

import pytest
from PIL import Image, ImageCms, ImageSequence

from cli.messages import RequestFailed
from cli.pictures.hide.file_edit import FileEdit
from common.formats import Limits
from common.formats.check_upload import read_header
from common.formats.exif import is_adobe_rgb
from common.formats.png import chunk_of
from common.formats.webp import riff_chunk
from tests.support.files.pdf_files import page, pdf

SECRET = b"the old picture"
IMAGE = {"id": "1", "sha256": "0", "rendition": None, "pages": None, "renditions": {}, "hiding_renditions": []}
PROFILE = ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes()
PICTURE = Image.effect_mandelbrot((48, 32), (-2, -1, 1, 1), 50).convert("RGB")
ANIMATED = {"save_all": True, "append_images": [PICTURE.rotate(180)], "duration": 70, "loop": 3}
# The orientation 6, and a second directory that leads to a thumbnail.
EXIF = b"Exif\0\0MM\0*" + struct.pack(">IHHHIHHIHHHIII", 8, 1, 0x112, 3, 1, 6, 0, 26, 1, 0x201, 4, 1, 44, 0) + SECRET


def saved(kind, picture=PICTURE, **options):
    file = BytesIO()
    picture.save(file, kind, **options)
    return file.getvalue()


def segment(marker, body):
    return struct.pack(">BBH", 0xFF, marker, len(body) + 2) + body


def jpeg_with(marker, body):
    return b"\xff\xd8" + segment(marker, body + SECRET) + saved("JPEG")[2:]


def png_with(name, body=b""):
    return saved("PNG")[:-12] + chunk_of(name, body, SECRET) + chunk_of(b"IEND")


def webp_with_chunk_in_frame():
    whole = saved("WEBP", **ANIMATED)
    at = whole.rindex(b"ANMF")
    return riff_chunk(b"RIFF", whole[8:at], riff_chunk(b"ANMF", whole[at + 8 :], riff_chunk(b"prvw", SECRET)))


def looks(content):
    picture = Image.open(BytesIO(content))
    frames = [(each.convert("RGBA").tobytes(), each.info.get("duration")) for each in ImageSequence.Iterator(picture)]
    return frames, picture.info.get("icc_profile"), picture.info.get("loop"), picture.getexif().get(0x112, 1)


@pytest.fixture
def edited(tmp_path):
    def edit_of(content):
        (tmp_path / "edited").write_bytes(content)
        return FileEdit(tmp_path / "edited", Limits())

    return edit_of


CARRIERS = {
    **{f"{kind} Exif": saved(kind, exif=EXIF, icc_profile=PROFILE) for kind in ("JPEG", "PNG", "WEBP")},
    **{f"{kind} trailer": saved(kind) + SECRET for kind in ("JPEG", "PNG", "WEBP", "GIF")},
    **{f"animated {kind}": saved(kind, **ANIMATED) + SECRET for kind in ("PNG", "WEBP", "GIF")},
    "JFIF": jpeg_with(0xE0, b"JFIF\0\1\1\0\0\1\0\1\5\1"),
    "JFXX": jpeg_with(0xE0, b"JFXX\0\x10"),
    "extended XMP": jpeg_with(0xE1, b"http://ns.adobe.com/xmp/extension/\0"),
    "FlashPix": jpeg_with(0xE2, b"FPXR\0"),
    "Photoshop": jpeg_with(0xED, b"Photoshop 3.0\0"),
    "Adobe": jpeg_with(0xEE, b"Adobe\0\x64\0\0\0\0\1"),
    "second JPEG": saved("JPEG") + saved("JPEG", comment=SECRET),
    "behind the scans": saved("JPEG", progressive=True)[:-2] + segment(0xE1, SECRET) + b"\xff\xd9",
    "restarts": saved("JPEG", restart_marker_blocks=1, comment=SECRET),
    "CMYK": saved("JPEG", PICTURE.convert("CMYK"), comment=SECRET),
    "RGB": saved("JPEG", keep_rgb=True, comment=SECRET),
    "PNG text": png_with(b"tEXt", b"Raw profile type exif\0"),
    "PNG private": png_with(b"mkBT"),
    "PNG palette": saved("PNG", PICTURE.convert("P"), transparency=0) + SECRET,
    "WebP XMP": saved("WEBP", PICTURE.convert("RGBA").rotate(20), xmp=SECRET),
    "WebP frame": webp_with_chunk_in_frame(),
    "GIF comment": saved("GIF", comment=SECRET),
    "GIF XMP": saved("GIF")[:-1] + b"\x21\xff\x0bXMP DataXMP\x0f" + SECRET + b"\0;",
}


@pytest.mark.parametrize("name", CARRIERS)
async def test_extra_pictures_go_and_the_picture_looks_the_same(edited, name):
    edit = edited(CARRIERS[name])

    copy = await edit.redact(None, IMAGE)

    assert SECRET not in copy.content
    assert looks(copy.content) == looks(CARRIERS[name])
    assert "thumbnails" in edit.losses(IMAGE)[-1]


async def test_adobe_rgb_that_only_exif_names_stays(edited):
    exif = Image.Exif()
    exif[0x8769] = {0xA001: 0xFFFF, 0xA005: {1: "R03"}, 0x927C: SECRET}

    copy = await edited(saved("JPEG", exif=exif)).redact(None, IMAGE)

    assert SECRET not in copy.content
    assert is_adobe_rgb(read_header(copy.content, Limits()).exif)


UNSURE = {
    **{kind: saved(kind) for kind in ("TIFF", "AVIF", "BMP", "ICO")},
    "raw": b"FUJIFILMCCD-RAW 0201" + bytes(200),
    "JPEG without an end": saved("JPEG")[:-2] + SECRET,
    "JPEG that runs into another": saved("JPEG")[:-2] + saved("JPEG"),
    "PNG with a still beside its animation": saved("PNG", default_image=True, **ANIMATED),
    "still PNG with a frame": png_with(b"fdAT"),
    "WebP with two pictures": riff_chunk(b"RIFF", saved("WEBP")[8:], saved("WEBP")[12:]),
}


@pytest.mark.parametrize("name", UNSURE)
async def test_a_file_that_may_keep_another_picture_is_refused(edited, name):
    with pytest.raises(RequestFailed, match="Export it as a new JPEG, PNG or WebP"):
        await edited(UNSURE[name]).redact(None, IMAGE)


async def test_the_unedited_original_is_refused_although_cleaning_changes_it(edited):
    content = CARRIERS["JPEG Exif"]

    with pytest.raises(RequestFailed, match="same file as the original"):
        await edited(content).redact(None, IMAGE | {"sha256": hashlib.sha256(content).hexdigest()})


LAYERED = {
    "SVG": b'<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"><text>secret</text><rect/></svg>',
    "PDF": pdf(page("")),
    "MP4": b"\0\0\0\x18ftypisom\0\0\2\0isommp41" + bytes(200),
}


@pytest.mark.parametrize("name", LAYERED)
def test_a_document_or_video_is_refused_even_before_an_earlier_run_is_finished(edited, name):
    with pytest.raises(RequestFailed, match=f"format is {name}.*under a drawn box.*PNG"):
        edited(LAYERED[name])
