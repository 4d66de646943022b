"""Requests for the same picture get one spelling, and that spelling shows the same picture."""

from random import Random

import pytest
from PIL import Image

from common.domain.processings.processing import parse
from common.errors import InvalidProcessing
from common.formats import Format
from gateway.dialects import Original
from gateway.dialects.canonical import canonical
from tests.support.imaging.processings import final_size, random_steps
from worker.imaging.steps.drawing import carried_out

PHOTO = Original(Format.JPEG, (300, 200))
LOGO = Original(Format.PNG, (300, 200))
FILM = Original(Format.GIF, (300, 200), 5)
NOTHING = "effort:normal"
OTHERS = ("flip", "mirror", "rotate:90", "rotate:180", "rotate:270", "brightness:0", "contrast:0", "corners:0")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("resize:300|resize:900:down|crop:300x200+0+0|pad:300x200:top|margin:0|corners:0|saturation:0", NOTHING),
        ("resize:x100", "resize:150"),
        ("resize:150x900:down", "resize:150"),
        ("resize:150x100:fill:auto", "resize:150"),
        ("resize:100x67:stretch", "resize:100"),
        ("rotate:90|resize:x100", "rotate:90|resize:x100"),
        ("resize:100x100:stretch:down", "resize:100x100:stretch"),
        ("resize:900x900:fill:down", "resize:200x200:fill"),
        ("resize:100x100:fill:top", "resize:100x100:fill"),
        ("resize:100x100:fill:top-left", "resize:100x100:fill:left"),
        ("resize:100x100:fill:0.9x0.1", "resize:100x100:fill:right"),
        ("resize:100x100:fill:0.4x0.1", "resize:100x100:fill:0.4x0.5"),
        ("resize:100x100:fill:auto", "resize:100x100:fill:auto"),
        ("pad:300x300:left", "pad:300x300"),
        ("margin:50:0", "pad:300x300"),
        ("pad:400x300:0.1x0.2", "margin:20:90:80:10"),
        ("crop:100x100+10+20|crop:50x50+1+2", "crop:50x50+11+22"),
        ("grayscale|resize:300|grayscale", "grayscale"),
        ("mirror|flip", "rotate:180"),
        ("rotate:90|rotate:270", NOTHING),
        ("resize:300|trim|resize:300|pad:300x200", "trim:10|resize:300|pad:300x200"),
    ],
)
def test_steps_get_one_canonical_form(text, expected):
    assert canonical(parse(text), PHOTO).canonical == expected


@pytest.mark.parametrize(
    ("original", "text", "expected", "if_format_is_picked"),
    [
        (PHOTO, "format:jpeg|quality:85|frame:1|background:ff0000", NOTHING, "quality:85"),
        (Original(Format.HEIC, (9, 9)), "format:jpeg", NOTHING, NOTHING),
        (PHOTO, "format:avif|quality:75", "format:avif", None),
        (PHOTO, "format:avif|quality:85", None, None),
        (PHOTO, "pad:300x200|background:ff0000", NOTHING, NOTHING),
        (PHOTO, "corners:9|background:ff0000", None, None),
        (PHOTO, "pad:300x300|background:ffffff", "pad:300x300", None),
        (LOGO, "background:ffffff", None, None),
        (LOGO, "quality:50|max-bytes:900", NOTHING, None),
        (FILM, "frame:1", None, None),
        (FILM, "frame:1|format:jpeg", "format:jpeg", None),
    ],
)
def test_output_keeps_only_what_matters(original, text, expected, if_format_is_picked):
    assert canonical(parse(text), original) == parse(expected or text)
    assert canonical(parse(text), original, picks_format=True) == parse(if_format_is_picked or text)


def test_step_that_does_not_fit_is_named():
    with pytest.raises(InvalidProcessing, match="pad:100x100: the picture is larger"):
        canonical(parse("pad:100x100"), PHOTO)


@pytest.mark.slow
def test_the_canonical_form_keeps_the_size_and_is_final():
    random = Random(1)
    for _ in range(1000):
        original = Original(Format.PNG, (random.randint(1, 900), random.randint(1, 900)))
        asked = parse(random_steps(random, original.size, 900, OTHERS))

        spelt = canonical(asked, original)

        assert final_size(spelt, original.size) == final_size(asked, original.size), asked.canonical
        assert canonical(spelt, original) == spelt, asked.canonical


@pytest.mark.slow
def test_the_canonical_form_keeps_the_pixels():
    random = Random(2)
    for _ in range(400):
        size = random.randint(4, 30), random.randint(4, 30)
        picture = Image.frombytes("RGB", size, random.randbytes(3 * size[0] * size[1]))
        asked = parse(random_steps(random, size, 30, OTHERS))

        drawn = [carried_out(each, picture, size) for each in (asked, canonical(asked, Original(Format.PNG, size)))]

        assert drawn[0].convert("RGBA").tobytes() == drawn[1].convert("RGBA").tobytes(), (size, asked.canonical)
