"""JPEG, WebP and AVIF: fewer bytes for the same look."""

import io
import random
from pathlib import Path

import pytest
from PIL import Image, ImageChops, ImageDraw, ImageFilter, ImageStat

from common.domain.delivery.link import canonical_link_steps
from common.domain.processings.processing import parse
from common.domain.processings.quality import same_look
from common.errors import InvalidProcessing
from common.formats import Format
from tests.support.files.pictures import jpeg, photo, png
from tests.support.imaging.rendering import image, render


def difference(source, content):
    return ImageChops.difference(source, Image.open(io.BytesIO(content)).convert(source.mode))


def error(source, content):
    return sum(ImageStat.Stat(difference(source, content)).rms)


@pytest.mark.parametrize(
    ("text", "canonical"),
    [
        ("Effort: HIGH|flip|quality:9", "flip|quality:9|effort:high"),
        ("effort:normal|flip", "flip"),
        ("effort:normal", "effort:normal"),
        ("effort:normal|format:auto", "format:auto"),
    ],
)
def test_the_standard_form_of_an_effort(text, canonical):
    assert canonical_link_steps(text) == canonical


@pytest.mark.parametrize(("text", "said"), [("effort:6", "normal or high"), ("effort:normal|effort:high", "once")])
def test_a_wrong_effort_is_refused(text, said):
    with pytest.raises(InvalidProcessing, match=said):
        parse(text)


@pytest.mark.parametrize("kind", ["jpeg", "webp", "avif"])
def test_more_effort_gives_a_smaller_file_that_looks_the_same(kind, tmp_path):
    source = photo(200, 150)

    normal, high = (render(tmp_path, png(source), f"format:{kind}|effort:{effort}")[1] for effort in ("normal", "high"))

    assert len(high) < len(normal)
    assert error(source, high) < 1.05 * error(source, normal)


@pytest.mark.parametrize("mode", ["L", "RGB"])
@pytest.mark.parametrize("quality", [1, 30, 60, 85, 89])
def test_a_jpeg_looks_as_libjpegs_of_that_quality(mode, quality, tmp_path):
    source = photo(400, 300).convert(mode)

    ours = render(tmp_path, png(source), f"format:jpeg|quality:{quality}")[1]

    assert 0.75 < error(source, ours) / error(source, jpeg(source, quality=quality)) < 1.05


@pytest.mark.parametrize("effort", ["normal", "high"])
@pytest.mark.parametrize(
    ("kind", "quality", "most"), [("jpeg", 100, 4), ("jpeg", 90, 60), ("avif", 100, 4), ("avif", 90, 60)]
)
def test_red_letters_on_blue_keep_their_colour(kind, quality, most, effort, tmp_path):
    source = Image.new("RGB", (96, 24), "blue")
    ImageDraw.Draw(source).text((3, 5), "Small red letters", fill="red")

    content = render(tmp_path, png(source), f"format:{kind}|quality:{quality}|effort:{effort}")[1]

    assert max(high for _, high in difference(source, content).getextrema()) <= most


@pytest.mark.parametrize("quality", [89, 94, 100])
@pytest.mark.parametrize("size", [(300, 300), (1, 16_000)])
def test_noise_has_the_same_pixels_in_a_jpeg_of_high_effort(size, quality, tmp_path):
    noise = Image.frombytes("RGB", size, random.Random(1).randbytes(3 * size[0] * size[1])).point([0, 255] * 384)

    normal, high = (
        render(tmp_path, png(noise), f"format:jpeg|quality:{quality}{more}")[1] for more in ("", "|effort:high")
    )

    assert error(Image.open(io.BytesIO(normal)), high) == 0


def test_a_translated_quality_gives_an_avif_about_as_small_as_the_webp(tmp_path):
    soft = jpeg(photo(480, 360).filter(ImageFilter.GaussianBlur(1)))

    avif, webp = (
        len(render(tmp_path, soft, f"format:{kind.label}|quality:{same_look(80, kind)}")[1])
        for kind in (Format.AVIF, Format.WEBP)
    )

    assert avif < 1.2 * webp < len(render(tmp_path, soft, "format:avif|quality:80")[1])


@pytest.mark.parametrize("quality", [50, 70, 75])
def test_an_avif_of_a_soft_photo_is_not_clearly_larger_than_the_webp_and_no_worse(quality, tmp_path):
    soft = image(
        tmp_path, (Path(__file__).parents[2] / "data/reported/soft-photo.jpg").read_bytes(), "resize:640|format:bmp"
    )

    avif, webp = (
        render(tmp_path, png(soft), f"format:{kind.label}|quality:{same_look(quality, kind)}")[1]
        for kind in (Format.AVIF, Format.WEBP)
    )

    assert len(avif) < 1.2 * len(webp)
    assert error(soft, avif) < error(soft, webp)
