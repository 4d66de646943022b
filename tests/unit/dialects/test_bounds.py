"""What a URL without a signature may ask for, and what it gets."""

from dataclasses import replace
from random import Random

import pytest

from common.domain.processings.processing import parse
from common.domain.steps import Resize
from common.errors import InvalidLink
from common.formats import Format
from gateway.dialects import Original, Rights, UrlOptions, imgix
from gateway.dialects.canonical import canonical
from gateway.dialects.unsigned_sizes import bounded
from gateway.dialects.unsigned_steps import check_unsigned
from tests.support.imaging.processings import final_size, random_steps

SMALL = Original(Format.PNG, (300, 200))
LARGE = Original(Format.PNG, (3000, 2000))
WIDTHS = (320, 640, 1280)
NOTHING = "effort:normal"


def wanting(text, **fields):
    return UrlOptions(processing=lambda original: parse(text), rights=Rights(**fields))


def unsigned(query, original, widths=()):
    return canonical(bounded(imgix.parse(query, {}).processing(original), original, widths), original).canonical


def test_refusal_names_all_that_needs_a_signature():
    check_unsigned(
        wanting("crop:9x9+0+0|resize:5x5:fill:auto|pad:9x9|margin:1|frame:1|background:000000|format:png|quality:9")
    )
    check_unsigned(wanting("blur:1", is_preset=True))

    with pytest.raises(InvalidLink, match="signature: blur, max-bytes, effort"):
        check_unsigned(wanting("blur:1|resize:9|flip|blur:2|max-bytes:9|effort:high"))
    with pytest.raises(InvalidLink, match="signature: steps"):
        check_unsigned(wanting("resize:9", signed_only=("steps",), is_preset=True))


def test_steps_that_only_the_real_picture_gets_are_refused_too():
    requested = UrlOptions(processing=lambda original: parse("blur:1" if original is SMALL else "no such step"))

    check_unsigned(requested)
    with pytest.raises(InvalidLink, match="blur"):
        bounded(requested.processing(SMALL), SMALL, ())


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("w=99999", NOTHING),
        ("h=999999999999&dpr=8", NOTHING),
        ("w=250&h=250&fit=crop&crop=left", "resize:200x200:fill:left"),
        ("w=99999&ar=3:1&fit=crop", "resize:300x100:fill"),
        ("w=1000&h=500&fit=scale", "resize:300x150:stretch"),
        ("rect=0,0,90,60&w=200", "crop:90x60+0+0"),
        ("w=400&h=400&fit=fill", "pad:300x300"),
        ("w=400&h=400&fit=fillmax", "pad:400x400"),
        ("w=99999&h=99999&fit=fillmax", "pad:300x300"),
        ("w=200&h=16000&fit=fill", "resize:8|pad:8x600"),
    ],
)
def test_request_gets_its_shape_at_the_largest_size(query, expected):
    assert unsigned(query, SMALL) == expected


def test_margins_shrink_with_the_picture():
    assert bounded(parse("margin:10"), SMALL, ()).steps[-1] == parse("margin:10").steps[0]
    assert canonical(bounded(parse("resize:600|margin:20:0:0:40"), SMALL, ()), SMALL) == parse(
        "pad:320x210:bottom-right"
    )
    assert canonical(bounded(parse("resize:3000|pad:3200x2200"), SMALL, ()), SMALL) == parse("pad:320x220")
    assert canonical(bounded(parse("margin:0:8700:8800:0"), SMALL, ()), SMALL) == parse("pad:300x300:top")
    assert canonical(bounded(parse("margin:0:2850"), SMALL, ()), SMALL) == parse("resize:30|pad:600x20")


@pytest.mark.parametrize(
    ("query", "original", "expected"),
    [
        ("q=50", LARGE, NOTHING),
        ("w=10", LARGE, "resize:320"),
        ("w=320", LARGE, "resize:320"),
        ("w=321&fit=max", LARGE, "resize:640"),
        ("h=101", LARGE, "resize:320"),
        ("w=3000", LARGE, "resize:1280"),
        ("w=99999", LARGE, "resize:1280"),
        ("w=100", SMALL, NOTHING),
        ("w=400&h=100&fit=crop", LARGE, "resize:640x160:fill"),
        ("w=10&h=10&fit=fill", LARGE, "resize:320|pad:320x320"),
        ("w=99999&h=99999&fit=fillmax", LARGE, "resize:1280|pad:1280x1280"),
        ("rect=0,0,2000,2000", LARGE, "crop:2000x2000+0+0|resize:1280"),
    ],
)
def test_width_is_rounded_to_a_listed_one(query, original, expected):
    assert unsigned(query, original, WIDTHS) == expected


def is_within_bounds(processing, size, slack=0):
    """Says whether the steps keep the picture within the size limits.

    `slack`: pixels on each side, for rounding.
    """
    before = size
    for step, after in processing.sizes(size):
        if isinstance(step, Resize) and (after[0] > before[0] or after[1] > before[1]):
            return False
        pixels = (after[0] - slack) * (after[1] - slack)
        if max(after) - slack > 2 * max(size) or pixels > max(2 * size[0] * size[1], 1_000_000):
            return False
        before = after
    return True


@pytest.mark.slow
def test_any_request_is_bounded_and_an_allowed_one_is_unchanged():
    random = Random(3)
    unchanged = 0
    for _ in range(500):
        size = (
            random.choice((1, 40, 900, 3000)) + random.randrange(50),
            random.choice((1, 40, 900, 3000)) + random.randrange(50),
        )
        original = replace(SMALL, size=size)
        asked = parse(random_steps(random, size, random.choice((50, 2000, 16_000))))

        free = bounded(asked, original, ())
        listed = bounded(asked, original, WIDTHS)

        assert is_within_bounds(free, size, slack=2), (size, asked.canonical)
        assert is_within_bounds(listed, size, slack=2), (size, asked.canonical)
        assert final_size(listed, size)[0] <= WIDTHS[-1] + 2, (size, asked.canonical)
        if is_within_bounds(asked, size, slack=-1):
            unchanged += 1
            assert canonical(free, original) == canonical(asked, original), (size, asked.canonical)
    assert unchanged > 100


def test_listed_width_is_exact_and_keeps_the_shape():
    random = Random(4)
    for _ in range(300):
        original = replace(SMALL, size=(random.randint(4000, 6000), random.randint(4000, 6000)))
        width = random.randint(50, 3000)
        box = f"{width}x{random.randint(width // 2, width * 2)}"
        sizing = random.choice((f"resize:{box}", f"resize:{box}:fill", f"resize:{box}|pad:{box}:left"))
        asked = parse(sizing + random.choice(("", "|margin:7:3")))
        across, down = final_size(asked, original.size)

        got = final_size(bounded(asked, original, WIDTHS), original.size)

        assert got[0] == min((listed for listed in WIDTHS if listed >= across), default=1280), asked.canonical
        assert got[0] / got[1] == pytest.approx(across / down, rel=0.02), asked.canonical
