"""The whole files that mutations start from.

They cover every format, and within it every way of storing pixels that takes code of its own.

Small ones, so that many can be tried. The files in tests/data, made by other programs, are among them.
"""

import io
import zlib
from pathlib import Path
from typing import Any

from PIL import Image

from tests.support.files.hostile_files import (
    animated_webp,
    apng,
    bmp,
    bmp_bomb,
    gif,
    gif_bomb,
    ico,
    icon_bitmap,
    jpeg_with_frame,
    png_bomb,
    tiff,
    tiff_bomb,
    webp,
    webp_canvas,
    webp_picture,
)
from tests.support.files.pictures import exif_block, linear_profile, photo, with_exif

DATA = Path(__file__).parents[2] / "data"
LARGEST_BYTES = 16 * 1024
PHOTO = photo(48, 36)


def seeds() -> list[bytes]:
    found = [
        path.read_bytes() for path in sorted(DATA.rglob("*")) if path.is_file() and path.suffix not in (".md", ".py")
    ]
    return [content for content in found if len(content) <= LARGEST_BYTES] + _made()


def hostile() -> list[bytes]:
    """Files that hold less than they claim, or more."""
    return [
        jpeg_with_frame((64, 48)),
        jpeg_with_frame((16, 16), marker=0xC2),
        jpeg_with_frame((33, 17), samplings=(0x41, 0x11, 0x11)),
        apng((40, 30), [(0, 0, 40, 30), (3, 4, 20, 10)], disposal=2),
        apng((40, 30), [(5, 5, 9, 9)], hidden_first=True),
        png_bomb((900, 900)),
        gif((40, 30), [(0, 0, 40, 30), (30, 20, 40, 30)]),
        gif_bomb((60, 50), 3),
        webp(webp_picture((700, 600))),
        animated_webp((40, 30), [(0, 0, 20, 10), (4, 4, 20, 20)]),
        webp(webp_canvas((40, 30)), webp_picture((40, 30))),
        tiff(),
        tiff((6, 4), pixels=bytes(100)),
        tiff((60, 40), fields=[(259, 3, 1, 8)], pixels=zlib.compress(bytes(2399))),
        tiff((60, 40), fields=[(259, 3, 1, 8)], pixels=zlib.compress(bytes(4000))),
        tiff((60, 40), fields=[(259, 3, 1, 32773)], pixels=b"\x81\7" * 18),
        tiff_bomb((900, 900)),
        bmp(),
        bmp((7, 5), depth=8, compression=1, palette=bytes(1024), pixels=b"\3\1\0\2\2\1\0\1"),
        bmp_bomb((900, 900)),
    ]


def _made() -> list[bytes]:
    alpha = PHOTO.copy()
    alpha.putalpha(PHOTO.convert("L"))
    frames: dict[str, Any] = {
        "save_all": True,
        "append_images": [photo(48, 36, seed) for seed in (2, 3)],
        "duration": [50, 70, 90],
    }
    return [
        _saved(PHOTO, "JPEG", quality=80),
        _saved(PHOTO, "JPEG", progressive=True, subsampling=0),
        _saved(PHOTO.convert("L"), "JPEG", restart_marker_blocks=4),
        _saved(PHOTO.convert("CMYK"), "JPEG"),
        with_exif(_saved(PHOTO, "JPEG", icc_profile=linear_profile()), exif_block(6)),
        _saved(PHOTO, "PNG"),
        _saved(alpha, "PNG"),
        _saved(PHOTO.quantize(16), "PNG", transparency=3),
        _saved(PHOTO.convert("1"), "PNG"),
        _saved(PHOTO.convert("I;16"), "PNG"),
        _saved(PHOTO, "PNG", **frames),
        _saved(PHOTO, "WEBP"),
        _saved(alpha, "WEBP", lossless=True),
        _saved(PHOTO, "WEBP", **frames),
        _saved(PHOTO, "AVIF"),
        _saved(alpha, "AVIF"),
        _saved(PHOTO.quantize(32), "GIF"),
        _saved(PHOTO, "GIF", **frames),
        *(
            _saved(PHOTO, "TIFF", compression=kind)
            for kind in ("raw", "tiff_lzw", "tiff_adobe_deflate", "packbits", "jpeg")
        ),
        _saved(PHOTO.convert("1"), "TIFF", compression="group3"),
        _saved(PHOTO.convert("1"), "TIFF", compression="group4"),
        _saved(alpha, "TIFF"),
        _saved(PHOTO.convert("LAB"), "TIFF", compression="tiff_lzw"),
        _saved(PHOTO.convert("I;16"), "TIFF"),
        *(_saved(PHOTO.convert(mode), "BMP") for mode in ("1", "L", "P", "RGB", "RGBA")),
        _saved(alpha, "ICO"),
        *(ico(icon_bitmap(PHOTO.convert(mode))) for mode in ("1", "P", "RGB")),
    ]


def _saved(picture: Image.Image, kind: str, **options: Any) -> bytes:
    buffer = io.BytesIO()
    picture.save(buffer, kind, **options)
    return buffer.getvalue()
