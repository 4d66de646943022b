"""What the dialects make of `recolor`, `quality:lossless` and `gamut:p3`.

Cloudinary's are in test_cloudinary_urls.py.
"""

from urllib.parse import urlencode

import pytest

from common.domain.processings.processing import parse
from common.errors import InvalidParameter
from common.formats import Format
from gateway.dialects import Original, imgix
from gateway.dialects.canonical import canonical
from gateway.dialects.imgix.from_processing import proposed_parameters
from gateway.dialects.unsigned_steps import signed_only
from tests.support.by_path.source_urls import parsed, signed

PNG, JPEG, AVIF = (Original(kind, (300, 200)) for kind in (Format.PNG, Format.JPEG, Format.AVIF))
NOTHING = "effort:normal"
ALL = "sepia=10&mono=f00&duotone=navy,fa8072&inv=true&hue=20&gam=50"


def steps(url, original=PNG, **fields):
    return parsed(url, **fields).processing(original).canonical


def by_imgproxy(options):
    return f"/imgproxy/_/{options}/plain/http://localhost/p/a.png"


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("/s/p/a.png?sepia=80", "recolor:sepia:80"),
        ("/s/p/a.png?sepia=100", "recolor:sepia"),
        ("/s/p/a.png?invert=1", "recolor:invert"),
        ("/s/p/a.png?hue=-90", "recolor:hue:270"),
        ("/s/p/a.png?gam=-50", "recolor:gamma:0.5"),
        ("/s/p/a.png?duotone=000080,FA8072&duotone-alpha=40", "recolor:duotone:000080:fa8072:40"),
        ("/s/p/a.png?monochrome=33804000", "recolor:duotone:000000:ff8000:20"),
        ("/s/p/a.png?monochrome=808080", "grayscale"),
        ("/s/p/a.png?monochrome=black", "grayscale"),
        (
            f"/s/p/a.png?{ALL}",
            "recolor:gamma:2|recolor:hue:20|recolor:invert|recolor:duotone:000080:fa8072|recolor:duotone:000000:ff0000|recolor:sepia:10",
        ),
        (by_imgproxy("dt:0.4:000080:FA8072"), "recolor:duotone:000080:fa8072:40"),
        (by_imgproxy("duotone:1::fec"), "recolor:duotone:000000:ffeecc"),
        (by_imgproxy("mc:0.2:804000"), "recolor:duotone:000000:ff8000:20"),
        (by_imgproxy("monochrome:1"), "grayscale"),
    ],
)
def test_recolor_needs_no_signature(url, expected):
    assert (steps(url), parsed(url).options.ignored) == (expected, ())


@pytest.mark.parametrize(
    "url",
    [
        "/s/p/a.png?sepia=0&hue=360&gam=0&invert=false&monochrome=0f00&duotone=red,blue&duotone-alpha=0",
        by_imgproxy("mc:1/mc:0/dt:0:f00:00f/scp:1"),
    ],
)
def test_neutral_value_gets_the_plain_picture(url):
    assert (steps(url), parsed(url).options.ignored) == (NOTHING, ())


def test_signature_or_defaults_need_no_permission():
    query = "sepia=5&lossless=1&cs=origin&fm=webp"
    expected = "recolor:sepia:5|gamut:p3|format:webp|quality:lossless"

    assert steps(signed("/a.png", query)) == steps("/s/p/a.png", defaults=query) == expected
    assert steps("/s/p/a.png?cs=srgb", defaults="cs=origin") == NOTHING


def test_unsigned_recolors_are_bounded():
    assert signed_only(parse("|".join(["recolor:invert"] * 7)), {"recolor"}) == ["recolor more than 6 times"]


def test_too_many_steps_are_refused():
    others = "rect=1,1,99,99&w=50&flip=h&rot=90&bri=1&con=1&sat=1&sharp=1&blur=1&px=2&pad=1&mask=corners&q=5&bg=red"
    with pytest.raises(InvalidParameter, match="fewer parameters"):
        steps(signed("/a.png", f"{others}&{ALL}"))


@pytest.mark.parametrize(
    ("query", "original", "expected"),
    [
        ("fm=webp&q=50", JPEG, "format:webp|quality:lossless"),
        ("fm=jxl", PNG, "format:jxl|quality:lossless"),
        ("auto=format,compress", JPEG, "quality:lossless"),
        ("", PNG, NOTHING),
        ("q=50", JPEG, "quality:50"),
        ("q=50", AVIF, "quality:50"),
        ("fm=avif&auto=compress", PNG, "format:avif|quality:45"),
    ],
)
def test_lossless_counts_where_the_format_allows_it(query, original, expected):
    assert steps(f"/s/p/a.png?lossless=1&{query}", original) == expected


@pytest.mark.parametrize(
    ("query", "quality"),
    [("auto=compress", "lossless"), ("q=50", "50"), ("steps=quality:40", "40"), ("q=50&lossless=1", "lossless")],
)
def test_preset_keeps_its_gamut_and_lossless_unless_overridden(query, quality):
    options = imgix.parse(f"preset=exact&{query}", {"exact": parse("gamut:p3|format:webp|quality:lossless")})

    assert options.processing(PNG) == parse(f"gamut:p3|format:webp|quality:{quality}")


@pytest.mark.parametrize(
    "url", ["/s/p/a.png?cs=origin", by_imgproxy("scp:0"), by_imgproxy("strip_color_profile:false")]
)
def test_gamut_needs_no_signature(url):
    assert (steps(url), parsed(url).options.ignored) == ("gamut:p3", ())


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("recolor:sepia:0|recolor:hue:-360|recolor:gamma:1|quality:lossless", NOTHING),
        ("gamut:p3|format:gif", "format:gif"),
        ("format:webp|quality:lossless|max-bytes:9", "format:webp|quality:lossless"),
    ],
)
def test_canonical_form_drops_what_changes_nothing(text, expected):
    assert canonical(parse(text), PNG).canonical == expected


@pytest.mark.parametrize(
    "text",
    [
        "recolor:gamma:2.2|recolor:hue:100|recolor:invert|recolor:sepia",
        "recolor:duotone:400060:ffd0a0:80|gamut:p3|format:webp|quality:lossless",
    ],
)
def test_proposed_parameters_give_the_same_processing(text):
    query = urlencode(proposed_parameters(parse(text), picks_format=False, has_focus=False))

    assert steps(signed("/a.png", query)) == text
