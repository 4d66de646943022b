"""Complete is what has all its pixels, whatever else a file lacks or has too much of.

The gateway takes it, and it is rendered.
"""

import io
import struct
import zlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from PIL import Image, ImageChops, ImageStat

from common.domain.jobs.job import Check
from common.formats import Limits
from common.formats.check_upload import inspect
from tests.support.files.hostile_files import riff_chunk, tiff, webp, webp_canvas, webp_frame, webp_picture
from tests.support.files.pictures import chunk, photo, stored
from tests.support.imaging.rendering import image, refusal, render

FOLDER = Path(__file__).parents[2] / "data" / "complete"
SIZE = (65, 48)


def _saved(kind: str, frames: int = 1, **options: Any) -> bytes:
    buffer = io.BytesIO()
    more = (
        {"save_all": True, "append_images": [photo(*SIZE, seed) for seed in range(2, frames + 1)]} if frames > 1 else {}
    )
    photo(*SIZE).save(buffer, kind, **more, **options)
    return buffer.getvalue()


def _without_end(cut: int) -> Callable[[bytes], bytes]:
    return lambda whole: whole[:-cut]


def _with_riff_bytes(more: int) -> Callable[[bytes], bytes]:
    return lambda whole: whole[:4] + struct.pack("<I", len(whole) - 8 + more) + whole[8:]


def _with_chunks_of_one_byte(whole: bytes) -> bytes:
    """And without the checksum of the pixels, their last chunk and IEND."""
    start = whole.index(b"IDAT") - 4
    (length,) = struct.unpack_from(">I", whole, start)
    return whole[:start] + b"".join(chunk(b"IDAT", bytes((byte,))) for byte in whole[start + 8 : start + 4 + length])


def _with_more_pixels(whole: bytes) -> bytes:
    start = whole.index(b"IDAT") - 4
    (length,) = struct.unpack_from(">I", whole, start)
    pixels = zlib.decompress(whole[start + 8 : start + 8 + length])
    return whole[:start] + chunk(b"IDAT", zlib.compress(pixels + bytes(5000))) + chunk(b"IEND")


LACKING: dict[str, tuple[bytes, Callable[[bytes], bytes]]] = {
    "jpeg without its last byte": (_saved("JPEG"), _without_end(1)),
    "jpeg without its end": (_saved("JPEG"), _without_end(2)),
    "progressive jpeg without its end": (_saved("JPEG", progressive=True), _without_end(2)),
    "jpeg with restarts without its end": (_saved("JPEG", restart_marker_rows=1), _without_end(2)),
    "png without iend": (_saved("PNG"), _without_end(12)),
    "png without its checksums": (_saved("PNG"), _without_end(20)),
    "png in pieces": (_saved("PNG"), _with_chunks_of_one_byte),
    "png with more pixels": (_saved("PNG"), _with_more_pixels),
    "animated png without iend": (_saved("PNG", 3), _without_end(12)),
    "gif without its trailer": (_saved("GIF"), _without_end(1)),
    "gif without the end of its frame": (_saved("GIF"), _without_end(2)),
    "gif with something else for its trailer": (_saved("GIF"), lambda whole: whole[:-1] + b"GIF89a"),
    "animated gif without its trailer": (_saved("GIF", 3), _without_end(1)),
    "webp that counts its header": (_saved("WEBP"), _with_riff_bytes(8)),
    "webp without the byte that fills it up": (
        webp(riff_chunk(b"VP8L", webp_picture(SIZE)[8:] + b"\0")),
        _without_end(1),
    ),
    "webp whose metadata are cut off": (_saved("WEBP", xmp=b"<x>" * 50), _without_end(90)),
    "animated webp that counts its header": (_saved("WEBP", 3), _with_riff_bytes(8)),
    "tiff without its second page": (stored("pages.tif"), _without_end(8)),
    "tiff that ends with its fields": (tiff(), _without_end(4)),
    "bmp whose last row is not filled up": (_saved("BMP"), _without_end(1)),
}


@pytest.mark.parametrize("name", LACKING)
def test_an_incomplete_file_with_all_its_pixels_is_accepted_and_looks_the_same(name: str, tmp_path: Path) -> None:
    whole, change = LACKING[name]
    lacking = change(whole)
    (tmp_path / "upload").write_bytes(lacking)

    seen = inspect(tmp_path / "upload", Limits())

    assert lacking != whole
    assert seen.upright_size == Image.open(io.BytesIO(whole)).size
    assert render(tmp_path, lacking, "mirror")[1] == render(tmp_path, whole, "mirror")[1]


@pytest.mark.parametrize("path", sorted(FOLDER.iterdir()), ids=lambda path: path.name)
def test_real_files_look_as_they_do_in_pillow(path: Path, tmp_path: Path) -> None:
    seen = inspect(path, Limits())

    result = image(tmp_path, path.read_bytes(), "format:png")

    with Image.open(path) as elsewhere:
        assert seen.upright_size == result.size == elsewhere.size
        difference = ImageChops.difference(result.convert("RGB"), elsewhere.convert("RGB"))
    assert max(ImageStat.Stat(difference).mean) < 1


def test_frames_that_are_missing_are_missed(tmp_path: Path) -> None:
    """Where something says that there should be more."""
    whole = _saved("GIF", 3)
    control = whole.rindex(b"\x21\xf9\x04")
    frames = [webp_frame((0, 0, 9, 7))] * 2
    animated = webp(webp_canvas((9, 7), 2), riff_chunk(b"ANIM", bytes(6)), *frames)

    assert image(tmp_path, whole[:control]).size == (800, 591)
    for cut in (whole[: control + 5], whole[: control + 8], whole[: control + 12], animated[: -len(frames[0])]):
        refusal(tmp_path, cut)


def test_validating_a_replacement_reads_the_last_frame(tmp_path):
    whole = _saved("PNG", 3)
    assert render(tmp_path, whole, Check.processing)[0].thumbhash
    last = whole.rindex(b"fdAT")
    (length,) = struct.unpack_from(">I", whole, last - 4)
    damaged = whole[: last - 4] + chunk(b"fdAT", whole[last + 4 : last + 8] + bytes(length - 4)) + chunk(b"IEND")
    render(tmp_path, damaged, "format:jpeg")
    refusal(tmp_path, damaged, Check.processing)
