"""An animation beyond the limits gets the largest size that they allow, and keeps its duration."""

import io

import pytest
from PIL import Image

from common.config.pictures import PictureSettings
from common.domain.processings import cost
from common.domain.processings.largest_animation import (
    Animation,
    largest_animation,
    names_exact_size,
    url_names_exact_size,
)
from common.domain.processings.processing import parse
from common.errors import InvalidProcessing
from common.formats import Format
from tests.support.files.long_animations import recording, size_and_duration
from tests.support.imaging.rendering import render

LIMITS = PictureSettings().limits
RECORDING = Animation(Format.GIF, (1200, 600), 400, LIMITS, 30)


@pytest.fixture(autouse=True)
def simd(monkeypatch):
    monkeypatch.setattr(cost, "HAS_SIMD", True)
    largest_animation.cache_clear()
    yield
    largest_animation.cache_clear()


@pytest.mark.parametrize(
    ("steps", "largest"),
    [
        ("format:webp", "resize:1000x500:down|format:webp"),
        ("resize:1080:down|grayscale", "resize:1000x500:down|grayscale"),
        ("resize:1100x550:fill:top:down", "resize:1000x500:fill:top:down"),
        ("resize:1080:down|redact:9x9+900+0", "resize:1080:down|redact:9x9+900+0|resize:1000x500:down"),
        ("resize:1000", "resize:1000"),
        ("frame:1", "frame:1"),
        ("crop:9x9+2000+0", "crop:9x9+2000+0"),
    ],
)
def test_only_a_result_beyond_the_limits_shrinks(steps, largest):
    assert largest_animation(parse(steps), RECORDING) == parse(largest)


@pytest.mark.parametrize("has_simd", [True, False])
@pytest.mark.parametrize(
    ("kind", "size"),
    [
        (Format.GIF, (3840, 2160)),
        *((kind, (1920, 1080)) for kind in (Format.GIF, Format.PNG, Format.WEBP, Format.AVIF)),
    ],
)
def test_a_recording_of_a_whole_screen_stays_an_animation(monkeypatch, kind, size, has_simd):
    monkeypatch.setattr(cost, "HAS_SIMD", has_simd)
    original = Animation(kind, size, 1000, LIMITS, 30)

    largest = largest_animation(parse("effort:normal"), original)

    assert original.allows(largest)
    assert largest.size_after(size)[0] >= 320
    assert largest.output_frames(kind, 1000) >= 30


def test_frames_are_left_out_only_if_a_smaller_size_does_not_help():
    def stride(size):
        return largest_animation(parse("format:gif"), Animation(Format.GIF, size, 1000, LIMITS, 30)).frame_stride

    assert stride((1920, 1080)) == 1
    assert stride((3840, 2160)) > 1


@pytest.mark.parametrize("steps", ["format:gif", "resize:560:down"])
def test_a_large_file_is_left_time_for_frames_that_change_much(steps):
    original = Animation(Format.GIF, (1920, 1080), 1000, LIMITS, 30, size_bytes=50_000_000)

    largest = largest_animation(parse(steps), original)

    assert cost.render_seconds(largest, Format.GIF, original.size, 1000) <= 20
    assert largest_animation(largest, original) == largest


def test_a_format_that_compresses_less_keeps_within_the_limit_of_bytes():
    largest = largest_animation(parse("format:png"), RECORDING)

    assert cost.result_bytes(largest, Format.GIF, RECORDING.size, 400) <= LIMITS.result_bytes


@pytest.mark.parametrize(
    ("steps", "is_exact", "is_exact_by_path"),
    [
        ("flip", False, False),
        ("resize:1080:down", False, False),
        ("resize:1080", True, False),
        ("resize:2000", True, True),
        ("resize:1080x500:fill", True, True),
        ("resize:1080:down|pad:1100x600", True, True),
    ],
)
def test_which_sizes_are_exact(steps, is_exact, is_exact_by_path):
    assert names_exact_size(parse(steps)) is is_exact
    assert url_names_exact_size(parse(steps), RECORDING.size) is is_exact_by_path


@pytest.mark.parametrize("output", ["gif", "webp", "png"])
def test_fewer_frames_play_as_long(tmp_path, output):
    steps = f"frame:every:4|format:{output}"
    assert parse(steps).canonical == steps

    content = render(tmp_path, recording((100, 20), 10), steps)[1]

    assert size_and_duration(content) == ((100, 20), 400)
    assert Image.open(io.BytesIO(content)).n_frames == 3


@pytest.mark.parametrize("steps", ["frame:every", "frame:every:0", "frame:every:x", "frame:1|frame:every:2"])
def test_a_wrong_number_of_frames_is_refused(steps):
    with pytest.raises(InvalidProcessing, match="frame"):
        parse(steps)
