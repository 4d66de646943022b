"""`frame:1` and `max-bytes`."""

import io

import pytest
from PIL import Image

from common.domain.processings.quality import fitted, max_retries
from common.domain.processings.render_options import RenderOptions
from common.formats import Limits
from tests.support.files.pictures import jpeg, photo, photo_png
from tests.support.imaging.rendering import BLUE, LIMITS, RED, WHITE, image, is_near, refusal, render
from worker.imaging import rendering
from worker.pool.files import open_files


def animation(kind, first, *others):
    file = io.BytesIO()
    first.save(file, kind, save_all=True, append_images=others, duration=50)
    return file.getvalue()


@pytest.mark.parametrize("kind", ["GIF", "PNG", "WEBP", "AVIF"])
def test_the_first_frame_becomes_a_still_picture(kind, tmp_path):
    content = animation(kind, *(Image.new("RGB", (16, 16), colour) for colour in (RED, BLUE, WHITE)))
    limits = Limits(total_pixels=2 * 32 * 32)

    result = image(tmp_path, content, "resize:32|frame:1", limits)

    assert (result.format, result.n_frames) == (kind, 1)
    assert is_near(result.convert("RGB").getpixel((9, 9)), RED)
    assert "3 frames" in refusal(tmp_path, content, "resize:32", limits).detail


def test_a_trim_ignores_the_frames_that_are_left_out(tmp_path):
    first = Image.new("RGB", (16, 16), WHITE)
    first.paste(RED, (4, 4, 9, 7))

    assert image(tmp_path, animation("PNG", first, photo(16, 16)), "trim|frame:1").size == (5, 3)


def test_the_search_finds_the_highest_quality_within_its_estimate():
    tried = []

    def write(quality):
        tried.append(quality)
        return bytes(10 * quality)

    for quality in range(1, 101):
        for max_bytes in range(5, 1010, 15):
            tried.clear()
            assert len(fitted(write, quality, max_bytes)) == 10 * min(max(max_bytes // 10, 1), quality)
            assert len(tried) <= (1 if 10 * quality <= max_bytes else 1 + max_retries(quality))


@pytest.mark.parametrize(("kind", "frames"), [("jpeg", 1), ("webp", 1), ("avif", 1), ("webp", 3), ("avif", 3)])
def test_a_file_is_made_to_fit(kind, frames, tmp_path):
    content = animation("AVIF", *(photo(64, 48, seed) for seed in range(frames)))
    steps = (
        f"trim|resize:60x40:fill:auto|corners:9|format:{kind}" if frames == 1 else f"resize:60|corners:9|format:{kind}"
    )
    lower, most = (len(render(tmp_path, content, f"{steps}|quality:{quality}")[1]) for quality in (30, 50))

    rendered, result = render(tmp_path, content, f"{steps}|max-bytes:{most}")

    assert lower < rendered.size_bytes == len(result) <= most
    assert getattr(Image.open(io.BytesIO(result)), "n_frames", 1) == frames


@pytest.mark.parametrize(
    ("steps", "same"),
    [
        ("format:jpeg|quality:60|max-bytes:99999", "format:jpeg|quality:60"),
        ("format:jpeg|max-bytes:1", "format:jpeg|quality:1"),
        ("corners:9|format:webp|max-bytes:1", "corners:9|format:webp|quality:1"),
        ("format:png|max-bytes:1", "format:png"),
    ],
)
def test_only_the_quality_changes(steps, same, tmp_path):
    assert render(tmp_path, photo_png(64, 48), steps) == render(tmp_path, photo_png(64, 48), same)


def test_a_credit_counts_as_part_of_the_file(tmp_path):
    exif = Image.Exif()
    exif[33432] = "All rights reserved."
    most = len(render(tmp_path, jpeg(photo(120, 90), exif=exif), "flip")[1])

    with open_files(tmp_path / "source", tmp_path / "credited", ()) as files:
        assert (
            rendering.render(files, f"flip|max-bytes:{most}", LIMITS, RenderOptions(keeps_credit=True)).size_bytes
            <= most
        )
    assert b"All rights reserved." in (tmp_path / "credited").read_bytes()
