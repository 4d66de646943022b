"""`fill:auto` on drawn pictures.

`scripts/bench crops` measures it on photos.
"""

import io
import random

import numpy as np
import pytest
from PIL import Image, ImageDraw, ImageSequence

from common.domain.processings.processing import parse
from common.domain.processings.render_options import DEFAULT_OPTIONS
from common.errors import InvalidProcessing
from common.formats import Limits
from tests.support.files.pictures import exif_block, jpeg, photo, png, with_exif
from tests.support.imaging.rendering import image, render
from worker.imaging import rendering
from worker.imaging.shared_decode import share
from worker.imaging.subject import focus
from worker.pool.files import open_files, shared_beside

SQUARE = "resize:100x100:fill:auto"


def _ball(x, y=50, size=(400, 100), mode="RGB", colour="navy", ground="white"):
    picture = Image.new(mode, size, ground)
    ImageDraw.Draw(picture).ellipse((x - 20, y - 20, x + 20, y + 20), fill=colour)
    return picture


def _dark_box(picture):
    return picture.convert("L").point(lambda level: 255 * (level < 128)).getbbox()


def _has_the_ball(picture):
    left, top, right, bottom = _dark_box(picture) or (0, 0, 0, 0)
    return 40 <= right - left <= 42 and 40 <= bottom - top <= 42


def test_auto_is_a_position_of_fill():
    assert parse(" Resize:9×9:FILL: Auto :down").canonical == "resize:9x9:fill:auto:down"
    with pytest.raises(InvalidProcessing, match="use auto"):
        parse("resize:9x9:fill:smart")
    for text in ("resize:9x9:auto", "resize:9x9:fit:auto", "resize:9:fill:auto", "resize:9x9:fill:auto:top"):
        with pytest.raises(InvalidProcessing):
            parse(text)


@pytest.mark.parametrize("mode", ["RGB", "L"])
@pytest.mark.parametrize("at", [20, 110, 200, 260, 379])
def test_what_stands_out_stays_whole(tmp_path, mode, at):
    for picture in (_ball(at, mode=mode), _ball(50, at, (100, 400), mode)):
        assert _has_the_ball(image(tmp_path, png(picture), SQUARE))


@pytest.mark.parametrize(
    "steps",
    [
        *(f"{before}|{SQUARE}" for before in ("mirror", "rotate:90", "grayscale", "crop:300x100+90+0", "resize:800")),
        *(f"{SQUARE}|{after}" for after in ("grayscale", "trim:100", "resize:100x70:fill:auto")),
        "resize:900x900:fill:auto:down",
    ],
)
def test_it_works_with_other_steps(tmp_path, steps):
    assert _has_the_ball(image(tmp_path, jpeg(_ball(330)), steps))


@pytest.mark.parametrize(("orientation", "mode"), [(1, "L"), (2, "RGB"), (6, "RGB"), (7, "L")])
def test_it_works_on_a_jpeg_that_is_reduced_and_turned(tmp_path, orientation, mode):
    content = with_exif(jpeg(_ball(250, size=(300, 100), mode=mode).resize((1953, 651))), exif_block(orientation))

    assert _has_the_ball(image(tmp_path, content, SQUARE))


def _portrait():
    picture = Image.new("RGB", (100, 100), "silver")
    draw = ImageDraw.Draw(picture)
    draw.ellipse((20, 55, 80, 150), fill="slategray")
    draw.ellipse((35, 14, 65, 48), fill="#33241c")
    draw.rectangle((45, 50, 55, 60), fill="#a87558")
    draw.ellipse((38, 22, 62, 54), fill="#c48e6e")
    for feature in ((42, 34, 47, 36), (53, 34, 58, 36), (46, 46, 54, 47)):
        draw.ellipse(feature, fill="#4a2c24")
    return picture


@pytest.mark.parametrize(("person", "ball"), [(0, 300), (280, 200)])
def test_a_person_comes_before_a_thing_that_stands_out_more(tmp_path, person, ball):
    picture = _ball(ball, colour="blue", ground="silver")
    picture.paste(_portrait(), (person, 0))

    assert set(_portrait().getcolors()) == set(image(tmp_path, png(picture), SQUARE).getcolors())


def test_a_later_grayscale_does_not_hide_colours_from_it():
    assert parse(f"{SQUARE}|grayscale").needs_colours


@pytest.mark.parametrize("mode", ["RGBA", "LA"])
@pytest.mark.parametrize("colour", ["white", "gray", "black"])
def test_it_sees_what_is_opaque_and_not_what_is_hidden(tmp_path, mode, colour):
    picture = Image.new(mode, (400, 100), colour)
    picture.paste(photo(150, 100))
    picture.putalpha(_ball(330, mode="L", colour="white", ground="black"))

    assert _has_the_ball(image(tmp_path, png(picture), SQUARE).getchannel("A").point(lambda alpha: 255 - alpha))


@pytest.mark.parametrize(
    "picture",
    [
        Image.linear_gradient("L").resize((100, 400)),
        Image.frombytes("RGB", (400, 100), random.Random(1).randbytes(120_000)),
        Image.frombytes("L", (100, 300), random.Random(2).randbytes(30_000)),
        Image.fromarray((np.indices((100, 400)) // 7).sum(axis=0) % 2 == 0),
    ],
    ids=["gradient", "noise", "gray noise", "checks"],
)
def test_the_middle_stays_if_nothing_stands_out(tmp_path, picture):
    assert render(tmp_path, png(picture), SQUARE)[1] == render(tmp_path, png(picture), "resize:100x100:fill")[1]


@pytest.mark.slow
def test_any_shape_can_be_cut_from_any_other(tmp_path):
    sizes = [(1, 1), (3, 2), (1, 3000), (3000, 1), (201, 200)]
    for given in sizes:
        content = png(photo(64, 64).resize(given))
        for width, height in sizes:
            assert image(tmp_path, content, f"resize:{width}x{height}:fill:auto").size == (width, height)


def test_all_frames_share_the_crop_of_the_first_that_is_not_blank(tmp_path):
    content = io.BytesIO()
    _ball(-100).save(content, "GIF", save_all=True, append_images=[_ball(300), _ball(310), _ball(60)], duration=50)

    blank, first, moved, gone = map(_dark_box, ImageSequence.Iterator(image(tmp_path, content.getvalue(), SQUARE)))

    assert (blank, first[2] - first[0], moved[0] - first[0], gone) == (None, 41, 10, None)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["GIF", "PNG", "WEBP", "AVIF"])
def test_all_steps_together_search_the_frames_once(tmp_path, monkeypatch, kind):
    content = io.BytesIO()
    frames = [Image.new("RGB", (8, 8), (8 * number,) * 3) for number in range(30)]
    frames[0].save(content, kind, save_all=True, append_images=frames[1:], duration=50, lossless=True)
    searched = []
    decoded = []
    worth = focus._worth
    decode = rendering.decode_or_share
    monkeypatch.setattr(focus, "_worth", lambda planes: searched.append(1) or worth(planes))
    monkeypatch.setattr(
        rendering, "decode_or_share", lambda *arguments, **options: decoded.append(1) or decode(*arguments, **options)
    )

    render(tmp_path, content.getvalue(), "|".join(["resize:8x4:fill:auto", "resize:4x8:fill:auto"] * 10))

    assert len(searched) <= 30 + 20
    assert len(decoded) == 2


def test_a_later_step_searches_the_frame_that_decided_the_one_before(tmp_path):
    content = io.BytesIO()
    _ball(-100).save(content, "GIF", save_all=True, append_images=[_ball(370), _ball(60)], duration=50)

    result = image(tmp_path, content.getvalue(), f"resize:300x100:fill:auto|{SQUARE}")

    result.seek(1)
    assert _has_the_ball(result)


def test_other_renditions_make_no_difference(tmp_path):
    content = jpeg(photo(900, 600))
    alone = render(tmp_path, content, SQUARE)[1]
    with open_files(tmp_path / "source", shared_beside(tmp_path / "source")) as files:
        share(files, "resize:450x300:stretch", Limits(), DEFAULT_OPTIONS)

    assert render(tmp_path, content, SQUARE)[1] == alone
