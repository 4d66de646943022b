"""A URL of imgproxy, thumbor or Cloudinary gets what it asks for, or a refusal."""

import pytest

from common.errors import InvalidParameter, SignatureNeeded
from common.formats import Format
from gateway.dialects import Original
from gateway.dialects.ignored_names import ignored_names
from tests.support.by_path.dialect_requests import SMALL, request, steps


def size(dialect, options, original=SMALL, **fields):
    return request(dialect, options, **fields).processing(original).size_after(original.size)


@pytest.mark.parametrize(
    ("dialect", "options", "expected"),
    [
        ("imgproxy", "sa:0", "saturation:-100"),
        ("imgproxy", "br:51/co:1.5", "brightness:20|contrast:50"),
        ("imgproxy", "dt:1:000080:ffffff", "recolor:duotone:000080:ffffff"),
        ("cloudinary", "e_negate", "recolor:invert"),
        ("cloudinary", "e_sepia", "recolor:sepia:80"),
    ],
)
def test_colours_need_no_signature(dialect, options, expected):
    assert steps(dialect, options) == expected


@pytest.mark.parametrize(("dialect", "options"), [("imgproxy", "ar:0"), ("cloudinary", "a_ignore")])
def test_stored_orientation_needs_no_signature(dialect, options):
    assert request(dialect, options).options.as_stored


def test_costly_option_is_refused_without_a_signature():
    with pytest.raises(SignatureNeeded, match="max-bytes"):
        request("imgproxy", "aq:size:1000")


@pytest.mark.parametrize(
    ("dialect", "options", "named"),
    [
        ("imgproxy", "bga:x", "background_alpha"),
        ("imgproxy", "aq:size:x", "autoquality"),
        ("imgproxy", "aq:guess", "autoquality"),
        ("imgproxy", "fiu:a:b", "fallback_image_url"),
        ("imgproxy", "mc:much", "monochrome"),
        ("imgproxy", "dt:9", "duotone"),
        ("cloudinary", "e_sepia:abc", "e_sepia"),
        ("cloudinary", "e_hue:900", "e_hue"),
        ("thumbor", "filters:brightness(abc)", "brightness"),
        # These mean to hide.
        ("thumbor", "filters:blur(2.5)", "blur"),
        ("thumbor", "filters:blur()", "blur"),
        ("thumbor", "filters:quality(80),blur(9)", "quality"),
        ("thumbor", "filters:blur_faces()", r"blur\(10\)"),
        ("thumbor", "filters:redact()", r"blur\(10\)"),
        ("cloudinary", "e_blur_faces,e_grayscale", "e_blur_faces/e_grayscale"),
        # These would show another picture.
        ("thumbor", "filters:colorize(10,50,90,ff0000)", "colorize"),
        ("thumbor", "filters:rgb(60,0,-60)", "rgb"),
        ("thumbor", "filters:convolution(1;1;1;1;1;1;1;1;1,3,true)", "convolution"),
        ("thumbor", "filters:curve([(0,255),(255,0)],[],[],[])", "curve"),
        ("cloudinary", "e_blackwhite", "e_blackwhite"),
        ("cloudinary", "e_tint:80:blue", "e_tint"),
        ("cloudinary", "e_art:zorro", "e_art"),
        ("cloudinary", "e_replace_color:red", "e_replace_color"),
        ("cloudinary", "c_pad,w_90,h_90,b_gen_fill", "b_gen_fill"),
    ],
)
def test_what_cannot_be_done_is_refused(dialect, options, named):
    with pytest.raises(InvalidParameter, match=named):
        request(dialect, options, unsigned=["all"])


@pytest.mark.parametrize(
    ("dialect", "options", "expected"),
    [
        ("thumbor", "filters:colorize(50,50,50,ff0000)", "overlay:ff000080:keep-alpha"),
        ("thumbor", "filters:pixelate(8)", "pixelate:8"),
        ("cloudinary", "e_brightness_hsb:-40", "brightness:-40"),
    ],
)
def test_effect_is_applied(dialect, options, expected):
    assert steps(dialect, options, unsigned=["all"]) == expected


@pytest.mark.parametrize(
    ("dialect", "options", "name"),
    [
        ("imgproxy", "aq:dssim:0.02", "autoquality"),
        ("thumbor", "filters:rgb(5,0,-5)", "rgb"),
        ("thumbor", "filters:focal(25,25)", "focal"),
        ("cloudinary", "e_vibrance:20", "e_vibrance"),
    ],
)
def test_fine_tuning_is_ignored_and_named(dialect, options, name):
    assert (steps(dialect, options), ignored_names(request(dialect, options).options)) == ("", [name])


@pytest.mark.parametrize(
    ("dialect", "options"),
    [
        ("cloudinary", "c_fill,w_{},h_{}"),
        ("cloudinary", "c_scale,w_{}"),
        ("cloudinary", "c_pad,w_{},h_{}"),
        ("cloudinary", "c_thumb,g_face,w_{},h_{}"),
        ("imgix", "fit=crop&w={}&h={}"),
        ("imgix", "fit=scale&w={}&h={}"),
        ("imgix", "fit=fill&w={}&h={}"),
        ("imgproxy", "rs:fill:{}:{}:1"),
        ("imgproxy", "t:5/rs:force:{}:{}:1"),
        ("thumbor", "{}x{}"),
        ("thumbor", "trim/{}x{}"),
        ("thumbor", "fit-in/{}x{}/filters:upscale()"),
    ],
)
def test_explicit_size_enlarges_up_to_a_megapixel(dialect, options):
    width, height = size(dialect, options.format(8000, 6000), unsigned=["trim"])

    assert size(dialect, options.format(400, 300), unsigned=["trim"]) == (400, 300)
    assert 990_000 < width * height <= 1_000_000
    assert width / height == pytest.approx(4 / 3, rel=0.01)
    assert size(dialect, options.format(400, 300), unsigned=["trim"], widths=[320, 640]) == (640, 480)


@pytest.mark.parametrize(
    ("dialect", "options"),
    [
        ("cloudinary", "w_400"),
        ("cloudinary", "c_lfill,w_400,h_300"),
        ("imgix", "w=400&h=300"),
        ("imgix", "fit=min&w=400&h=300"),
        ("imgproxy", "rs:fill:400:300"),
        ("thumbor", "0x300"),
        ("thumbor", "400x300/filters:no_upscale()"),
    ],
)
def test_other_sizes_do_not_enlarge(dialect, options):
    assert size(dialect, options, widths=[320, 640]) == size(dialect, options) == SMALL.size


def test_large_original_is_not_enlarged_and_keeps_its_pixels():
    assert size("thumbor", "6000x4000", Original(Format.JPEG, (3000, 2000))) == (3000, 2000)


def test_long_animation_is_enlarged_less():
    assert size("thumbor", "1000x1000", Original(Format.GIF, (10, 10), frames=500)) == (200, 200)


def test_default_enlargement_keeps_an_area_that_follows_an_automatic_crop():
    defaults = "w=400&h=400&fit=crop&crop=entropy&steps=redact:100x100%2B40%2B40"

    assert steps("imgix", "", defaults=defaults) == "resize:400x400:fill:auto|redact:100x100+40+40"
    assert steps("imgix", "", defaults=f"{defaults}&px=8") == "pixelate:8|resize:400x400:fill:auto|redact:100x100+40+40"
