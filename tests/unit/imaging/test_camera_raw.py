"""A raw file becomes its camera preview, or is developed."""

import io

import numpy as np
import pytest
from PIL import ExifTags, Image, ImageOps

from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused
from common.formats import Limits
from tests.support.files.raw_files import dng, gain_map
from tests.support.files.video_files import quarters
from worker.imaging.decoding.camera_raw import measure, picture
from worker.imaging.decoding.icc_profiles import display_p3

pytest.importorskip("rawpy", reason="raw is an extra")

LIMITS = Limits()
ORIENTATION = 0x0112
POSITION = 0x8825
BEFORE_DEMOSAIC = 51009
AFTER_DEMOSAIC = 51022


def photo(data):
    image = picture(data, LIMITS).image
    assert (image.mode, (image.size, None)) == ("RGB", measure(data, LIMITS))
    return image


def colours(image):
    return [
        level for y in (1, 3) for x in (1, 3) for level in image.getpixel((image.width * x // 4, image.height * y // 4))
    ]


def assert_looks_like(image, expected, tolerance=4):
    assert image.size == expected.size
    assert colours(image) == pytest.approx(colours(expected), abs=tolerance)


def jpeg(image, tags=None, **options):
    exif = Image.Exif()
    exif.update(tags or {})
    image.save(file := io.BytesIO(), "JPEG", quality=95, exif=exif, **options)
    return file.getvalue()[:2] + file.getvalue()[20:]  # cameras write no JFIF segment


def test_camera_preview_of_half_the_size_is_used():
    camera_preview = Image.new("RGB", (48, 32), (10, 200, 220))

    assert_looks_like(photo(dng(camera_preview=camera_preview)), camera_preview)


@pytest.mark.parametrize("camera_preview", [None, Image.new("RGB", (47, 32)), Image.new("RGB", (16, 12))])
def test_without_a_large_camera_preview_the_sensor_is_developed(camera_preview):
    assert_looks_like(photo(dng(camera_preview=camera_preview)), quarters(), tolerance=22)


@pytest.mark.parametrize("exposure", [1, 0.15])
def test_developed_picture_is_neutral_and_not_too_dark(exposure):
    scene = Image.new("RGB", (96, 64), (100, 100, 100))
    scene.paste((255, 255, 255), (0, 0, 48, 32))

    assert_looks_like(photo(dng(scene=scene, exposure=exposure)), scene)


@pytest.mark.parametrize("exposure", [1, 0.15])
@pytest.mark.parametrize("level", [23, 120, 220])
@pytest.mark.parametrize("bar", [0, 4])
def test_developed_picture_is_as_bright_as_the_camera_preview(level, exposure, bar):
    scene = Image.new("RGB", (96, 64), (level,) * 3)
    camera_preview = scene.resize((36, 24)).crop((0, -bar, 36, 24 + bar))

    assert_looks_like(photo(dng(scene=scene, camera_preview=camera_preview, exposure=exposure)), scene)


def test_lamp_at_dusk_stays_bright():
    scene = Image.new("RGB", (96, 64), (23, 23, 23))
    scene.paste((240, 240, 240), (22, 14, 28, 20))

    assert_looks_like(photo(dng(scene=scene, camera_preview=scene.reduce(4), exposure=0.5)), scene, tolerance=10)


def test_damaged_thumbnail_is_ignored():
    assert photo(dng(camera_preview=jpeg(quarters((24, 16)))[:-20])) == photo(dng())


def lens_gains(rows, columns):
    return 1 + ((rows[:, None] - 0.4) ** 2 + (columns - 0.55) ** 2)[..., None] * np.array([4, 3, 2])


@pytest.mark.parametrize("black", [0, 4096])
@pytest.mark.parametrize("tag", [BEFORE_DEMOSAIC, AFTER_DEMOSAIC])
def test_gain_maps_make_a_wall_even(tag, black):
    wall = Image.new("RGB", (96, 80), (150, 150, 150))
    gains = lens_gains(np.linspace(0, 1, 13), np.linspace(0, 1, 17))
    shading = 1 / lens_gains((np.arange(80) + 0.5) / 80, (np.arange(96) + 0.5) / 96)
    of_mosaic = [gain_map(gains[..., [y + x]], (y, x, 80, 96), pitch=2) for y in (0, 1) for x in (0, 1)]
    unknown = bytes(16)
    maps = of_mosaic if tag == BEFORE_DEMOSAIC else [gain_map(gains, (0, 0, 80, 96))]

    image = photo(
        dng(scene=wall, camera_preview=wall.reduce(4), shading=shading, black=black, opcodes={tag: [unknown, *maps]})
    )

    assert np.abs(np.asarray(image, int) - 150).max() <= 3


SLOPE = np.array([[[1], [3]]])
UNUSABLE_OPCODES = {
    "cut off": [gain_map(SLOPE), gain_map(SLOPE)[:-4]],
    "no pitch": [gain_map(SLOPE, pitch=0)],
    "no points": [gain_map(SLOPE[:0])],
    "no number": [gain_map(SLOPE * np.nan)],
    "outside": [gain_map(SLOPE, (0, 500, 2**32 - 1, 2**32 - 1))],
    "too many points": [gain_map(SLOPE.repeat(513, 1))],
    "too many maps": [*[gain_map(np.ones((1, 1, 1)))] * 8, gain_map(SLOPE)],
    "too many opcodes": [*[bytes(16)] * 64, gain_map(SLOPE)],
}


@pytest.mark.parametrize("name", UNUSABLE_OPCODES)
def test_unusable_gain_map_is_ignored(name):
    assert photo(dng(opcodes={BEFORE_DEMOSAIC: [gain_map(SLOPE)]})) != photo(dng())
    assert photo(dng(opcodes={BEFORE_DEMOSAIC: UNUSABLE_OPCODES[name]})) == photo(dng())


def test_white_balance_is_the_cameras():
    sunset = Image.new("RGB", (96, 64), (255, 160, 90))

    assert_looks_like(photo(dng(scene=sunset)), sunset)


def as_pillow_shows(image, orientation):
    tagged = image.copy()
    tagged.getexif()[ExifTags.Base.Orientation] = orientation
    return ImageOps.exif_transpose(tagged)


@pytest.mark.parametrize("orientation", range(1, 9))
@pytest.mark.parametrize("camera_preview", [None, quarters((60, 40))])
def test_picture_is_upright(camera_preview, orientation):
    image = photo(dng(camera_preview=camera_preview, orientation=orientation))

    assert_looks_like(image, as_pillow_shows(camera_preview or quarters(), orientation), tolerance=22)


@pytest.mark.parametrize("orientation", [1, 6])
def test_camera_preview_with_its_own_orientation_is_turned_once(orientation):
    data = dng(camera_preview=jpeg(quarters(), {ORIENTATION: 6}), orientation=orientation)

    assert_looks_like(photo(data), as_pillow_shows(quarters(), 6))


def test_camera_preview_that_is_upright_already_stays():
    assert_looks_like(photo(dng(camera_preview=quarters((64, 96)), orientation=6)), quarters((64, 96)))


def test_camera_preview_becomes_srgb():
    data = dng(camera_preview=jpeg(Image.new("RGB", (96, 64), (184, 57, 49)), icc_profile=display_p3()))

    assert_looks_like(photo(data), Image.new("RGB", (96, 64), (200, 40, 40)))


def test_gray_camera_preview_is_rgb():
    assert photo(dng(camera_preview=quarters((60, 40)).convert("L"))).size == (60, 40)


def test_pixels_become_square():
    assert_looks_like(photo(dng(pixel_aspect=2)), quarters((192, 64)), tolerance=22)


@pytest.mark.parametrize(
    "camera_preview", [None, quarters(), jpeg(quarters(), {POSITION: {1: "N", 2: (48.0, 51.0, 30.0)}})], ids=bool
)
def test_position_does_not_reach_the_result(camera_preview):
    image = photo(dng(camera_preview=camera_preview, has_position=True))

    assert (image.info, dict(image.getexif())) == ({}, {})


@pytest.mark.parametrize("data", [b"", b"II*\0" + bytes(4000), b"FUJIFILMCCD-RAW " + bytes(4000)], ids=len)
def test_unknown_camera_is_refused(data):
    with pytest.raises(PictureRefused, match="export it as a JPEG") as caught:
        measure(data, LIMITS)
    assert caught.value.failure_code == FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize("data", [dng()[:-3000], dng()[:-20], dng(camera_preview=jpeg(quarters())[:-20])], ids=len)
def test_half_a_picture_is_refused(data):
    with pytest.raises(PictureRefused, match="Send the whole file") as caught:
        picture(data, LIMITS)
    assert caught.value.failure_code == FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize("function", [measure, picture])
@pytest.mark.parametrize("camera_preview", [None, quarters()])
def test_too_many_pixels_are_refused(function, camera_preview):
    with pytest.raises(PictureRefused, match="96 × 64") as caught:
        function(dng(camera_preview=camera_preview), Limits(pixels=96 * 64 - 1))
    assert caught.value.failure_code == FailureCode.LIMIT_EXCEEDED
