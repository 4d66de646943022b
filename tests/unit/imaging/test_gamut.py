"""`gamut:p3` keeps wide colours and says so.

Everything else looks as it does without it.
"""

import io
from pathlib import Path
from uuid import uuid4

import pytest
from PIL import Image, ImageCms

from common.domain.processings.processing import parse
from common.domain.processings.render_options import DEFAULT_OPTIONS
from common.formats import Limits
from tests.support.files.heif_files import coded, colours, heif
from tests.support.files.pictures import jpeg, linear_profile, png, stored
from tests.support.files.profiles import ADOBE_GAMMA, ADOBE_RGB, DISPLAY_P3, SRGB, in_srgb, matrix_profile, srgb_decoded
from tests.support.imaging.rendering import corners, image, is_near, render
from worker.imaging.decoding.icc_profiles import display_p3
from worker.imaging.shared_decode import share
from worker.pool.files import open_files, shared_beside
from worker.pool.shared_size import shared_processing

P3 = matrix_profile(DISPLAY_P3)
# In Display P3: a green that sRGB lacks, and an orange that it has.
WIDE = (20, 230, 40)
ORANGE = (200, 110, 60)


def _saved(picture, kind, **options):
    file = io.BytesIO()
    picture.save(file, kind, **options)
    return file.getvalue()


def _p3(colour=WIDE, size=(64, 48)):
    return png(Image.new("RGBA" if len(colour) == 4 else "RGB", size, colour), icc_profile=P3)


def _opened(content):
    return Image.open(io.BytesIO(content))


def _as_shown(picture):
    """Converts by the profile in the file, as a browser on an sRGB screen does."""
    profile = io.BytesIO(picture.info["icc_profile"])
    return ImageCms.profileToProfile(picture.convert("RGB"), profile, ImageCms.createProfile("sRGB"))


@pytest.mark.parametrize("alpha", [(), (128,)])
@pytest.mark.parametrize("output", ["png", "webp", "webp|quality:lossless", "avif", "jxl", "jxl|quality:lossless"])
def test_each_format_keeps_a_wide_colour_and_says_so(tmp_path, output, alpha):
    content = render(tmp_path, _p3(WIDE + alpha), f"gamut:p3|format:{output}")[1]

    result = image(tmp_path, content, "gamut:p3|format:png") if "jxl" in output else _opened(content)

    assert result.info["icc_profile"] == display_p3()
    assert is_near(result.getpixel((9, 9)), WIDE + alpha, by=0 if "lossless" in output else 4)


@pytest.mark.parametrize("kind", ["JPEG", "PNG", "WEBP", "TIFF", "AVIF"])
def test_each_format_is_read_with_its_wide_colours(tmp_path, kind):
    content = _saved(Image.new("RGB", (64, 48), WIDE), kind, icc_profile=P3)

    result = image(tmp_path, content, "resize:32|gamut:p3|format:jpeg|max-bytes:5000")

    assert result.info["icc_profile"] == display_p3()
    assert is_near(result.getpixel((9, 9)), WIDE, by=4)


def test_a_heic_that_names_display_p3_keeps_its_levels(tmp_path):
    plain, wide = (heif(coded(stored("quarters.heic")), colours(primaries, 13)) for primaries in (1, 12))

    result = image(tmp_path, wide, "gamut:p3|format:png")

    assert result.info["icc_profile"] == display_p3()
    assert corners(result) == corners(image(tmp_path, plain, "flip|flip|format:png"))


def test_adobe_rgb_is_converted_as_the_published_numbers_say(tmp_path):
    content = png(Image.new("RGB", (8, 8), ORANGE), icc_profile=matrix_profile(ADOBE_RGB, ADOBE_GAMMA))

    result = image(tmp_path, content, "gamut:p3")

    expected = in_srgb(ORANGE, ADOBE_RGB, lambda level: level**ADOBE_GAMMA)
    assert is_near(in_srgb(result.getpixel((0, 0)), DISPLAY_P3, srgb_decoded), expected, by=2)
    assert is_near(_as_shown(result).getpixel((0, 0)), expected, by=2)


@pytest.mark.parametrize("output", ["png", "webp", "avif"])
def test_an_animation_keeps_its_wide_colours(tmp_path, output):
    first, second = (Image.new("RGB", (32, 32), colour) for colour in (ORANGE, WIDE))
    content = _saved(first, "AVIF", save_all=True, append_images=[second], duration=100, icc_profile=P3)

    result = image(tmp_path, content, f"gamut:p3|format:{output}")
    profile = result.info["icc_profile"]
    result.seek(1)

    assert profile == display_p3()
    assert is_near(result.convert("RGB").getpixel((9, 9)), WIDE)


@pytest.mark.parametrize(
    ("content", "steps"),
    [
        (png(Image.new("RGB", (8, 8), ORANGE)), "flip"),
        (png(Image.new("RGB", (8, 8), ORANGE), icc_profile=matrix_profile(SRGB)), "flip"),
        (png(Image.new("RGB", (8, 8), ORANGE), icc_profile=linear_profile()), "flip"),
        (jpeg(Image.new("CMYK", (8, 8), (200, 0, 90, 0)), icc_profile=P3), "flip"),
        (_p3(), "grayscale"),
        (_p3(), "recolor:hue:90"),
        (_p3(), "format:gif"),
        (_p3(), "format:tiff"),
    ],
    ids=["no-profile", "srgb", "linear", "cmyk", "gray", "recolor", "gif", "tiff"],
)
def test_the_step_changes_nothing_where_no_wide_colour_can_stay(tmp_path, content, steps):
    assert render(tmp_path, content, f"{steps}|gamut:p3") == render(tmp_path, content, steps)


@pytest.mark.parametrize(
    "steps",
    [
        "pad:96x96|background:e02010",
        "text:'Hi':size=30:color=1040e0:background=e02010",
        f"watermark:{uuid4()}:center:0.5",
    ],
    ids=["background", "text", "watermark"],
)
def test_added_colours_and_the_placeholder_look_the_same(tmp_path: Path, steps):
    mark = tmp_path / "mark"
    mark.write_bytes(png(Image.new("RGB", (32, 32), "#e02010")))
    marks = [mark] if steps.startswith("watermark") else []

    (plain, narrow), (kept, wide) = (
        render(tmp_path, _p3(ORANGE), steps + more, marks=marks) for more in ("", "|gamut:p3")
    )

    pairs = zip(_as_shown(_opened(wide)).tobytes(), _opened(narrow).convert("RGB").tobytes(), strict=True)
    assert max(abs(one - other) for one, other in pairs) <= 4
    assert is_near(tuple(bytes.fromhex(kept.color[1:])), tuple(bytes.fromhex(plain.color[1:])), by=2)


def test_a_gray_original_with_a_wide_profile_can_get_a_coloured_background(tmp_path):
    content = jpeg(Image.new("L", (16, 16), 90), icc_profile=P3)

    alone, padded = (
        image(tmp_path, content, f"{steps}|gamut:p3|format:png") for steps in ("flip", "pad:48x48|background:e02010")
    )

    assert alone.mode != "L"
    assert is_near(_as_shown(padded).getpixel((0, 0)), (0xE0, 0x20, 0x10), by=3)


@pytest.mark.parametrize("shared_with", ["", "|gamut:p3"])
def test_a_shared_picture_serves_only_renditions_of_its_gamut(tmp_path, shared_with):
    content = jpeg(Image.new("RGB", (1200, 900), ORANGE), icc_profile=P3)
    source = tmp_path / "source"
    source.write_bytes(content)
    shared = shared_processing((1200, 900), [parse(f"resize:{width}{shared_with}") for width in (40, 20)])
    with open_files(source, shared_beside(source)) as files:
        share(files, shared.canonical, Limits(), DEFAULT_OPTIONS)

    wide, narrow = (
        image(tmp_path, content, f"resize:20|format:png{more}").getpixel((5, 5)) for more in ("|gamut:p3", "")
    )

    assert shared.keeps_gamut == bool(shared_with)
    assert is_near(wide, ORANGE, by=2)
    assert is_near(narrow, in_srgb(ORANGE, DISPLAY_P3, srgb_decoded), by=3)
