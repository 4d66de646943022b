"""The requests that beside_imgproxy.py measures, and their originals."""

import io
import random
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

import numpy as np
from PIL import Image, ImageChops, ImageDraw, ImageFont, ImageOps

from tests.support.files.pictures import jpeg, photo
from tests.support.files.profiles import DISPLAY_P3, matrix_profile

Size = tuple[int, int]
TINY = (640, 480)
SMALL = (1920, 1280)
LARGE = (4000, 3000)
FILM = (480, 320)
MOST_PHOTOS = 4
FRAMES = 20
PATHS = 60


class NoPhotos(Exception):
    """The folder has no photo that is large enough."""


class Row(StrEnum):
    ONE_VGA = "one-vga"
    ONE_2MP = "one-2mp"
    ONE_12MP = "one-12mp"
    PROFILE = "profile"
    PAGE_2MP = "page-2mp"
    PAGE_12MP = "page-12mp"
    SECOND_SIZE = "second-size"
    ONE_WEBP = "one-webp"
    PAGE_WEBP = "page-webp"
    ONE_AVIF = "one-avif"
    PAGE_AVIF = "page-avif"
    PNG = "png"
    SCREENSHOT = "screenshot"
    WEBP_2MP = "webp-2mp"
    WEBP_12MP = "webp-12mp"
    AVIF = "avif"
    HEIC = "heic"
    HEIC_AGAIN = "heic-again"
    JXL = "jxl"
    TIFF = "tiff"
    BMP = "bmp"
    GIF = "gif"
    ICO = "ico"
    SVG = "svg"
    ANIMATED_GIF = "animated-gif"
    ANIMATED_WEBP = "animated-webp"
    FILL = "fill"
    CROP = "crop"
    AUTO_CROP = "auto-crop"
    BLUR = "blur"
    SHARPEN = "sharpen"
    TRIM = "trim"
    STORED = "stored"


@dataclass(frozen=True)
class Original:
    """The kind of picture that a case starts from.

    `kind` is Pillow's name of the format. `border` is the width of a white frame, in pixels.
    """

    kind: str = "JPEG"
    size: Size = SMALL
    has_profile: bool = False
    is_animated: bool = False
    border: int = 0
    is_screenshot: bool = False


@dataclass(frozen=True)
class Case:
    """The requests that one comparison makes.

    In a turn, each of so many new `files` is asked for so many `times`, as a `kind` of this `width`, with these
    `options`.

    `earlier` is a width that was made of the files before: right before if `is_just_shown`, and else some seconds ago.
    """

    title: str
    original: Original = Original()
    width: int = 800
    files: int = 4
    connections: int = 1
    kind: str = "JPEG"
    options: str = ""
    earlier: int | None = None
    is_just_shown: bool = False
    times: int = 1


_JPEG = Original()
_LARGE_JPEG = Original(size=LARGE)
_HEIC = Original("HEIF", LARGE)
CASES = {
    Row.ONE_VGA: Case("JPEG of 640 × 480 to 320 pixels", Original(size=TINY), 320, 16),
    Row.ONE_2MP: Case("JPEG", files=8),
    Row.ONE_12MP: Case("JPEG of 12 MP", _LARGE_JPEG),
    Row.PROFILE: Case("JPEG of 12 MP in Display P3", Original(size=LARGE, has_profile=True)),
    Row.PAGE_2MP: Case("a page of 24 JPEGs", _JPEG, 320, 24, 24),
    Row.PAGE_12MP: Case("a page of 24 JPEGs of 12 MP", _LARGE_JPEG, 320, 24, 24),
    Row.SECOND_SIZE: Case("a page of 24 JPEGs, in a second size", _JPEG, 320, 24, 24, earlier=400),
    Row.ONE_WEBP: Case("JPEG to WebP", kind="WEBP"),
    Row.PAGE_WEBP: Case("a page of 24 JPEGs to WebP", _JPEG, 320, 24, 24, "WEBP"),
    Row.ONE_AVIF: Case("JPEG to AVIF", files=2, kind="AVIF"),
    Row.PAGE_AVIF: Case("a page of 24 JPEGs to AVIF", _JPEG, 320, 24, 24, "AVIF"),
    Row.PNG: Case("PNG to PNG", Original("PNG"), files=2, kind="PNG"),
    Row.SCREENSHOT: Case(
        "transparent screenshot to WebP", Original("PNG", (1920, 1080), is_screenshot=True), kind="WEBP"
    ),
    Row.WEBP_2MP: Case("WebP", Original("WEBP")),
    Row.WEBP_12MP: Case("WebP of 12 MP", Original("WEBP", LARGE), files=2),
    Row.AVIF: Case("AVIF", Original("AVIF"), files=2),
    Row.HEIC: Case("HEIC of 12 MP", _HEIC, files=1),
    Row.HEIC_AGAIN: Case("HEIC of 12 MP, just shown in another size", _HEIC, files=1, earlier=1000, is_just_shown=True),
    Row.JXL: Case("JPEG XL", Original("JXL"), files=2),
    Row.TIFF: Case("TIFF of 12 MP (LZW)", Original("TIFF", LARGE), files=1),
    Row.BMP: Case("BMP", Original("BMP")),
    Row.GIF: Case("GIF", Original("GIF")),
    Row.ICO: Case("ICO of 256 × 256 to a PNG of 64 pixels", Original("ICO", (256, 256)), 64, 16, kind="PNG"),
    Row.SVG: Case("SVG of 60 paths to a PNG of 512 pixels", Original("SVG", (1024, 1024)), 512, kind="PNG"),
    # Not every build of libvips writes GIF.
    Row.ANIMATED_GIF: Case(
        "animated GIF to WebP", Original("GIF", FILM, is_animated=True), 240, 1, kind="WEBP", options="maf:100"
    ),
    Row.ANIMATED_WEBP: Case(
        "animated WebP to WebP", Original("WEBP", FILM, is_animated=True), 240, 1, kind="WEBP", options="maf:100"
    ),
    Row.FILL: Case("fill 400 × 400", width=400, files=8, options="rt:fill/h:400"),
    Row.CROP: Case("crop 1000 × 1000 from the top of 12 MP", _LARGE_JPEG, 1000, options="c:1000:1000:no"),
    Row.AUTO_CROP: Case("automatic crop to 400 × 400", width=400, options="rt:fill/h:400/g:sm"),
    Row.BLUR: Case("blur", options="bl:5"),
    Row.SHARPEN: Case("sharpen", options="sh:1"),
    Row.TRIM: Case("trim", Original(border=160), options="t:10"),
    Row.STORED: Case("a stored picture", _JPEG, 320, 4, 8, earlier=320, times=40),
}


def originals(original: Original, photos: Path | None) -> list[bytes]:
    """Returns files of the photos, or one generated file.

    Raises NoPhotos if `photos` has none that is large enough.
    """
    if original.kind == "SVG":
        return [_drawing(*original.size)]
    if original.is_screenshot:
        return [_save(_window(*original.size), original.kind)]
    pictures = _photos(photos, original.size) if photos else [photo(*original.size)]
    return [_encode(picture, original) for picture in pictures]


def with_name(file: bytes, original: Original, name: str) -> bytes:
    """Appends the name as a comment or as an ISO `free` box, so that no server can know the file by its hash."""
    if original.kind == "SVG":
        return file + f"<!-- {name} -->".encode()
    return file + (8 + len(name)).to_bytes(4) + b"free" + name.encode()


def _photos(folder: Path, size: Size) -> list[Image.Image]:
    found = list[Image.Image]()
    for path in sorted(folder.rglob("*")):
        if path.suffix.lower() in (".jpg", ".jpeg", ".png") and len(found) < MOST_PHOTOS:
            with Image.open(path) as picture:
                if picture.width >= size[0] and picture.height >= size[1]:
                    found.append(ImageOps.fit(picture.convert("RGB"), size, Image.Resampling.LANCZOS))
    if not found:
        raise NoPhotos(f"{folder} has no JPEG or PNG of at least {size[0]} × {size[1]} pixels")
    return found


def _encode(picture: Image.Image, original: Original) -> bytes:
    if original.border:
        picture = ImageOps.expand(ImageOps.crop(picture, original.border), original.border, "white")
    if original.is_animated:
        others = [ImageChops.offset(picture, 8 * number, 0) for number in range(1, FRAMES)]
        return _save(picture, original.kind, save_all=True, append_images=others, duration=50, loop=0)
    match original.kind:
        case "JPEG":
            return jpeg(picture, **({"icc_profile": matrix_profile(DISPLAY_P3)} if original.has_profile else {}))
        case "HEIF":
            import pillow_heif

            pillow_heif.from_pillow(picture).save(file := io.BytesIO(), quality=50, enc_params={"preset": "ultrafast"})
            return file.getvalue()
        case "JXL":
            import imagecodecs

            return bytes(imagecodecs.jpegxl_encode(np.asarray(picture), level=90, effort=3, usecontainer=True))
        case kind:
            return _save(picture, kind, **({"compression": "tiff_lzw"} if kind == "TIFF" else {}))


def _save(picture: Image.Image, kind: str, **options: object) -> bytes:
    picture.save(file := io.BytesIO(), kind, **options)
    return file.getvalue()


def _window(width: int, height: int) -> Image.Image:
    """Returns a screenshot of a window in a transparent margin.

    Like a real one, it has many colours: text, icons and a photo.
    """
    dice, margin = random.Random(1), 60  # noqa: S311 - the same text in every run
    picture = Image.new("RGBA", (width, height))
    draw = ImageDraw.Draw(picture)
    font = ImageFont.load_default(18)
    draw.rounded_rectangle((margin, margin, width - margin, height - margin), 12, "#e8eaed")
    draw.rectangle((400, 2 * margin, width - margin, height - 2 * margin), "white")
    colours = photo(480, 320)
    for top in range(2 * margin + 20, height - 3 * margin, 30):
        for left, most_words in ((margin + 20, 3), (430, 12)):
            words = (
                "".join(dice.choices("etaoinshrdlu", k=dice.randint(2, 9))) for _ in range(dice.randint(1, most_words))
            )
            draw.text(
                (left + 30, top), " ".join(words), dice.choice(["#202124", "#202124", "#1a5fb4", "#c01c28"]), font
            )
            picture.paste(colours.rotate(top).resize((22, 22)), (left, top))
    picture.paste(colours, (width - 2 * margin - colours.width, 3 * margin))
    return picture


def _drawing(width: int, height: int) -> bytes:
    """Returns an SVG of translucent curved shapes."""
    dice, paths = random.Random(1), []  # noqa: S311 - the same drawing in every run
    for _ in range(PATHS):
        start, *points = (f"{dice.randrange(width)} {dice.randrange(height)}" for _ in range(7))
        paths.append(f'<path d="M{start}C{" ".join(points)}z" fill="#{dice.randbytes(3).hex()}" fill-opacity=".5"/>')
    return f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}">{"".join(paths)}</svg>'.encode()
