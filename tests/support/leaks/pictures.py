"""Photos with a marker, and steps that hide it or leave it.

The marker is a fine chequerboard of two primary colours, so it survives only where it is sharp. The pair of colours is
the photo's signature, which outlasts any crop, and any way of saving the file. The third primary is missing from the
marker, so a picture's mean colour also tells the photo, until the area is filled.
"""

from enum import Enum
from io import BytesIO
from random import Random
from typing import NamedTuple
from uuid import uuid4

from PIL import Image, ImageChops
from PIL.PngImagePlugin import PngInfo

WIDTH, HEIGHT = 240, 160
CELL = 4
# How far one channel of a pixel must be above the other two to count as a primary colour.
CONTRAST = 110
# How far the missing primary must be below the others in a mean colour. The marker lowers it by 10.
TINT = 5

# The marker stays in sight after each of these.
PLAIN_STEPS = ("resize:200", "rotate:90", "mirror|resize:180", "resize:220|format:jpeg")
DETAIL_STEPS = ("blur:8", "pixelate:16", "resize:120|blur:4", "blur:8|resize:200", "rotate:90|pixelate:16")


class Photo(Enum):
    """A photo, whatever file it is in. The value has the channels of its marker's colours."""

    FIRST = (0, 1)
    SECOND = (0, 2)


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


def smudging_steps(area: Area) -> tuple[str, ...]:
    """Returns processings that redact the area, but keep its mean colour."""
    return f"redact:{area}|resize:200", f"redact:{area}:pixelate|rotate:180"


def filling_steps(area: Area) -> tuple[str, ...]:
    """Returns processings that each fill the area, measured where it lies after the steps before."""
    halved = Area(*(number // 2 for number in area))
    mirrored = area._replace(x=WIDTH - area.x - area.width)
    turned = Area(HEIGHT - area.y - area.height, area.x, area.height, area.width)
    cropped = area._replace(x=area.x - 30, y=area.y - 10)
    squared = area._replace(x=area.x - (WIDTH - HEIGHT) // 2)
    return (
        f"redact:{area}:000000",
        f"resize:{WIDTH // 2}|redact:{halved}:000000",
        f"mirror|redact:{mirrored}:000000",
        f"rotate:90|redact:{turned}:000000",
        f"crop:180x140+30+10|redact:{cropped}:000000",
        f"resize:{HEIGHT}x{HEIGHT}:fill|redact:{squared}:000000",
        f"redact:{area}:000000|resize:{HEIGHT}x{HEIGHT}:fill:focus",
    )


def draw(photo: Photo, area: Area) -> Image.Image:
    picture = Image.new("RGB", (WIDTH, HEIGHT), (128, 128, 128))
    colours = [tuple(255 * (channel == own) for channel in range(3)) for own in photo.value]
    for row in range(area.height // CELL):
        for column in range(area.width // CELL):
            left = area.x + column * CELL
            top = area.y + row * CELL
            picture.paste(colours[(row + column) % 2], (left, top, left + CELL, top + CELL))
    return picture


def blacked_out(picture: Image.Image, area: Area) -> Image.Image:
    covered = picture.copy()
    covered.paste((0, 0, 0), (area.x, area.y, area.x + area.width, area.y + area.height))
    return covered


def saved(picture: Image.Image, extension: str) -> bytes:
    """Returns a PNG or a PDF with a new caption, so no two calls return the same bytes."""
    file = BytesIO()
    if extension == "pdf":
        picture.save(file, "PDF", title=uuid4().hex, quality=95)
    else:
        caption = PngInfo()
        caption.add_text("Description", uuid4().hex)
        picture.save(file, "PNG", pnginfo=caption)
    return file.getvalue()


def photo_in_file(content: bytes) -> Photo | None:
    """Returns the photo whose marker a picture or one of our PDFs shows, with at least a cell of each colour."""
    if content.startswith(b"%PDF"):
        content = content[content.index(b"\xff\xd8") :]  # the page is one JPEG
    with Image.open(BytesIO(content)) as picture:
        red, green, blue = picture.convert("RGB").split()
    leads = [_lead(red, green, blue), _lead(green, red, blue), _lead(blue, red, green)]
    primaries = {channel for channel, lead in enumerate(leads) if sum(lead.histogram()[CONTRAST:]) >= CELL * CELL}
    return next((photo for photo in Photo if primaries.issuperset(photo.value)), None)


def _lead(channel: Image.Image, *others: Image.Image) -> Image.Image:
    return ImageChops.subtract(channel, ImageChops.lighter(*others))


def photo_in_colour(colour: str) -> Photo | None:
    """Returns the photo whose marker has tinted a placeholder's mean colour, which is written as #rrggbb."""
    levels = bytes.fromhex(colour.removeprefix("#"))
    present = tuple(channel for channel, level in enumerate(levels) if level >= min(levels) + TINT)
    return next((photo for photo in Photo if photo.value == present), None)
