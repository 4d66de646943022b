"""A video becomes one of its frames: upright, with square pixels, in sRGB."""

import io
import random
from fractions import Fraction

import pytest
from PIL import Image, ImageOps

from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused
from common.formats import Limits
from tests.support.files.hdr_signals import SUNLIT, hdr_signal
from tests.support.files.video_files import (
    BLUE,
    GREEN,
    RED,
    WHITE,
    joined,
    number_in,
    numbered_frame,
    quarters,
    sound,
    video,
)
from worker.imaging.decoding import video_track
from worker.imaging.decoding.video import measure, picture

av = pytest.importorskip("av", reason="video is an extra")

LIMITS = Limits()
COUNTING = [numbered_frame(number) for number in range(40)]
BLACK = Image.new("RGB", (96, 64))
FRAGMENTED = {"movflags": "frag_keyframe+empty_moov"}
INDEX_FIRST = {"movflags": "frag_keyframe+delay_moov"}
LIVE = {"live": "1"}


def poster(data, second=None):
    image = picture(data, LIMITS, second).image
    assert (image.mode, image.size) == ("RGB", measure(data, LIMITS)[0])
    return image


def colours(image):
    return [
        level for y in (1, 3) for x in (1, 3) for level in image.getpixel((image.width * x // 4, image.height * y // 4))
    ]


def like(image, tolerance=4):
    return pytest.approx(colours(image), abs=tolerance)


def refusal(function, data, *arguments, limits=LIMITS, code=FailureCode.CORRUPT_IMAGE):
    with pytest.raises(PictureRefused) as caught:
        function(data, limits, *arguments)
    assert caught.value.failure_code == code
    return caught.value.detail


@pytest.mark.parametrize(
    ("container", "codec", "more"),
    [
        ("mp4", "libx264", {"has_sound": True}),
        ("mp4", "libx264", {"options": FRAGMENTED}),
        ("mp4", "libx264", {"codec_options": {"g": "10", "x264-params": "open-gop=1:b-adapt=0:scenecut=0"}}),
        ("mov", "libx265", {"codec_options": {"g": "10"}}),
        ("mp4", "libx265", {"options": FRAGMENTED, "codec_options": {"g": "10"}}),
        ("matroska", "libx264", {}),
        ("webm", "libvpx-vp9", {"has_sound": True}),
        ("webm", "libvpx", {"options": LIVE}),
        ("mp4", "libsvtav1", {}),
        ("mov", "prores", {"pixel_format": "yuv422p10le"}),
    ],
)
def test_second_picks_the_frame_shown_at_that_time(container, codec, more):
    data = video(container, codec=codec, frames=COUNTING, **{"codec_options": {"g": "12"}} | more)
    shown = {None: 10, 0: 0, 0.09: 0, 0.3: 3, 1.19: 11, 1.2: 12, 1.95: 19, 2.1: 21, 2.9: 29, 3.9: 39, 4: 39, 1e300: 39}

    assert {second: number_in(picture(data, LIMITS, second).image) for second in shown} == shown
    assert measure(data, LIMITS) == ((96, 64), pytest.approx(4, abs=0.11))


def test_index_may_be_at_the_end():
    data = video()

    assert data.index(b"moov") > data.index(b"mdat")
    assert colours(poster(data)) == like(quarters())


def test_browser_recording_without_duration_is_timed():
    data = video("webm", seconds=3, options=LIVE)

    assert b"\x44\x89" not in data[:300]
    assert measure(data, LIMITS)[1] == pytest.approx(3)


def test_time_counts_from_the_first_frame_and_frames_may_last_long():
    data = video("webm", frames=COUNTING[:3], times=[50, 51, 100])

    assert [number_in(poster(data, second)) for second in (0, 4.9, 5)] == [0, 1, 2]
    assert measure(data, LIMITS)[1] == pytest.approx(5.1)


@pytest.mark.parametrize("count", [1, 4])
def test_clip_under_a_second_gives_its_last_frame(count):
    assert number_in(poster(video(frames=COUNTING[1 : count + 1]))) == count


@pytest.mark.parametrize("start", [BLACK, Image.new("RGB", (96, 64), GREEN), Image.blend(BLACK, quarters(), 0.1)])
def test_blank_start_is_skipped_unless_asked_for(start):
    data = video(frames=[start] * 25 + COUNTING[25:])

    assert number_in(poster(data)) == 30
    assert colours(poster(data, 1)) == like(start)


def test_search_for_a_picture_ends():
    assert colours(poster(video(frames=[BLACK] * 25 + [quarters()], rate=1))) == like(BLACK)


def test_frame_too_far_from_a_key_frame_is_refused(monkeypatch):
    monkeypatch.setattr(video_track, "_MAX_DECODED_PIXELS", 25 * 640 * 360)
    data = video(frames=[BLACK] * 40)

    assert "earlier second" in refusal(picture, data, 3.5, code=FailureCode.LIMIT_EXCEEDED)
    assert colours(poster(data)) == like(BLACK)


@pytest.mark.parametrize("is_mirrored", [False, True])
@pytest.mark.parametrize("rotation", [0, 90, 180, 270])
def test_phone_video_is_upright(rotation, is_mirrored):
    turned = quarters().rotate(rotation, expand=True)

    image = poster(video("mov", seconds=0.2, rotation=rotation, is_mirrored=is_mirrored))

    assert image.size == turned.size
    assert colours(image) == like(ImageOps.mirror(turned) if is_mirrored else turned)


@pytest.mark.parametrize(
    ("container", "aspect", "rotation", "size"),
    [
        ("mp4", Fraction(4, 3), 0, (128, 64)),
        ("matroska", Fraction(3, 4), 0, (72, 64)),
        ("mov", Fraction(2), 90, (64, 192)),
    ],
)
def test_pixels_become_square(container, aspect, rotation, size):
    image = poster(video(container, seconds=0.2, pixel_aspect=aspect, rotation=rotation))

    assert image.size == size
    assert colours(image) == like(quarters().rotate(rotation, expand=True))


@pytest.mark.parametrize("container", ["mp4", "webm"])
@pytest.mark.parametrize("is_full_range", [False, True])
@pytest.mark.parametrize(("matrix", "number"), [("ITU601", 6), ("ITU709", 1)])
def test_marked_colours_are_kept(container, matrix, number, is_full_range):
    data = video(container, seconds=0.1, matrix=matrix, is_full_range=is_full_range, marks={"colorspace": number})

    assert colours(poster(data)) == like(quarters())


@pytest.mark.parametrize(("size", "matrix"), [((640, 480), "ITU601"), ((480, 640), "ITU601"), ((720, 1280), "ITU709")])
def test_unmarked_colours_follow_the_size(size, matrix):
    assert colours(poster(video(size=size, seconds=0.1, matrix=matrix))) == like(quarters())


# The signals for 26, 203 and 1,000 cd/m² (ITU-R BT.2408, table 1), and for sRGB's (200, 40, 40) with white at 203
# cd/m².
@pytest.mark.parametrize(
    ("curve", "gray", "white", "peak", "red"), [(18, 97, 191, 255, (156, 65, 47)), (16, 97, 148, 192, (122, 81, 67))]
)
def test_hdr_is_tone_mapped(curve, gray, white, peak, red):
    signal = Image.new("RGB", (2, 2))
    signal.putdata([(gray,) * 3, (white,) * 3, (peak,) * 3, red])
    marks = {"colorspace": 9, "color_primaries": 9, "color_trc": curve}
    frames = [signal.resize((96, 64), Image.Resampling.NEAREST)] * 4

    levels = colours(
        poster(video("mov", codec="libx265", pixel_format="yuv420p10le", matrix="BT2020", marks=marks, frames=frames))
    )

    assert levels[:9] == pytest.approx([100] * 3 + [225] * 3 + [255] * 3, abs=5)
    assert levels[9:] == pytest.approx(RED, abs=8)


@pytest.mark.parametrize(("curve", "white"), [(16, 700), (16, 4000), (18, 700)])
def test_bright_hdr_colours_keep_hue_and_saturation(curve, white):
    frame = hdr_signal(curve, white)
    marks = {"colorspace": 9, "color_primaries": 9, "color_trc": curve}

    shown = poster(video(pixel_format="yuv420p10le", matrix="BT2020", marks=marks, frames=[frame]))

    found = colours(shown.convert("HSV"))
    meant = colours(SUNLIT.convert("HSV"))
    assert found[0:9:3] == pytest.approx(meant[0:9:3], abs=2)
    assert found[1::3] == pytest.approx(meant[1::3], abs=8)
    assert min(found[2::3]) >= 235


@pytest.mark.parametrize(
    ("container", "codec"),
    [("mp4", "libx265"), ("matroska", "libx265"), ("mp4", "libx264"), ("webm", "libvpx-vp9"), ("webm", "libvpx")],
)
def test_recording_that_begins_between_key_frames_starts_at_the_next(container, codec):
    options = {"g": "10", "keyint_min": "10"} | ({"sc_threshold": "0"} if codec == "libx264" else {})
    data = video(container, codec=codec, frames=COUNTING, codec_options=options, lost_packets=3)

    assert [number_in(poster(data, second)) for second in (0, 0.3, None, 9)] == [10, 13, 20, 39]


@pytest.mark.parametrize("width", [320, 96])
@pytest.mark.parametrize("b_frames", ["3", "0"])
@pytest.mark.parametrize("container", ["mp4", "matroska"])
def test_recording_with_intra_refresh_starts_at_its_first_whole_frame(container, b_frames, width):
    options = {"g": "10", "bf": b_frames, "x264-params": "intra-refresh=1:scenecut=0"}
    frames = [numbered_frame(number, (width, 64)) for number in range(50)]
    data = video(container, frames=frames, codec_options=options, lost_packets=10)
    with av.open(io.BytesIO(data)) as player:
        played = [number_in(frame.to_image()) for frame in player.decode()]

    assert [number_in(poster(data, second)) for second in (0, 0.3, None, 9)] == [played[0], played[3], played[10], 49]


@pytest.mark.parametrize(
    ("container", "codec", "pixel_format", "curve"),
    [
        ("webm", "libvpx-vp9", "yuva420p", 2),
        ("webm", "libvpx", "yuva420p", 2),
        ("mov", "prores_ks", "yuva444p10le", 2),
        ("mov", "prores_ks", "yuva444p10le", 18),
    ],
)
def test_transparency_is_kept(container, codec, pixel_format, curve):
    hidden, partly, opaque = (quarters().convert("RGBA") for _ in range(3))
    hidden.putalpha(0)
    partly.putalpha(
        Image.frombytes("L", (2, 2), bytes([0, 128, 255, 255])).resize(partly.size, Image.Resampling.NEAREST)
    )
    more = {"matrix": "ITU709", "marks": {"colorspace": 1, "color_trc": curve}}
    if codec.startswith("libvpx"):
        more["codec_options"] = {"auto-alt-ref": "0"}
    if codec == "libvpx":  # VP8 has only BT.601
        more |= {"matrix": "ITU601", "marks": {}}
    data = video(container, codec=codec, pixel_format=pixel_format, frames=[opaque, hidden, partly], rate=1, **more)

    for second in (None, 9):
        image = picture(data, LIMITS, second).image
        assert colours(image)[3::4] == pytest.approx([0, 128, 255, 255], abs=1)
        assert colours(image.convert("RGB")) == like(poster(data, 0) if curve == 18 else quarters())
    assert picture(data, LIMITS, 0).image.mode == "RGB"


def test_size_that_changes_midway_is_fitted():
    data = joined(*(video("webm", size=size, seconds=0.5) for size in ((96, 64), (192, 128), (64, 128))))

    assert colours(poster(data, 0.7)) == like(quarters())
    narrow = poster(data, 1.2)
    assert colours(narrow) == like(BLACK)
    assert colours(narrow.crop((32, 0, 64, 64))) == pytest.approx([*RED, *GREEN, *BLUE, *WHITE], abs=4)


@pytest.mark.parametrize("function", [measure, picture])
def test_too_many_pixels_are_refused(function):
    exact = Limits(pixels=96 * 64)

    function(video(), exact)
    assert "96 × 64" in refusal(function, video(), limits=Limits(pixels=96 * 64 - 1), code=FailureCode.LIMIT_EXCEEDED)
    assert "192 × 64" in refusal(
        function, video(pixel_aspect=Fraction(2)), limits=exact, code=FailureCode.LIMIT_EXCEEDED
    )


@pytest.mark.parametrize("size", [(128, 96), (640, 480)])
def test_frame_that_grows_beyond_the_limit_is_refused(size):
    data = joined(video("webm", seconds=0.5), video("webm", size=size, seconds=0.1))

    with pytest.raises(PictureRefused):
        picture(data, Limits(pixels=96 * 64))


@pytest.mark.parametrize("has_cover", [False, True])
def test_sound_is_refused(has_cover):
    assert "no video track" in refusal(measure, sound(has_cover=has_cover))


def test_unusual_codec_is_refused():
    assert "H.264" in refusal(measure, video("matroska", codec="ffv1", seconds=0.1))


@pytest.mark.parametrize(("container", "options"), [("mp4", {}), ("mp4", INDEX_FIRST), ("webm", {})])
def test_file_that_is_cut_short_is_refused(container, options):
    data = video(container, frames=COUNTING, options=options)

    for length in (12, len(data) // 2, len(data) - 150):
        assert "Send the whole file" in refusal(measure, data[:length])


def test_cut_browser_recording_ends_with_its_last_whole_frame():
    data = video("webm", frames=COUNTING, options=LIVE)

    assert number_in(poster(data[:-5], 9)) == 38


def test_bytes_behind_the_video_are_ignored():
    assert colours(poster(video() + b"a phone's trailer")) == like(quarters())


def test_frame_that_the_decoder_patched_up_is_refused():
    noise = random.Random(1).randbytes(96 * 64)
    data = video(frames=[Image.frombytes("L", (96, 64), noise).convert("RGB")])
    end = data.rindex(b"moov") - 4

    assert "damaged" in refusal(picture, data[: end - 1500] + bytes(1500) + data[end:])


def test_hevc_frame_with_a_damaged_slice_is_refused():
    data = video(codec="libx265", frames=COUNTING[:4], codec_options={"bf": "0"})
    at = data.index(b"mdat") + 4
    at += 4 + int.from_bytes(data[at : at + 4])  # the second frame

    assert "damaged" in refusal(picture, data[: at + 6] + b"\x80\0\0\0" + data[at + 10 :], 0.1)


@pytest.mark.parametrize("head", [b"", b"\0\0\0\x08free", b"\x1a\x45\xdf\xa3"])
def test_playlist_is_no_video(head, tmp_path):
    (tmp_path / "other.mp4").write_bytes(video())

    refusal(picture, head + f"ffconcat version 1.0\nfile '{tmp_path}/other.mp4'\n".encode())
