"""An animated AVIF keeps its frames, their durations and its loops, and is held to the limits of animations."""

import io
import random
from contextlib import suppress

import pytest
from PIL import Image, ImageSequence

from common.domain.images.rendition import FailureCode
from common.errors import TooLarge, UnsupportedMedia
from common.formats import Format, Limits
from common.formats.check_upload import read_header
from tests.support.imaging.rendering import BLUE, GREEN, RED, image, is_near, refusal, render
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import EncoderOptions, encode

COLOURS = (RED, GREEN, BLUE)
TIMES = [100, 250, 40]


def _animation(mode="RGB", kind="AVIF"):
    first, *others = (Image.new("RGBA", (64, 32), (*colour, 200)).convert(mode) for colour in COLOURS)
    file = io.BytesIO()
    first.save(file, kind, save_all=True, append_images=others, duration=TIMES, speed=10)
    return file.getvalue()


def _frames(picture, mode="RGB"):
    return [frame.convert(mode) for frame in ImageSequence.Iterator(picture)]


@pytest.mark.parametrize("steps", ["", "|effort:high", "|format:webp", "|format:gif", "|format:png"])
def test_frames_and_durations_are_kept(tmp_path, steps):
    frames = _frames(image(tmp_path, _animation(), f"resize:33{steps}"))

    assert is_near([frame.getpixel((9, 9)) for frame in frames], COLOURS)
    assert [frame.info["duration"] for frame in frames] == TIMES


@pytest.mark.parametrize(("mode", "alpha"), [("RGB", 255), ("RGBA", 200)])
def test_gray_and_transparency_move(tmp_path, mode, alpha):
    frames = _frames(image(tmp_path, _animation(mode), "grayscale"), "LA")

    assert is_near([frame.getpixel((9, 9)) for frame in frames], [(76, alpha), (150, alpha), (29, alpha)])


@pytest.mark.parametrize("loops", [0, 1, 3])
def test_loops_are_kept(tmp_path, loops):
    frames = (Frame(image=Image.new("RGB", (16, 16), colour), duration_ms=70) for colour in COLOURS)
    _, content = render(
        tmp_path, encode(frames, Format.AVIF, EncoderOptions(quality=75, frame_count=3, loops=loops)), "flip"
    )

    assert image(tmp_path, content, "format:webp").info["loop"] == loops


def test_the_result_has_no_time_of_day(tmp_path):
    _, content = render(tmp_path, _animation(), "flip")

    assert {content.partition(name)[2][4:20] for name in (b"mvhd", b"tkhd", b"mdhd")} == {bytes(16)}


def test_every_frame_is_turned_upright(tmp_path):
    # libavif crashes if it is asked to write this, so the turn takes the place of another property.
    result = image(tmp_path, _animation().replace(b"ccst\0", b"irot\1"), "format:png")

    assert (result.size, result.n_frames) == ((32, 64), 3)


@pytest.mark.parametrize(("given", "kind"), [("AVIF", "jpeg"), ("GIF", "avif")])
def test_other_conversions_get_the_first_frame(tmp_path, given, kind):
    (frame,) = _frames(image(tmp_path, _animation(kind=given), f"format:{kind}"))

    assert is_near(frame.getpixel((9, 9)), RED)


@pytest.mark.parametrize("limits", [Limits(frames=2), Limits(total_pixels=3 * 64 * 32 - 1), Limits(pixels=64 * 32 - 1)])
def test_the_header_is_held_to_the_limits(limits):
    with pytest.raises(TooLarge):
        read_header(_animation(), limits)


def test_the_result_is_held_to_the_limits(tmp_path):
    assert (
        "would make 3 frames" in refusal(tmp_path, _animation(), "resize:65", Limits(total_pixels=3 * 64 * 32)).detail
    )
    assert "the whole 4000000" in refusal(tmp_path, _animation(), "resize:4000").detail


@pytest.mark.parametrize("mode", ["RGB", "RGBA"])
def test_an_animation_without_its_last_frame_is_refused(tmp_path, mode):
    whole = _animation(mode)

    assert "cut off" in refusal(tmp_path, whole[:-1]).detail
    assert refusal(tmp_path, whole[:-60] + bytes(60), "flip").failure_code is FailureCode.CORRUPT_IMAGE


@pytest.mark.slow
def test_a_changed_header_is_refused_or_within_the_limits():
    whole = _animation("RGBA")
    chance = random.Random(1)
    for _ in range(1000):
        changed = bytearray(whole)
        for _ in range(3):
            changed[chance.randrange(len(whole))] = chance.choice((0, 1, 8, 255))
        with suppress(TooLarge, UnsupportedMedia):
            header = read_header(bytes(changed), Limits())
            assert 1 <= header.frames <= 300
            assert 0 <= header.loops < 1 << 31
