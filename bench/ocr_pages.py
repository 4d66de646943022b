"""Generates pages of known words, and the files that a scanner, a fax and a phone would make of them."""

import math
import random
from pathlib import Path
from typing import NamedTuple

import numpy as np
from PIL import Image, ImageDraw, ImageFilter, ImageFont

# Debian's packages fonts-liberation and fonts-dejavu-core have them.
FONTS = "LiberationSerif-Regular.ttf", "LiberationSans-Regular.ttf", "LiberationMono-Regular.ttf", "DejaVuSans.ttf"
POINTS = 10, 11, 12
# The upper half of an A4 page.
INCHES = 8.27, 5.85
MARGIN_INCHES = 0.7
PRINT_DPI = 600
WORDS = """
    account address agreed amount answer applies attached balance because before between broken building business
    ceiling claim company contract copy cover customer damage date delivery deposit driver during estimate evening
    excess following front further garage glass holder hours house include injury inspection insurance invoice kitchen
    labour letter liability loss material month morning notice number office order owner paid parts payment period
    please police policy premium property quarter question receipt received repair replaced report request road roof
    service signed statement storm street supply theft total under value vehicle water weekly window within witness
    the and for with from was were our your has will not of to in on by
    """.split()  # noqa: SIM905 - a list would take a line for each word


class Page(NamedTuple):
    image: Image.Image
    words: list[str]


def printed_page(chance: random.Random, font_name: str, points: int) -> Page:
    """Returns a page of random words and amounts, which lies a little askew."""
    width, height = (round(side * PRINT_DPI) for side in INCHES)
    margin = round(MARGIN_INCHES * PRINT_DPI)
    font = ImageFont.truetype(font_name, points * PRINT_DPI / 72)
    image = Image.new("L", (width, height), "white")
    draw = ImageDraw.Draw(image)
    words = []
    for top in range(margin, height - margin, round(1.5 * font.size)):
        line = [_word(chance).capitalize()]
        while font.getlength(" ".join(line)) < width - 3 * margin:
            line.append(_word(chance))
        draw.text((margin, top), " ".join(line), "black", font)
        words += line
    return Page(image.rotate(chance.uniform(-0.5, 0.5), Image.Resampling.BILINEAR, fillcolor="white"), words)


def _word(chance: random.Random) -> str:
    return f"{chance.uniform(1, 999):.2f}" if chance.random() < 0.1 else chance.choice(WORDS)


def save_scan(page: Image.Image, path: Path, _chance: random.Random) -> None:
    _sampled(page, (300, 300)).save(path, "PNG", dpi=(300, 300))


def save_fax(page: Image.Image, path: Path, _chance: random.Random) -> None:
    dots = _sampled(page, (204, 98)).convert("1", dither=Image.Dither.NONE)
    dots.save(path, "TIFF", compression="group3", dpi=(204, 98))


def save_photo(page: Image.Image, path: Path, chance: random.Random) -> None:
    """Saves the page with gray ink on tinted paper, in a shadow, a little blurred and noisy."""
    sharp = _sampled(page, (200, 200))
    reflected = 0.15 + 0.85 * np.asarray(sharp.filter(ImageFilter.GaussianBlur(0.7))) / 255
    paper = np.array([chance.uniform(215, 240), chance.uniform(205, 225), chance.uniform(185, 225)])
    noise = np.random.default_rng(chance.getrandbits(32)).normal(0, 3, reflected.shape)
    levels = np.atleast_3d(reflected * _light(sharp.size, chance)) * paper + np.atleast_3d(noise)
    Image.fromarray(levels.clip(0, 255).astype(np.uint8)).save(path, "JPEG", quality=85, dpi=(72, 72))


def _light(size: tuple[int, int], chance: random.Random) -> np.ndarray:
    """Returns light that fades across the page, with the shadow of something that reaches in from an edge."""
    width, height = size
    angle = chance.uniform(0, 2 * math.pi)
    middle = width * (1 + math.cos(angle)) / 2, height * (1 + math.sin(angle)) / 2
    shadow = Image.new("L", size, 255)
    outline = middle, width * chance.uniform(0.4, 0.6)
    ImageDraw.Draw(shadow).regular_polygon(
        outline, chance.randint(4, 9), chance.uniform(0, 90), chance.randint(70, 130)
    )
    soft = shadow.filter(ImageFilter.GaussianBlur(chance.choice((4, 12, 40, 100))))
    fading = np.linspace(chance.uniform(0.75, 1), chance.uniform(0.75, 1), width)
    return np.asarray(np.asarray(soft) / 255 * fading)


def _sampled(page: Image.Image, dpi: tuple[int, int]) -> Image.Image:
    size = round(page.width * dpi[0] / PRINT_DPI), round(page.height * dpi[1] / PRINT_DPI)
    return page.resize(size, Image.Resampling.BOX)
