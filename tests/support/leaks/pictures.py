"""Pictures with a marker, and steps that hide it or leave it.

The marker is a fine chequerboard of magenta and green. Their mean is grey, so it survives only where it is sharp.
"""

from io import BytesIO
from random import Random
from typing import NamedTuple
from uuid import uuid4

from PIL import Image, ImageChops
from PIL.PngImagePlugin import PngInfo

WIDTH, HEIGHT = 240, 160
CELL = 4
MAGENTA = (255, 0, 255)
GREEN = (0, 255, 0)
# How far a pixel's green must be from its red and its blue to count as one of the marker's colours.
CONTRAST = 110

# The marker stays in sight after each of these.
PLAIN_STEPS = ("resize:200", "rotate:90", "mirror|resize:180", "resize:220|format:jpeg")
DETAIL_STEPS = ("blur:8", "pixelate:16", "resize:120|blur:4", "blur:8|resize:200", "rotate:90|pixelate:16")


class Area(NamedTuple):
    x: int
    y: int
    width: int = 64
    height: int = 48

    def __str__(self) -> str:
        return f"{self.width}x{self.height}+{self.x}+{self.y}"


def random_area(rng: Random) -> Area:
    """Returns a place for the marker, within the square in the picture's middle."""
    return Area(x=rng.randrange(48, 129, 8), y=rng.randrange(16, 97, 8))


def area_steps(area: Area) -> tuple[str, ...]:
    """Returns processings that each redact the area, measured where it lies after the steps before."""
    halved = Area(*(number // 2 for number in area))
    mirrored = area._replace(x=WIDTH - area.x - area.width)
    turned = Area(HEIGHT - area.y - area.height, area.x, area.height, area.width)
    cropped = area._replace(x=area.x - 30, y=area.y - 10)
    squared = area._replace(x=area.x - (WIDTH - HEIGHT) // 2)
    return (
        f"redact:{area}:000000",
        f"redact:{area}|resize:200",
        f"redact:{area}:pixelate|rotate:180",
        f"resize:{WIDTH // 2}|redact:{halved}:000000",
        f"mirror|redact:{mirrored}:000000",
        f"rotate:90|redact:{turned}:000000",
        f"crop:180x140+30+10|redact:{cropped}:000000",
        f"resize:{HEIGHT}x{HEIGHT}:fill|redact:{squared}:000000",
        f"redact:{area}:000000|resize:{HEIGHT}x{HEIGHT}:fill:focus",
    )


def marked_file(area: Area) -> bytes:
    """Returns a PNG with the marker in the area. No two calls return the same bytes."""
    picture = Image.new("RGB", (WIDTH, HEIGHT), (128, 128, 128))
    for row in range(area.height // CELL):
        for column in range(area.width // CELL):
            left = area.x + column * CELL
            top = area.y + row * CELL
            picture.paste(MAGENTA if (row + column) % 2 else GREEN, (left, top, left + CELL, top + CELL))
    comment = PngInfo()
    comment.add_text("Comment", uuid4().hex)
    file = BytesIO()
    picture.save(file, "PNG", pnginfo=comment)
    return file.getvalue()


def shows_marker(content: bytes) -> bool:
    """Whether the picture has at least a cell of each of the marker's colours."""
    with Image.open(BytesIO(content)) as picture:
        red, green, blue = picture.convert("RGB").split()
    towards_magenta = ImageChops.subtract(ImageChops.darker(red, blue), green)
    towards_green = ImageChops.subtract(green, ImageChops.lighter(red, blue))
    return all(sum(each.histogram()[CONTRAST:]) >= CELL * CELL for each in (towards_magenta, towards_green))
