"""Random paths of thumbor, and what two pictures are compared by."""

import io
import random
from pathlib import Path

from PIL import Image

from common.formats import Format
from gateway.dialects import Original, thumbor
from tests.support.imaging.rendering import is_near, render

PICTURES = Path(__file__).parents[2] / "data/dialects"
SIDES = (40, 60, 75, 100, 150, 180, 250, 320, 333, 500)


def ours(folder, path, content, mark=None):
    """The file that the dialect and the worker's code make of a picture.

    `mark`: the path of its watermark's file.
    """
    with Image.open(io.BytesIO(content)) as picture:
        original = Original(Format[picture.format], picture.size, getattr(picture, "n_frames", 1))
    steps = thumbor.parse(path, thumbor.Config()).processing(original).canonical
    return render(folder, content, steps, marks=[mark] if mark else [])[1]


def summary(content):
    """Format, size, and the colours at a quarter and three quarters of the width and the height."""
    with Image.open(io.BytesIO(content)) as picture:
        (width, height), pixels = picture.size, picture.convert("RGB")
        colours = [
            pixels.getpixel((x, y)) for y in (height // 4, height * 3 // 4) for x in (width // 4, width * 3 // 4)
        ]
        return {"format": picture.format.lower(), "size": picture.size, "colours": colours}


def is_same(one, other):
    return (
        one["format"] == other["format"]
        and is_near(one["size"], other["size"], 1)
        and is_near(one["colours"], other["colours"], 12)
    )


def random_options(chance: random.Random, *, trims=False):
    """What may come before an address, without the last slash."""

    def maybe(share, *choices):
        return chance.choice(choices) if chance.random() < share else ""

    def side():
        return maybe(0.15, "-") + (maybe(0.25, "0", "0", "orig") or str(chance.choice(SIDES)))

    def area():
        left, top = chance.randrange(150), chance.randrange(150)
        return f"{left}x{top}:{left + chance.randrange(50, 400)}x{top + chance.randrange(50, 400)}"

    filters = [
        *(
            "upscale()",
            "no_upscale()",
            "stretch()",
            "grayscale()",
            "strip_icc()",
            "strip_exif()",
            "nothing(1)",
            "quality()",
        ),
        f"format({chance.choice(['png', 'jpg', 'JPEG', 'webp', 'bmp'])})",
        f"quality({chance.randrange(80, 100)})",
        f"rotate({chance.choice([90, 180, 270, -90, 450, 45])})",
        f"fill({chance.choice(['0000ff', 'white', 'Teal', 'f80'])}{maybe(0.3, ',true', ',0')})",
        f"focal({area()})",
        f"focal({area()})",
        f"proportion({chance.choice([0.5, 0.75, 1, 2])})",
        f"brightness({chance.randrange(-40, 40)})",
        f"contrast({chance.randrange(-50, 30)})",
        f"saturation({chance.choice([0.7, 1, 1.2])})",
        f"blur({chance.randrange(1, 4)}{maybe(0.5, ',1.5')})",
        "max_bytes(500000)",
    ]
    chosen = chance.sample(filters, chance.choice([0, 1, 2, 3, 4]))
    parts = [
        chance.choice(["trim", "trim:top-left", "trim:top-left:20"]) if trims else maybe(0.3, area()),
        maybe(0.5, "fit-in", "fit-in", "adaptive-fit-in", "full-fit-in", "adaptive-full-fit-in"),
        f"{side()}x{side()}",
        maybe(0.3, "left", "center", "right"),
        maybe(0.3, "top", "middle", "bottom"),
        f"filters:{':'.join(chosen)}" if chosen else "",
    ]
    return "/".join(filter(None, parts))
