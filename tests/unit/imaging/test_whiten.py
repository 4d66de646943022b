"""The step `whiten`."""

import numpy as np
import pytest
from PIL import Image, ImageDraw, ImageFilter

from bench.rendering import render_file
from common.domain.processings.processing import parse
from common.formats import Limits
from tests.support.files.pictures import photo
from worker.imaging.steps.drawing import carried_out

SIZE = 600, 800
BAR = 60, 500, 300, 560
PHOTO = 330, 560, 530, 710


def whitened(image):
    return carried_out(parse("whiten"), image, image.size)


def written_page():
    page = Image.new("RGB", SIZE, "white")
    for top in range(40, 460, 20):
        ImageDraw.Draw(page).text(
            (40, top), "The front bumper was replaced and painted for 640.00 in all", "black", font_size=18
        )
    return page


def in_shadow(page, softness=40):
    light = Image.new("L", SIZE, 225)
    light.paste(90, (300, 0, *SIZE))
    shares = np.asarray(light.filter(ImageFilter.GaussianBlur(softness)))[..., None] / 255 * [1, 0.96, 0.88]
    noise = np.random.default_rng(0).normal(0, 2, (*SIZE[::-1], 1))
    return Image.fromarray((np.asarray(page) * shares + noise).clip(0, 255).astype(np.uint8))


@pytest.mark.parametrize(("mode", "softness"), [("RGB", 40), ("L", 40), ("RGB", 3), ("RGBA", 12), ("LA", 3)])
def test_paper_in_a_shadow_becomes_white_and_ink_stays_dark(mode, softness):
    page = written_page()
    printed = np.asarray(page.convert("L"))

    result = whitened(in_shadow(page, softness).convert(mode))

    levels = np.asarray(result.convert("L"))
    assert result.mode == mode
    assert np.percentile(levels[printed == 255], 1) >= 245
    assert levels[printed == 0].max() < 60


def test_a_clean_scan_stays_as_it_is():
    page = written_page()
    page.paste("black", BAR)
    page.paste(photo(200, 150), PHOTO)
    for top, colour in ((580, "#f0f0f0"), (650, "#a0a0a0"), (720, "#ffffd8")):
        page.paste(colour, (40, top, 300, top + 64))
        ImageDraw.Draw(page).text((50, top + 10), "A shaded field of a form\nwith two lines", "black", font_size=18)

    assert whitened(page) == page


def test_a_black_bar_and_a_photo_stay_dark():
    page = written_page()
    page.paste("#181818", BAR)
    page.paste(photo(200, 150).point(lambda level: level * 0.6), PHOTO)

    result = whitened(in_shadow(page)).convert("L")

    assert result.crop(BAR).getextrema()[1] < 60
    assert np.mean(result.crop(PHOTO)) == pytest.approx(np.mean(page.convert("L").crop(PHOTO)), rel=0.3)


def test_transparent_parts_are_no_paper_and_keep_their_alpha():
    page = Image.new("RGBA", SIZE, (255, 255, 255, 0))
    page.paste((120, 120, 120, 200), (100, 100, 500, 700))

    result = whitened(page)

    assert result.getchannel("A") == page.getchannel("A")
    assert result.getpixel((300, 400)) == (255, 255, 255, 200)


@pytest.mark.parametrize("size", [(1, 1), (1, 900), (900, 1), (2, 5), (30_000, 40)])
@pytest.mark.parametrize(("before", "after"), [(0, 0), (150, 255)])
def test_any_size_is_evened_out_unless_it_is_black(size, before, after):
    assert whitened(Image.new("L", size, before)) == Image.new("L", size, after)


def test_each_frame_is_evened_out(tmp_path):
    first, second = (Image.new("L", (60, 40), level) for level in (200, 120))
    second.paste(0, (20, 10, 22, 30))
    first.save(tmp_path / "in.png", save_all=True, append_images=[second])

    render_file(tmp_path / "in.png", tmp_path / "out.png", "whiten", Limits())

    with Image.open(tmp_path / "out.png") as result:
        assert result.convert("L").getextrema() == (255, 255)
        result.seek(1)
        assert sorted(result.convert("L").getcolors()) == [(40, 0), (2360, 255)]
