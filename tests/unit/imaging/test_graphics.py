"""Graphics get the encoders that suit them, photos don't, and `quality:lossless` loses nothing."""

import io
import signal

import pytest
from PIL import Image, ImageDraw, ImageSequence

from common.domain.processings.processing import parse
from common.formats import Limits
from tests.support.files.pictures import photo
from tests.support.imaging.rendering import render
from worker.imaging.decoding import decode
from worker.imaging.encoding import avif, graphics


def png(picture, **options):
    picture.save(file := io.BytesIO(), "PNG", **options)
    return file.getvalue()


def chart(mode="RGB"):
    picture = Image.new("RGBA", (320, 180), "white" if "A" not in mode else 0)
    for number, colour in enumerate(("red", "blue", "green")):
        ImageDraw.Draw(picture).line([(x, (x * x + 50 * number) % 170) for x in range(0, 320, 29)], colour, 2)
    return picture.convert(mode)


def photo_on_white():
    picture = Image.new("RGB", (320, 180), "white")
    picture.paste(photo(140, 140), (90, 20))
    return picture


@pytest.fixture
def saves(monkeypatch):
    """Each AVIF's speed, and for each WebP whether it is lossless."""
    found = []
    save = Image.Image.save

    def noting(picture, file, kind, **options):
        if kind in ("AVIF", "WEBP"):
            found.append(options.get("speed") or options.get("lossless", False))
        save(picture, file, kind, **options)

    monkeypatch.setattr(Image.Image, "save", noting)
    return found


@pytest.mark.parametrize(("kind", "is_quick"), [("avif", False), ("avif", True), ("webp", True)])
def test_chart_is_about_as_small_as_its_png(kind, is_quick, tmp_path):
    source = png(chart())

    assert len(render(tmp_path, source, f"format:{kind}", is_quick=is_quick)[1]) <= 1.2 * len(source)


@pytest.mark.parametrize("mode", ["RGB", "RGBA", "L", "LA"])
def test_chart_as_webp_loses_nothing(mode, tmp_path):
    content = render(tmp_path, png(chart(mode)), "format:webp")[1]

    assert visible(Image.open(io.BytesIO(content))) == visible(chart(mode))


def test_graphic_stays_lossy_if_that_is_smaller(tmp_path, saves):
    content = render(tmp_path, png(chart()), "resize:250|format:webp|quality:30")[1]

    assert (saves, content[12:16]) == ([False, True], b"VP8 ")


@pytest.mark.parametrize(
    "picture", [photo(320, 180), photo_on_white(), Image.new("RGB", (1, 9))], ids=["photo", "on white", "line"]
)
def test_photo_is_encoded_once_and_fast(picture, tmp_path, saves):
    for kind in ("avif", "webp"):
        render(tmp_path, png(picture), f"format:{kind}", is_quick=True)

    assert saves == [9, False]


def test_high_effort_stays_slower(tmp_path, saves):
    render(tmp_path, png(chart()), "crop:64x64+0+0|format:avif|effort:high")

    assert saves == [5]


def test_large_graphic_keeps_its_speed(tmp_path, saves, monkeypatch):
    monkeypatch.setattr(avif, "_GRAPHICS_MAX_PIXELS", 320 * 180 - 1)

    render(tmp_path, png(chart()), "format:avif", is_quick=True)

    assert saves == [9]


@pytest.mark.parametrize(
    ("seconds", "steps", "expected"),
    [
        (0.2, "format:avif", [7]),
        (0.02, "format:avif", [9]),
        (0.2, "format:avif|max-bytes:90000", [9]),
        (0.2, "format:webp", [False, True]),
        (0.02, "format:webp", [False]),
        (0.2, "format:webp|max-bytes:90000", [False]),
    ],
)
def test_slower_encoders_need_time_for_every_pass(seconds, steps, expected, tmp_path, saves, monkeypatch):
    monkeypatch.setattr(signal, "getitimer", {signal.ITIMER_PROF: (seconds, 0)}.get)

    render(tmp_path, png(chart()), steps, is_quick=True)

    assert saves == expected


def test_slower_encoders_need_memory(tmp_path, saves, monkeypatch):
    def check_memory(size_bytes):
        if size_bytes > 56 * 320 * 180:
            raise MemoryError

    monkeypatch.setattr(graphics, "check_memory", check_memory)

    for kind in ("avif", "webp"):
        render(tmp_path, png(chart()), f"format:{kind}", is_quick=True)

    assert saves == [9, False]


def visible(picture):
    picture = picture.convert("RGBA")
    return Image.composite(
        picture, Image.new("RGBA", picture.size), picture.getchannel("A").point([0] + [255] * 255)
    ).tobytes()


def grainy(mode):
    picture = photo(64, 48)
    picture.putalpha(Image.linear_gradient("L").resize(picture.size).point(lambda level: max(0, level - 40)))
    return picture.convert(mode)


@pytest.mark.parametrize("mode", ["RGB", "RGBA", "L", "LA"])
@pytest.mark.parametrize("steps", ["format:webp", "format:webp|max-bytes:1000|effort:high", "format:jxl"])
def test_lossless_keeps_every_visible_pixel(mode, steps, tmp_path):
    if "jxl" in steps:
        pytest.importorskip("imagecodecs", reason="JPEG XL is an extra")

    content = render(tmp_path, png(grainy(mode)), f"{steps}|quality:lossless")[1]

    assert visible(next(decode(content, parse("format:png"), Limits())[1]).image) == visible(grainy(mode))


@pytest.mark.parametrize("mode", ["RGB", "RGBA"])
def test_lossless_animation_keeps_the_smallest_change(mode, tmp_path):
    frames = [grainy(mode) for _ in range(3)]
    for frame, places in zip(frames[1:], ([(3, 20), (60, 45)], [(30, 30)]), strict=True):
        for place in places:
            red, *others = frame.getpixel(place)
            frame.putpixel(place, (red ^ 1, *others))

    content = render(tmp_path, png(frames[0], save_all=True, append_images=frames[1:]), "format:webp|quality:lossless")[
        1
    ]

    assert [*map(visible, ImageSequence.Iterator(Image.open(io.BytesIO(content))))] == [*map(visible, frames)]
