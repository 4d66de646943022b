"""A render process's last picture saves decoding, and changes no result."""

import io
from unittest.mock import Mock
from uuid import UUID

import pytest
from PIL import Image

from common.errors import PictureRefused
from common.formats import Limits
from tests.support.files.pictures import photo, photo_jpeg, photo_png, png, saved, stored
from tests.support.files.profiles import DISPLAY_P3, matrix_profile
from worker.imaging import shared_decode
from worker.imaging.rendering import render
from worker.pool.files import Files
from worker.pool.last_picture import LastPicture

P3 = matrix_profile(DISPLAY_P3)
PHOTO = photo(96, 64)
STEPS = [
    "format:jpeg|quality:30",
    "format:webp",
    "format:gif",
    "format:avif",
    "resize:40|grayscale",
    "resize:30x30:fill:auto",
    f"watermark:{UUID(int=1)}",
    "text:Hi",
    "corners:9",
    "sharpen:2",
    "blur:2",
    "trim",
    "format:jpeg",
    "format:png",
]


@pytest.fixture(autouse=True)
def decodes(monkeypatch):
    monkeypatch.setattr(shared_decode, "_LEAST_KEPT_PIXELS", 100)
    monkeypatch.setattr(shared_decode, "frames_of", spy := Mock(wraps=shared_decode.frames_of))
    return spy


def _render(content, steps, last=None, limits=None):
    target = io.BytesIO()
    marks = [io.BytesIO(photo_png(20, 20))] * steps.count("watermark")
    rendered = render(Files(io.BytesIO(content), target, marks=marks, last=last), steps, limits or Limits())
    if last:
        last.end_render()
    return rendered, target.getvalue()


@pytest.mark.parametrize(
    "make",
    [
        lambda: png(PHOTO.convert("L")),
        lambda: png(
            Image.merge("RGBA", (*PHOTO.split(), PHOTO.getchannel("R").point(lambda level: level // 128 * 200)))
        ),
        lambda: stored("photo-60x40.heic"),
        lambda: _render(png(PHOTO), "format:avif")[1],
        lambda: _render(png(PHOTO), "format:jxl")[1],
    ],
    ids=["gray", "transparent", "heic", "avif", "jxl"],
)
def test_one_decode_gives_the_same_bytes_after_any_steps(make, decodes):
    content = make()
    last = LastPicture()

    for steps in STEPS:
        assert _render(content, steps, last) == _render(content, steps), steps

    assert decodes.call_count == 1


def test_another_gamut_is_decoded_again(decodes):
    content = png(PHOTO, icc_profile=P3)
    last = LastPicture()

    # The trim looks at the picture in sRGB, which doesn't replace the kept one.
    for steps in ("resize:50", "gamut:p3", "trim|gamut:p3", "resize:50|gamut:p3", "grayscale|gamut:p3"):
        assert _render(content, steps, last) == _render(content, steps), steps

    assert [call.args[2].keeps_gamut for call in decodes.call_args_list] == [False, True, False, False]


@pytest.mark.parametrize(
    "other",
    [
        photo_png(96, 64, seed=2),
        photo_jpeg(96, 64),
        photo_png(9, 9),
        saved(PHOTO, save_all=True, append_images=[PHOTO.rotate(180)]),
    ],
    ids=["png", "jpeg", "small", "animation"],
)
def test_another_file_gets_its_own_pixels_and_frees_the_picture(other, decodes):
    content = png(PHOTO)
    last = LastPicture()
    _render(content, "resize:50", last)

    assert _render(other, "resize:50", last) == _render(other, "resize:50", last) == _render(other, "resize:50")
    decodes.reset_mock()
    _render(content, "resize:50", last)
    assert decodes.call_count == 1


def test_limits_apply_to_a_kept_picture():
    content = png(PHOTO)
    last = LastPicture()
    _render(content, "resize:50", last)

    with pytest.raises(PictureRefused):
        _render(content, "resize:50", last, Limits(pixels=1000))
