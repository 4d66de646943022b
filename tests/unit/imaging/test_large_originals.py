"""Originals beyond the limits of pixels are taken wherever the work that is asked for fits."""

import io
from dataclasses import replace
from uuid import uuid4

import pytest
from PIL import Image, ImageChops, ImageOps, ImageStat

from common.config.pictures import PictureSettings
from common.domain.processings.cost import check_cost
from common.domain.processings.largest_still import largest_still
from common.domain.processings.processing import parse
from common.domain.processings.size_limits import check_size
from common.errors import InvalidProcessing, TooLarge
from common.formats import Format
from common.formats.check_upload import inspect
from tests.support.files.hostile_files import gif_bomb
from tests.support.files.pictures import exif_block, photo
from tests.support.imaging import rendering
from worker.imaging.decoding import jpeg_drawing

DEFAULTS = PictureSettings().limits
SIZE = (803, 601)
SMALL = replace(DEFAULTS, pixels=150_000)
PHONES = [(12_000, 9000), (16_320, 12_240)]


def saved(picture, **options):
    file = io.BytesIO()
    picture.save(file, "JPEG", quality=95, **options)
    return file.getvalue()


def claiming(size, **options):
    content = saved(photo(16, 16), **options)
    at = content.index(b"\xff\xc2" if options else b"\xff\xc0") + 5
    return content[:at] + size[1].to_bytes(2) + size[0].to_bytes(2) + content[at + 4 :]


def check(steps, kind, size, frames=1):
    check_size(parse(steps), kind, size, frames, DEFAULTS)
    check_cost(parse(steps), kind, size, frames, 30)


@pytest.mark.parametrize("size", PHONES)
def test_a_phones_jpeg_is_taken_unless_it_is_progressive_or_the_operator_has_set_a_limit(size):
    assert inspect(claiming(size), DEFAULTS).size == size
    with pytest.raises(TooLarge, match="Save it as a baseline JPEG"):
        inspect(claiming(size, progressive=True), DEFAULTS)
    with pytest.raises(TooLarge, match="65000000 in all"):
        inspect(claiming(size), PictureSettings(max_pixels=65_000_000).limits)


def test_a_baseline_jpeg_with_a_scan_for_each_colour_counts_as_progressive():
    content = claiming(PHONES[0]).replace(b"\xff\xda\0\x0c\3", b"\xff\xda\0\x08\1")
    with pytest.raises(TooLarge, match="several scans"):
        inspect(content, DEFAULTS)


@pytest.mark.parametrize("size", PHONES)
@pytest.mark.parametrize(
    "steps",
    ["resize:800|grayscale", "grayscale|resize:6000", "resize:400x400:fill:auto|trim", "redact:faces|resize:1200"],
)
def test_steps_that_reduce_it_are_allowed(size, steps):
    check(steps, Format.JPEG, size)


@pytest.mark.parametrize(
    ("steps", "result"),
    [
        ("format:jpeg", (6000, 4500)),
        ("grayscale", (6000, 4500)),
        ("rotate:90", (4500, 6000)),
        ("resize:8000:down", (6000, 4500)),
        ("crop:12000x4500+0+4500", (6000, 2250)),
        ("crop:12000x4500+0+4500|resize:400", (400, 150)),
        ("crop:9x9+0+0", (9, 9)),
        ("blur:2|resize:800", (800, 600)),
        ("resize:800|resize:7000", (7000, 5250)),
        ("resize:99|blur:9|resize:12000x9000:stretch|resize:400", (400, 300)),
    ],
)
def test_the_result_has_its_named_size_or_else_the_largest_that_can_be_decoded(steps, result):
    assert check_size(parse(steps), Format.JPEG, PHONES[0], 1, DEFAULTS) == result


def test_the_largest_jpeg_is_shown_within_the_time_limit():
    check("format:jpeg", Format.JPEG, (18_571, 14_000))
    check("rotate:90", Format.JPEG, (18_571, 14_000))


@pytest.mark.parametrize(
    ("steps", "largest"),
    [("resize:6001", "6000 × 4500"), ("resize:9000x9:fill", "6000 × 4500"), ("rotate:90|resize:4501", "4500 × 6000")],
)
def test_a_named_size_that_cannot_be_decoded_is_refused_with_the_largest(steps, largest):
    with pytest.raises(InvalidProcessing, match=f"at most {largest} pixels"):
        check(steps, Format.JPEG, PHONES[0])


@pytest.mark.parametrize(
    "steps",
    [
        "crop:803x300+0+301|resize:100",
        "crop:200x100+301+251",
        "rotate:90|crop:300x400+150+200|mirror|resize:90",
        "blur:20|resize:200",
        "pixelate:90|resize:200",
        "sharpen:3|contrast:30|resize:200",
        "margin:40:80:120:0|corners:200|resize:200",
        "pad:1000x1000:top-left|resize:100x50:fill",
        "crop:500x400+100+100|text:~SGk:size=120:background=000000|resize:200",
        "margin:100|trim|resize:300:down",
        "resize:80|resize:803x601:stretch|crop:400x300+300+200|resize:100",
    ],
)
def test_steps_before_the_resize_give_the_same_picture_as_from_all_pixels(tmp_path, steps):
    content = saved(rendering.quarters(*SIZE))
    result = rendering.image(tmp_path, content, f"{steps}|background:000000|format:png", replace(SMALL, pixels=300_000))
    usual = rendering.image(tmp_path, content, f"{steps}|background:000000|format:png")

    assert result.size == usual.size
    assert max(ImageStat.Stat(ImageChops.difference(result, usual)).mean) < 5


def test_a_watermark_in_pixels_keeps_its_place_on_the_reduced_picture(tmp_path):
    mark = tmp_path / "mark"
    Image.new("RGB", (50, 50), "white").save(mark, "PNG")
    steps = f"watermark:{uuid4()}:at:start+200:start+100:120:120|format:png"

    _, content = rendering.render(tmp_path, saved(Image.new("RGB", (800, 600))), steps, SMALL, [mark])

    assert Image.open(io.BytesIO(content)).convert("L").getbbox() == (100, 50, 160, 110)


@pytest.mark.parametrize(
    "steps",
    [
        "redact:128x152+205+99:000000",
        "redact:128x152+205+99:000000|crop:201x203+171+75",
        "crop:601x503+101+51|crop:401x333+33+13|redact:128x152+71+35:000000|resize:40",
        "crop:161x181+191+85|resize:322x362:stretch|resize:161x181:stretch|redact:128x152+14+14:000000",
        "rotate:90|redact:152x128+350+205:000000|resize:70",
        "margin:33|mirror|redact:128x152+503+132:000000|resize:100",
    ],
)
def test_a_hidden_area_stays_on_what_it_covers_among_other_steps(tmp_path, steps):
    picture = Image.new("RGB", SIZE, "black")
    picture.paste("white", (205, 99, 333, 251))
    result = rendering.image(tmp_path, saved(picture), f"{steps}|background:000000|format:png", SMALL)

    assert result.convert("L").getextrema()[1] < 8


@pytest.mark.parametrize(
    ("steps", "kind", "size", "result"),
    [
        ("resize:8000", Format.JPEG, PHONES[0], (6000, 4500)),
        ("format:avif", Format.JPEG, PHONES[0], (5773, 4330)),
        ("effort:normal", Format.PNG, (131_070, 100), (65_535, 50)),
        ("effort:normal", Format.PNG, (8000, 6000), (8000, 6000)),
    ],
)
def test_the_largest_still_picture_keeps_within_the_limits(steps, kind, size, result):
    assert check_size(largest_still(parse(steps), kind, size, DEFAULTS), kind, size, 1, DEFAULTS) == result


def test_a_plugin_that_may_take_lengths_gets_no_reduced_picture():
    with pytest.raises(InvalidProcessing, match="after a resize to at most 6000 × 4500"):
        check_size(parse("censor:10:10|resize:400", keeps_unknown=True), Format.JPEG, PHONES[0], 1, DEFAULTS)


def test_a_progressive_jpeg_is_told_its_own_limit():
    with pytest.raises(TooLarge, match=r"65000000 in all are allowed for a JPEG that is progressive.*\. Make it smal"):
        inspect(claiming((18_000, 14_500), progressive=True), DEFAULTS)


def test_a_side_that_libjpeg_cannot_read_or_write_is_too_large():
    assert inspect(claiming((65_500, 16)), DEFAULTS).size == (65_500, 16)
    with pytest.raises(TooLarge, match="side may have 65500"):
        inspect(claiming((65_501, 16)), DEFAULTS)
    with pytest.raises(InvalidProcessing, match="side may have 65500"):
        check("format:jpeg", Format.PNG, (65_501, 16))


@pytest.mark.parametrize("end", [None, -2], ids=["whole", "without its end marker"])
@pytest.mark.parametrize(
    "steps",
    [
        "resize:401",
        "grayscale|resize:300",
        "resize:300x300:fill:auto",
        "redact:9x9+0+0|resize:300|trim",
        "crop:700x500+9+9|resize:300",
    ],
)
def test_no_more_pixels_are_decoded_than_the_limit_allows(tmp_path, monkeypatch, steps, end):
    decoded = []
    real = jpeg_drawing.pillows_decoder

    def counting(name, image, *arguments):
        decoded.append(image.width * image.height)
        return real(name, image, *arguments)

    monkeypatch.setattr(jpeg_drawing, "pillows_decoder", counting)
    content = saved(photo(*SIZE))[:end]
    result = rendering.image(tmp_path, content, f"{steps}|format:png", SMALL)

    assert 0 < max(decoded) <= SMALL.pixels
    usual = rendering.image(tmp_path, content, f"{steps}|format:png")
    assert result.size == usual.size
    assert max(ImageStat.Stat(ImageChops.difference(result, usual)).mean) < 12


@pytest.mark.parametrize("orientation", range(1, 9))
@pytest.mark.parametrize("width", [70, 150, 300])
def test_nothing_of_a_hidden_area_shows_in_a_reduced_picture(tmp_path, orientation, width):
    stored = Image.new("RGB", SIZE, "black")
    stored.paste("white", (205, 99, 333, 251))
    content = saved(stored, exif=b"Exif\0\0" + exif_block(orientation))
    upright = ImageOps.exif_transpose(Image.open(io.BytesIO(content)))
    left, top, right, bottom = upright.convert("L").point(lambda level: level > 127).getbbox()
    steps = f"redact:{right - left}x{bottom - top}+{left}+{top}:000000|resize:{width}|format:png"

    assert rendering.image(tmp_path, content, steps, SMALL).convert("L").getextrema()[1] < 8


def test_a_long_animation_is_taken_unless_the_operator_has_set_a_limit():
    assert inspect(gif_bomb((1920, 1080), 1000), DEFAULTS).frames == 1000
    with pytest.raises(TooLarge, match="150 frames of 1920 × 1080"):
        inspect(gif_bomb((1920, 1080), 150), PictureSettings(max_total_pixels=200_000_000).limits)


@pytest.mark.parametrize(
    ("steps", "size", "frames"),
    [
        ("resize:480", (1920, 1080), 150),
        ("crop:1900x1000+0+0|resize:480", (1920, 1080), 150),
        ("frame:1", (1920, 1080), 1000),
        ("format:jpeg", (1920, 1080), 1000),
        ("resize:320", (480, 270), 1000),
    ],
)
def test_an_animation_whose_result_fits_is_allowed(steps, size, frames):
    check(steps, Format.GIF, size, frames)


@pytest.mark.parametrize("steps", ["format:webp", "flip"])
def test_a_result_with_too_many_pixels_is_refused_with_its_real_frames(steps):
    with pytest.raises(InvalidProcessing, match=r"150 frames of 1920 × 1080.*frame:1"):
        check(steps, Format.GIF, (1920, 1080), 150)
