"""What a worker does with a variant's optimizations, and the encoders' savings for a visitor."""

import io
import random

import pytest
from PIL import Image, ImageChops, ImageDraw

from common.domain.sources.optimizations import Optimizations
from common.formats.sniffing import sniff
from tests.support.files.pictures import photo
from tests.support.imaging.rendering import render
from worker.imaging.encoding import webp


def saved(picture, kind, **options):
    picture.save(file := io.BytesIO(), kind, **options)
    return file.getvalue()


def opened(content):
    return Image.open(io.BytesIO(content))


def pixel_art(mode="RGB", block=8):
    choose = random.Random(1)
    small = Image.frombytes("P", (48, 32), bytes(choose.randrange(12) for _ in range(48 * 32)))
    small.putpalette(choose.randbytes(36))
    small.info = {"transparency": 0} if mode == "RGBA" else {}
    return small.resize((48 * block, 32 * block), Image.Resampling.NEAREST)


def lettered():
    picture = Image.new("RGB", (600, 400), "white")
    choose = random.Random(1)
    for top in range(0, 400, 20):
        for left in range(0, 600, 12):
            ImageDraw.Draw(picture).ellipse(
                (left, top, left + choose.randint(2, 7), top + 6), outline=tuple(choose.randbytes(3))
            )
    return picture


def lighter(folder, content, steps, optimizations):
    rendered, result = render(folder, content, steps, is_quick=True, optimizations=optimizations)
    assert (rendered.content_type, (rendered.width, rendered.height)) == (sniff(result), opened(result).size)
    return result


@pytest.mark.parametrize(
    ("kind", "options"),
    [("JPEG", {"quality": 40, "optimize": True}), ("WEBP", {"quality": 30}), ("AVIF", {"quality": 30})],
    ids=["jpeg", "webp", "avif"],
)
@pytest.mark.parametrize("steps", ["quality:80", "format:avif|quality:80"])
def test_small_original_does_not_grow(kind, options, steps, tmp_path):
    source = saved(photo(160, 120), kind, **options)

    assert len(lighter(tmp_path, source, steps, Optimizations.NONE)) > 1.05 * len(source) + 200
    result = lighter(tmp_path, source + b"PK secret", steps, Optimizations.ORIGINAL)

    assert len(result) <= len(source)
    assert b"secret" not in result
    assert opened(result).tobytes() == opened(source).tobytes()


def test_heavy_original_is_encoded_again(tmp_path):
    source = saved(photo(160, 120), "JPEG", quality=98)

    assert lighter(tmp_path, source, "quality:80", Optimizations.ORIGINAL) == lighter(
        tmp_path, source, "quality:80", Optimizations.NONE
    )


@pytest.mark.parametrize("steps", ["pixelate:2", "background:ff0000"])
def test_original_is_not_reused_if_a_pixel_changes(steps, tmp_path):
    source = saved(pixel_art("RGBA", block=1), "PNG", optimize=True)

    assert lighter(tmp_path, source, steps, Optimizations.ORIGINAL) == lighter(
        tmp_path, source, steps, Optimizations.NONE
    )


def test_graphic_becomes_a_lossless_webp(tmp_path):
    result = lighter(tmp_path, saved(pixel_art(), "PNG"), "format:avif|quality:62", Optimizations.LOSSLESS_WEBP)

    assert (opened(result).format, opened(result).tobytes()) == ("WEBP", pixel_art().convert("RGB").tobytes())


@pytest.mark.parametrize(
    ("picture", "steps"), [(photo(320, 240), "format:avif"), (lettered(), "resize:410|format:avif")]
)
def test_photo_and_resized_graphic_are_not_encoded_without_loss(picture, steps, tmp_path, monkeypatch):
    sizes = []
    encode = webp.encode_webp
    monkeypatch.setattr(
        webp, "encode_webp", lambda image, **options: sizes.append(image.height) or encode(image, **options)
    )

    result = lighter(tmp_path, saved(picture, "PNG"), f"{steps}|quality:62", Optimizations.LOSSLESS_WEBP)

    assert opened(result).format == "AVIF"
    assert sum(sizes) < opened(result).height / 4


@pytest.mark.slow
@pytest.mark.parametrize("options", [{}, {"transparency": 0}])
@pytest.mark.parametrize("steps", ["resize:233", "resize:233|grayscale", "resize:233|pad:240x240|background:00ff00"])
def test_smaller_diagram_keeps_its_look_with_a_new_palette(options, steps, tmp_path):
    draw = ImageDraw.Draw(diagram := Image.new("P", (600, 400), (255, 255, 255)))
    for left in range(10, 600, 100):
        draw.line((left, 0, 600 - left, 400), (0, 60, 200))
        draw.ellipse((left, 100, left + 70, 300), (255, 230, 128), (0, 0, 0))
    source = saved(diagram, "PNG", **options)
    plain, result = (lighter(tmp_path, source, steps, each) for each in (Optimizations.NONE, Optimizations.PALETTE))

    def on_gray(content):
        return Image.alpha_composite(Image.new("RGBA", opened(content).size, "gray"), opened(content).convert("RGBA"))

    assert (opened(result).mode, len(result) < len(plain)) == ("P", True)
    assert max(on_gray(plain).getcolors(1 << 16))[1] in {colour for _, colour in on_gray(result).getcolors()}
    assert max(ImageChops.difference(on_gray(plain), on_gray(result)).tobytes()) <= 20


def test_palette_that_is_too_poor_is_not_used(tmp_path):
    noise = Image.frombytes("P", (100, 100), random.Random(1).randbytes(10_000))
    noise.putpalette(random.Random(2).randbytes(768))
    source = saved(noise, "PNG")

    assert lighter(tmp_path, source, "resize:90", Optimizations.PALETTE) == lighter(
        tmp_path, source, "resize:90", Optimizations.NONE
    )


@pytest.mark.parametrize(
    ("picture", "steps"), [(pixel_art(), "resize:12"), (pixel_art(), "resize:500"), (lettered(), "resize:590")]
)
def test_png_keeps_all_colours_if_it_is_light_or_enlarged_or_had_no_palette(picture, steps, tmp_path):
    source = saved(picture, "PNG")

    assert lighter(tmp_path, source, steps, Optimizations.PALETTE) == lighter(
        tmp_path, source, steps, Optimizations.NONE
    )


def test_tiff_becomes_png_only_if_it_is_transparent_or_a_graphic(tmp_path):
    transparent = photo(64, 48).convert("RGBA")
    opaque = transparent.copy()
    transparent.putpixel((0, 0), 0)
    cases = [(opaque, ""), (transparent, "background:ff0000|"), (transparent, ""), (pixel_art().convert("RGB"), "")]

    results = [
        lighter(tmp_path, saved(picture, "TIFF"), f"{steps}format:jpeg", Optimizations.PNG) for picture, steps in cases
    ]

    assert [opened(each).format for each in results] == ["JPEG", "JPEG", "PNG", "PNG"]


def test_visitors_jpeg_has_the_same_pixels_in_fewer_bytes(tmp_path):
    usual, quick = (
        render(tmp_path, saved(photo(320, 240), "PNG"), "format:jpeg", is_quick=each)[1] for each in (False, True)
    )

    assert opened(quick).tobytes() == opened(usual).tobytes()
    assert len(quick) < 0.98 * len(usual)
