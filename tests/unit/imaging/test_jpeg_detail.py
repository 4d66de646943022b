"""Scans of a progressive JPEG that a small or gray result doesn't need."""

import io
import random
from functools import cache

import pytest
from PIL import Image, ImageChops, ImageStat

from common.domain.images.rendition import FailureCode
from common.domain.processings import processing
from common.domain.processings.render_options import RenderOptions
from common.errors import ImageProcessorError, PictureRefused
from common.formats import Format, Limits
from common.formats.header import FileBytes
from common.formats.jpeg import read_jpeg
from tests.support.files.pictures import jpeg, photo
from worker.imaging.decoding import jpeg_detail, jpeg_drawing
from worker.imaging.decoding.damage import Damaged
from worker.imaging.decoding.jpeg_scans import Scans
from worker.imaging.rendering import render
from worker.pool.files import Files
from worker.pool.shared_size import shared_processing

# Numbers of libjpeg's ten scans.
LUMA = {1, 4, 5, 9}
LAST_LUMA_BIT = {9}
COLOUR = {2, 3, 7, 8}
END = b"\xff\xd9"


@cache
def progressive(size=(1203, 901), quality=75, **options):
    return jpeg(photo(*size), progressive=True, quality=quality, **options)


def rendered(content, steps, **how):
    render(Files(io.BytesIO(content), result := io.BytesIO()), f"{steps}|format:bmp", Limits(), RenderOptions(**how))
    return Image.open(result)


def scans_of(content):
    return Scans(content, read_jpeg(FileBytes(Format.JPEG, content, Limits())))


@pytest.fixture
def left_out(monkeypatch):
    numbers = set()

    def recording(content, scans, **result):
        needless = jpeg_detail.needless_scans(content, scans, **result)
        numbers.update(map(scans.each.index, needless))
        return needless

    monkeypatch.setattr(jpeg_drawing, "needless_scans", recording)
    return numbers


@pytest.mark.parametrize(
    ("steps", "options", "expected", "max_rms"),
    [
        ("resize:240", {}, LAST_LUMA_BIT, 1.2),
        ("resize:240", {"restart_marker_rows": 1}, LAST_LUMA_BIT, 1.2),
        ("resize:240|grayscale", {}, LAST_LUMA_BIT | COLOUR, 1.2),
        ("resize:240", {"quality": 95}, {5, 7, 8, 9}, 1.2),
        ("resize:240", {"quality": 40}, set(), 0),
        ("resize:240", {"qtables": ((2, *[257] * 63),), "quality": -1}, set(), 0),
        ("resize:900", {"quality": 100}, set(), 0),
        ("resize:100x900:fill", {"quality": 100}, set(), 0),
        ("resize:240|resize:100x100:fill:auto", {"quality": 95}, set(), 0),
        ("resize:240|trim", {}, set(), 0),
        ("resize:70", {"quality": 20}, LUMA, 0),
        ("grayscale", {}, COLOUR, 0),
        ("resize:240|grayscale", {"keep_rgb": True}, set(), 0),
    ],
    ids=str,
)
def test_scans_are_left_out_only_where_that_hardly_shows(left_out, steps, options, expected, max_rms):
    content = progressive(**options)
    whole = rendered(content, f"{steps}|effort:high")
    assert not left_out

    error = max(ImageStat.Stat(ImageChops.difference(rendered(content, steps), whole)).rms)

    assert left_out == expected
    assert 0 < error < max_rms if max_rms else error == 0


def test_pictures_by_path_leave_out_scans_too(left_out):
    rendered(progressive(), "resize:240", is_quick=True)

    assert left_out == LAST_LUMA_BIT


@pytest.mark.parametrize("step", ["effort:high", "trim"])
def test_a_shared_picture_is_exact_if_a_rendition_needs_that(step):
    renditions = [processing.parse(each) for each in ("resize:400", f"resize:200|{step}")]

    assert shared_processing((4000, 3000), renditions).needs_exact_pixels


@pytest.mark.parametrize("options", [{}, {"restart_marker_rows": 1}], ids=str)
def test_a_cut_in_any_scan_is_refused(options):
    content = progressive(**options)
    cuts = [content[: (scan.start + scan.end) // 2] for scan in scans_of(content).each]
    with_new_end = [cut + END for cut in (cuts if options else cuts[:-1])]
    for damaged in (*cuts, *with_new_end):
        with pytest.raises(PictureRefused) as refusal:
            rendered(damaged, "resize:70|grayscale")
        assert refusal.value.failure_code is FailureCode.CORRUPT_IMAGE


def test_an_end_marker_within_the_last_scan_is_noticed_only_by_results_that_need_the_scan():
    content = progressive()
    damaged = content[:-2000] + END

    assert rendered(damaged, "resize:240").tobytes() == rendered(content, "resize:240").tobytes()
    with pytest.raises(PictureRefused):
        rendered(damaged, "resize:900")


def _luma(content, scale):
    """Returns None for a refused file.

    Other errors pass, which `render` would take for damage.
    """
    image = Image.new("L", (24, 16))
    try:
        header = read_jpeg(FileBytes(Format.JPEG, content, Limits()))
        if header.size != (96, 64):
            return None
        jpeg_drawing.draw_jpeg(content, header, image, "L", 4, scale)
    except Damaged, ImageProcessorError:
        return None
    return image


@pytest.mark.parametrize("options", [{}, {"restart_marker_rows": 1}], ids=str)
def test_mutated_files_decode_whenever_all_their_scans_do(monkeypatch, left_out, options):
    monkeypatch.setattr(jpeg_detail, "_LEAST_PIXELS", 0)
    content = progressive((96, 64), **options)
    dice = random.Random(1)
    markers = [at for at in range(2, len(content) - 16) if content[at] == 0xFF and content[at + 1]]
    for _ in range(1000):
        mutated = bytearray(content)
        for _ in range(dice.randint(1, 2)):
            at = dice.choice(markers) + dice.randrange(14)
            mutated[at : at + dice.choice((1, 1, 1, 0, 9))] = [
                dice.choice((0, 1, 2, 16, 33, 63, 255, dice.randrange(256)))
            ]
        assert _luma(bytes(mutated), 0.125) or not _luma(bytes(mutated), None), mutated.hex()
    assert left_out >= COLOUR | LAST_LUMA_BIT
