"""The step `watermark`: how it is written, and its pixels."""

import io
import random
from uuid import UUID

import pytest
from PIL import Image, ImageSequence

from bench.rendering import render_file
from common.domain.processings.processing import parse
from common.errors import InvalidProcessing, PictureRefused
from tests.support.files.pictures import BLACK, MARK, saved
from tests.support.imaging.rendering import BLUE, GREEN, LIMITS, RED, WHITE, corners, is_near, quarters
from worker.imaging import watermark_files

ID = "01936c2e-0000-7000-8000-00000000000a"
STEP = f"watermark:{ID}"


@pytest.fixture
def marked(tmp_path):
    def render(steps, picture=BLACK, *files):
        paths = [tmp_path / str(number) for number in range(1 + len(files or [MARK]))]
        for path, content in zip(paths, (picture, *(files or [MARK])), strict=True):
            path.write_bytes(content)
        render_file(paths[0], tmp_path / "target", steps, LIMITS, paths[1:])
        return Image.open(io.BytesIO((tmp_path / "target").read_bytes()))

    return render


@pytest.mark.parametrize(
    ("text", "options"),
    [
        (f"{STEP}:bottom-right:0.20:1.0", ""),
        (f" WaterMark : {ID.upper().replace('-', '')} : Centre ", ":center"),
        (f"{STEP}:::0.5", ":bottom-right:0.2:0.5"),
        (f"{STEP}:0×0:1", ":top-left:1"),
    ],
)
def test_options_have_a_canonical_form(text, options):
    assert parse(text).canonical == STEP + options


@pytest.mark.parametrize(
    "text",
    [
        "watermark",
        "watermark:logo.png",
        *(f"{STEP}:{wrong}" for wrong in ("auto", "0.3", "top:0", "top:1.1", "top:1:50", "top:1:1:1")),
        *(f"{STEP}:at:{wrong}" for wrong in ("end+0", "up+1:end+0:0:0", "end+0:end+0:101p:0", "end+0:end+0:0:0:1:up")),
        "|".join(f"watermark:{UUID(int=number)}" for number in range(6)),
        "|".join([f"{STEP}:::0.5"] * 18),
    ],
)
def test_wrong_steps_are_refused(text):
    with pytest.raises(InvalidProcessing, match=r"^watermark"):
        parse(text)


def test_the_canonical_text_means_the_same():
    choose = random.Random(1).choice
    for _ in range(100):
        steps = parse(
            ":".join([STEP, choose(["", "top", "1x1", "0.30x0.7"]), *(choose(["", "0.2", "1", "0.050"]) for _ in "so")])
        )
        assert parse(steps.canonical) == steps


@pytest.mark.parametrize(
    ("options", "box"),
    [
        ("", (156, 76, 196, 96)),
        (":top-left", (4, 4, 44, 24)),
        (":top", (80, 4, 120, 24)),
        (":center:0.5", (50, 25, 150, 75)),
        (":0.25x0.5", (30, 40, 70, 60)),
        (":top-left:1", (0, 0, 200, 100)),
        (":top-left:0.001", (4, 4, 5, 5)),
        (":at:end+10:start+5p:0:0", (170, 5, 190, 15)),
        (":at:middle-10:end-4:50p:0", (40, 54, 140, 100)),
        (":at:start-5:start+0:60:60:1:down", (0, 0, 15, 10)),
        (":at:tile+30:middle+0:0:0", (0, 45, 200, 55)),
        (":at:start+0:spread+0:30:0", (0, 0, 30, 100)),
        (":at:end:start:0:0", (180, 0, 200, 10)),
        (":at:tile:tile:20:0", (0, 0, 200, 100)),
        (":at:start+200:start+0:0:0", None),
        ("|mirror", (4, 76, 44, 96)),
        ("|trim", (0, 0, 40, 20)),
    ],
)
def test_place_and_size(marked, options, box):
    result = marked(STEP + options).convert("RGB")
    assert result.getbbox() == box
    assert box is None or result.getpixel(box[:2]) == RED


def test_a_mark_that_would_be_too_high_is_made_to_fit(marked):
    assert marked(STEP, BLACK, saved(Image.new("L", (100, 1000), 255))).convert("L").getbbox() == (186, 0, 196, 100)


@pytest.mark.parametrize(
    ("mode", "below", "expected"),
    [
        ("RGB", BLUE, (64, 0, 191, 255)),
        ("L", 255, (255, 191, 191, 255)),
        ("RGBA", (0, 255, 0, 0), (255, 0, 0, 64)),
        ("LA", (0, 128), (102, 0, 0, 160)),
    ],
)
def test_opacity_and_both_transparencies_combine(marked, mode, below, expected):
    half = saved(Image.new("RGBA", (8, 8), (*RED, 128)))
    result = marked(f"{STEP}:center:0.5:0.5", saved(Image.new(mode, (40, 40), below)), half)
    assert is_near(result.convert("RGBA").getpixel((20, 20)), expected, 2)


def test_grayscale_changes_the_mark_only_if_it_comes_after_it(marked):
    photo = saved(Image.new("RGB", (200, 100), BLUE), "JPEG")
    assert is_near(marked(f"grayscale|{STEP}", photo).getpixel((176, 86)), RED, 12)
    assert is_near(marked(f"{STEP}|grayscale", photo).getpixel((176, 86)), 76)


def test_the_mark_is_upright(marked):
    exif = Image.Exif()
    exif[0x0112] = 6
    result = marked(f"{STEP}:center:1", BLACK, saved(quarters(400, 800), "JPEG", exif=exif))
    assert is_near(corners(result.convert("RGB")), [BLUE, RED, WHITE, GREEN])


@pytest.mark.parametrize("kind", ["GIF", "PNG", "WEBP"])
def test_every_frame_gets_the_first_frame_of_the_mark_once(marked, monkeypatch, kind):
    frames = [Image.new("RGB", (200, 100)) for _ in range(3)]
    for number, frame in enumerate(frames):
        frame.paste(WHITE, (20 * number, 0, 20 * number + 10, 10))
    animation = saved(frames[0], kind, save_all=True, append_images=frames[1:], duration=50)
    moving = saved(
        Image.new("RGB", (20, 10), RED), "GIF", save_all=True, append_images=[Image.new("RGB", (20, 10), BLUE)]
    )
    decoded = []
    decode = watermark_files.open_picture
    monkeypatch.setattr(watermark_files, "_SMALL", 0)
    monkeypatch.setattr(watermark_files, "open_picture", lambda *arguments: decoded.append(1) or decode(*arguments))

    result = marked(f"{STEP}:::0.5", animation, moving)

    assert is_near(
        [each.convert("RGB").getpixel((176, 86)) for each in ImageSequence.Iterator(result)], [(128, 0, 0)] * 3
    )
    assert len(decoded) == 1


@pytest.mark.parametrize("between", ["flip|flip", "trim|resize:400"])
def test_a_mark_is_decoded_once_for_all_steps_and_no_larger_than_they_need(marked, monkeypatch, between):
    decoded = []
    decode = watermark_files.open_picture
    monkeypatch.setattr(watermark_files, "_SMALL", 0)
    monkeypatch.setattr(
        watermark_files, "open_picture", lambda *arguments: decoded.append(arguments[1]) or decode(*arguments)
    )
    steps = [f"{STEP}:top:0.0{number}:0.{number}" for number in range(1, 7)]

    result = marked("|".join([*steps, between, f"{STEP}:center:0.5"]), BLACK, saved(quarters(1000, 100))).convert("RGB")

    assert [each.leading_resize.width for each in decoded] == [result.width // 2]
    x, y = result.width // 2, result.height // 2
    assert is_near(corners(result.crop((x - 50, y - 5, x + 50, y + 5))), [RED, GREEN, BLUE, WHITE], 20)


def test_each_step_gets_its_own_mark(marked):
    steps = f"{STEP}:top-left:0.4|watermark:{UUID(int=1)}:top-right:0.4|{STEP}::0.4"
    assert corners(marked(steps, BLACK, MARK, saved(Image.new("RGB", (2, 1), BLUE))).convert("RGB")) == [
        RED,
        BLUE,
        (0, 0, 0),
        RED,
    ]


def test_a_damaged_mark_is_named(marked):
    with pytest.raises(PictureRefused, match=f"watermark {ID}") as refused:
        marked(STEP, BLACK, MARK[:-30])
    assert (refused.value.failure_code, str(refused.value.failure.mark_id)) == ("corrupt-image", str(ID))
