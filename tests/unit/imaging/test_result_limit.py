"""A result may have so many bytes, whatever its format, and while it waits, its size is estimated."""

import random
from pathlib import Path

import pytest
from PIL import Image

from common.domain.images.rendition import FailureCode
from common.domain.processings.cost import result_bytes
from common.domain.processings.processing import parse
from common.errors import readable_size
from common.formats import Format, Limits
from tests.support.files.pictures import jpeg, photo, photo_png, png
from tests.support.imaging.rendering import refusal, render

LOSSY_AT_BEST = [f"format:{kind}|quality:{quality}" for kind in ("jpeg", "webp", "avif") for quality in (95, 100)]


def _animation(folder: Path) -> bytes:
    frames = [photo(80, 60, seed) for seed in range(3)]
    frames[0].save(folder / "animation.png", save_all=True, append_images=frames[1:], duration=50)
    return (folder / "animation.png").read_bytes()


@pytest.mark.parametrize("kind", [kind.label for kind in Format if kind.is_written])
@pytest.mark.parametrize("is_animated", [False, True])
def test_one_byte_over_the_limit_is_refused(tmp_path: Path, kind: str, is_animated: bool) -> None:
    content = _animation(tmp_path) if is_animated else photo_png(80, 60)
    size = render(tmp_path, content, f"format:{kind}")[0].size_bytes

    render(tmp_path, content, f"format:{kind}", Limits(result_bytes=size))
    refused = refusal(tmp_path, content, f"format:{kind}", Limits(result_bytes=size - 1))

    assert refused.failure_code is FailureCode.LIMIT_EXCEEDED
    assert readable_size(size - 1) in refused.detail


@pytest.mark.slow
@pytest.mark.parametrize("steps", [f"format:{kind.label}" for kind in Format if kind.is_written] + LOSSY_AT_BEST)
@pytest.mark.parametrize("mode", ["RGB", "RGBA"])
def test_no_picture_becomes_much_larger_than_expected(tmp_path: Path, steps: str, mode: str) -> None:
    size = (256, 256) if steps == "format:ico" else (300, 300)
    noise = Image.frombytes(mode, size, random.Random(1).randbytes(size[0] * size[1] * len(mode)))
    given, content = (
        (Format.JPEG, jpeg(noise, quality=100, subsampling=0)) if mode == "RGB" else (Format.PNG, png(noise))
    )

    rendered, _ = render(tmp_path, content, steps)

    assert rendered.size_bytes < 1.35 * result_bytes(parse(steps), given, size, 1)


@pytest.mark.parametrize("steps", ["trim|resize:100", "trim|rotate:90|resize:x100", "trim|resize:100x100|flip"])
def test_a_trim_cannot_make_a_result_larger_than_expected(tmp_path: Path, steps: str) -> None:
    strip = Image.new("RGB", (500, 3), "white")
    strip.putpixel((250, 1), (0, 0, 0))

    rendered, _ = render(tmp_path, png(strip), f"{steps}|format:bmp")

    assert (rendered.width, rendered.height) == (100, 100)
    assert rendered.size_bytes < 1.35 * result_bytes(parse(f"{steps}|format:bmp"), Format.PNG, strip.size, 1)
