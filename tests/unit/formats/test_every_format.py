"""The header check, whatever the format: honest files pass with their upright size, all else is refused cheaply."""

import io
import random
import threading
import time
import tracemalloc
import zlib
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from PIL import Image

from common.errors import TooLarge, UnsupportedMedia
from common.formats import Limits
from common.formats.check_upload import inspect
from common.formats.header import Header
from tests.support.files.hostile_files import (
    UPLOAD,
    avif_of_many_transparencies,
    bmp,
    filled,
    gif,
    metadata_bomb,
    riff_chunk,
    tiff,
    tiff_in_a_circle,
    tiff_of_many_fields,
    webp,
    webp_canvas,
)
from tests.support.files.pictures import (
    PNG_SIGNATURE,
    chunk,
    exif_block,
    exif_bomb,
    jpeg_segment,
    photo,
    photo_jpeg,
    raw_png,
    stored,
    with_exif,
)
from tests.unit.formats.conftest import LIMITS, Inspect

DATA = Path(__file__).parents[2] / "data"
KINDS = ("JPEG", "PNG", "WEBP", "GIF", "TIFF", "BMP", "HEIC", "AVIF")
ANIMATED = ("GIF", "WEBP", "PNG")
# The others don't say how many bytes their pixels take.
WITH_LENGTHS = ("PNG", "WEBP", "GIF", "TIFF", "BMP")


def _saved(kind: str, size: tuple[int, int] = (60, 40), **options: Any) -> bytes:
    if kind == "HEIC":  # which Pillow cannot write
        return stored("photo-60x40.heic")
    buffer = io.BytesIO()
    photo(*size).save(buffer, kind, **options)
    return buffer.getvalue()


def _animated(kind: str, frames: int) -> bytes:
    return _saved(kind, save_all=True, append_images=[photo(60, 40, seed) for seed in range(2, frames + 1)])


# ---- What passes


@pytest.mark.parametrize("kind", KINDS)
def test_type_and_size_are_the_contents(kind: str, inspected: Inspect) -> None:
    found = inspected(_saved(kind))

    assert (found.kind, *found.upright_size, found.frames) == (f"image/{kind.lower()}", 60, 40, 1)


@pytest.mark.parametrize("kind", ["JPEG", "PNG", "WEBP", "TIFF", "AVIF"])
@pytest.mark.parametrize("orientation", [4, 5, 8])
def test_the_size_is_the_upright_pictures(kind: str, orientation: int, inspected: Inspect) -> None:
    options: dict[str, Any] = {"exif": b"Exif\0\0" + exif_block(orientation)}
    if kind == "TIFF":
        options = {"tiffinfo": {274: orientation}}

    found = inspected(_saved(kind, **options))

    assert found.upright_size == ((40, 60) if orientation >= 5 else (60, 40))


@pytest.mark.parametrize("kind", ANIMATED)
def test_frames_are_counted(kind: str, inspected: Inspect) -> None:
    assert inspected(_animated(kind, 5)).frames == 5


@pytest.mark.parametrize("kind", KINDS)
def test_trailing_data_is_ignored(kind: str, inspected: Inspect) -> None:
    """Polyglots among them: only the picture is ever looked at."""
    found = inspected(_saved(kind) + b"<script>alert(1)</script>PK\x03\x04" + bytes(5000))

    assert (found.kind, *found.upright_size, found.frames) == (f"image/{kind.lower()}", 60, 40, 1)


# ---- What is too large


@pytest.mark.parametrize("kind", KINDS)
def test_the_limit_of_pixels_holds_to_the_pixel(kind: str, inspected: Inspect) -> None:
    content = _saved(kind)

    assert inspected(content, Limits(pixels=2400)).upright_size[0] == 60
    with pytest.raises(TooLarge, match=r"60 × 40 pixels; 2399 in all are allowed"):
        inspected(content, Limits(pixels=2399))


@pytest.mark.parametrize("kind", ANIMATED)
def test_the_limits_of_frames_hold_to_the_frame_and_pixel(kind: str, inspected: Inspect) -> None:
    content = _animated(kind, 5)

    assert inspected(content, Limits(frames=5, total_pixels=5 * 2400)).frames == 5
    with pytest.raises(TooLarge, match="has 5 frames; 4 are allowed"):
        inspected(content, Limits(frames=4))
    with pytest.raises(TooLarge, match=r"5 frames of 60 × 40 pixels; 11999 in all"):
        inspected(content, Limits(total_pixels=5 * 2400 - 1))


# ---- What is refused


def test_an_empty_file_is_called_empty(inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match=r"is empty\. Send the whole picture"):
        inspected(b"")


@pytest.mark.parametrize(
    "content",
    [
        b"just text",
        bytes(1000),
        b"<script>alert(1)</script>",
        b"PK\x03\x04" + bytes(100),
        b"RIFF\x20\0\0\0WAVEfmt " + bytes(40),
        *(_saved(kind) for kind in ("PPM", "PCX", "TGA")),
    ],
)
def test_another_file_type_is_refused_with_the_allowed_formats(content: bytes, inspected: Inspect) -> None:
    with pytest.raises(
        UnsupportedMedia,
        match=r"not an image of an allowed format.*allowed: JPEG, PNG, WEBP, GIF, TIFF, BMP, HEIC, AVIF",
    ):
        inspected(content)


@pytest.mark.parametrize(
    "disguised",
    [
        b"BM" + b"<svg xmlns='http://www.w3.org/2000/svg'/>" * 3,
        b"II*\0<html><script>alert(1)</script></html>",
        b"MM\0*" + b"%PDF-1.7" * 20,
        b"GIF89a/*" + b"<script>" * 10 + b"*/=1;",
        b"RIFF\x20\0\0\0WEBPVP8 " + bytes(40),
        b"\xff\xd8\xff\xe0<?php phpinfo(); ?>",
        b"\x89PNG\r\n\x1a\n%PDF-1.7 1 0 obj",
    ],
)
def test_what_only_begins_like_a_picture_is_refused(disguised: bytes, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia):
        inspected(disguised)


@pytest.mark.parametrize(("kind", "frames"), [*((kind, 1) for kind in WITH_LENGTHS), *((kind, 3) for kind in ANIMATED)])
def test_a_file_cut_anywhere_is_refused(kind: str, frames: int, inspected: Inspect) -> None:
    """But just before the end of a frame, where only the decoder knows whether pixels are missing."""
    whole = _saved(kind) if frames == 1 else _animated(kind, frames)
    for twentieth in range(19):
        cut = len(whole) * twentieth // 20
        if b"\0\x21\xf9" not in whole[cut : cut + 16]:
            with pytest.raises(UnsupportedMedia):
                inspected(whole[:cut])


@pytest.mark.parametrize("kind", WITH_LENGTHS)
def test_a_cut_file_is_called_so(kind: str, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match=f"The {kind} file is cut off: its end is missing. Send the whole file."):
        inspected(_saved(kind)[:-30])


# ---- What it costs

_PNG_HEAD = raw_png(10, 10, 8, 0, b"")[:33]
# Made by the test that needs them, because each has 10 MB.
_BUSY: dict[str, Callable[[], bytes]] = {
    "JPEG fill": lambda: filled(b"\xff\xd8", b"\xff"),
    "JPEG junk": lambda: filled(b"\xff\xd8\xff", b"\0"),
    "JPEG zeros": lambda: filled(b"\xff\xd8\xff\xe0\0\2", b"\xff\0"),
    "JPEG segments": lambda: filled(b"\xff\xd8", jpeg_segment(0xE5, b"")),
    "JPEG restarts": lambda: filled(b"\xff\xd8", b"\xff\xd0"),
    "JPEG exif": lambda: filled(b"\xff\xd8", jpeg_segment(0xE1, b"Exif\0\0" + b"x" * 65_000)),
    "JPEG exif bomb": lambda: with_exif(photo_jpeg(16, 16), exif_bomb()),
    "PNG zeros": lambda: filled(PNG_SIGNATURE, b"\0"),
    "PNG chunks": lambda: filled(_PNG_HEAD, chunk(b"prVt")),
    "PNG texts": lambda: filled(_PNG_HEAD, metadata_bomb(b"zTXt", 1_000_000)),
    "PNG profiles": lambda: filled(_PNG_HEAD, metadata_bomb(b"iCCP", 1_000_000)),
    "PNG chunks behind": lambda: filled(raw_png(10, 10, 8, 0, b"")[:-12], chunk(b"prVt")),
    "PNG palette": lambda: _PNG_HEAD + chunk(b"PLTE", bytes(UPLOAD - 100)),
    "PNG checked chunks": lambda: filled(_PNG_HEAD, chunk(b"tRNS")),
    "PNG animations": lambda: filled(_PNG_HEAD, chunk(b"acTL", bytes(8))),
    "GIF extensions": lambda: filled(gif((9, 9), [], trailer=b""), b"\x21\xfe\0"),
    "GIF blocks": lambda: filled(gif((9, 9), [], trailer=b"\x21\xfe"), b"\1a"),
    "GIF nothing": lambda: filled(gif((9, 9), [], trailer=b""), b"\0"),
    "WebP chunks": lambda: webp(webp_canvas((9, 9)), riff_chunk(b"JUNK", b"") * ((UPLOAD - 100) // 8)),
    "WebP exifs": lambda: webp(webp_canvas((9, 9), 8), riff_chunk(b"EXIF", b"") * ((UPLOAD - 100) // 8)),
    "WebP frame": lambda: webp(
        webp_canvas((9, 9), 2), riff_chunk(b"ANIM", bytes(6)), riff_chunk(b"ANMF", bytes(16) + bytes(UPLOAD - 100))
    ),
    "TIFF fields": lambda: tiff_of_many_fields(65_000),
    "TIFF circle": tiff_in_a_circle,
    "TIFF pages": lambda: filled(b"II*\0", b"\0\0\0\0\0\0"),
    "TIFF strips": lambda: tiff(
        (1, 180_000), fields=[(278, 4, 1, 1), (273, 4, 180_000, 8), (279, 4, 180_000, 8)], pixels=b"\0\0\1\0" * 180_000
    ),
    "TIFF more strips": lambda: tiff(
        (1, 9_000_000), fields=[(278, 4, 1, 1), (273, 4, 2_000_000, 8)], pixels=bytes(8_000_000)
    ),
    "AVIF transparencies": lambda: avif_of_many_transparencies(1_400, 6_000),
    "BMP": lambda: filled(bmp((9, 9), header_bytes=124), b"\xff"),
    "BMP header": lambda: b"BM" + b"\xff" * (UPLOAD - 2),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", _BUSY)
def test_a_header_made_to_keep_us_busy_costs_little_time(name: str, tmp_path: Path) -> None:
    """Compares the thread's own processor time with that of a loop over as many bytes.

    So the machine's speed doesn't matter.

    The best of three counts, because other virtual machines can take a processor away without the system noticing.
    """
    content = _BUSY[name]()
    path = tmp_path / "upload"
    path.write_bytes(content)

    def in_loops() -> float:
        started = time.thread_time()
        sum(byte == 1 for byte in bytes(UPLOAD // 10))
        looped = time.thread_time()
        with suppress(UnsupportedMedia, TooLarge):
            inspect(path, LIMITS)
        return (time.thread_time() - looped) / (10 * (looped - started))

    assert len(content) <= UPLOAD
    assert any(in_loops() < 2 for _ in range(3))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "most_bytes"), [("JPEG exif", 1 << 20), ("PNG palette", 2 << 20), ("TIFF strips", 24 << 20)]
)
def test_a_header_made_to_fill_our_memory_does_not(name: str, most_bytes: int, tmp_path: Path) -> None:
    path = tmp_path / "upload"
    path.write_bytes(_BUSY[name]())
    tracemalloc.start()
    try:
        with suppress(UnsupportedMedia, TooLarge):
            inspect(path, LIMITS)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert peak < most_bytes


def test_pixels_are_never_decoded_or_inflated(monkeypatch: pytest.MonkeyPatch, inspected: Inspect) -> None:
    def refuse(*_: Any) -> None:
        raise AssertionError("a decoder was asked for")

    contents = [_saved(kind) for kind in KINDS] + [_animated(kind, 3) for kind in ANIMATED]
    monkeypatch.setattr(Image, "_getdecoder", refuse)
    monkeypatch.setattr(Image, "open", refuse)
    monkeypatch.setattr(zlib, "decompressobj", refuse)
    monkeypatch.setattr(zlib, "decompress", refuse)

    for content in contents:
        assert inspected(content).upright_size[0] == 60


def test_many_threads_at_once(tmp_path: Path) -> None:
    contents = [_saved(ANIMATED[number % len(ANIMATED)], (60 + number, 40)) for number in range(18)]
    widths: dict[int, int] = {}

    def run(number: int) -> None:
        path = tmp_path / str(number)
        path.write_bytes(contents[number])
        widths[number] = inspect(path, LIMITS).upright_size[0]

    threads = [threading.Thread(target=run, args=(number,)) for number in range(len(contents))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    assert widths == {number: 60 + number for number in range(len(contents))}


# ---- Whatever comes


def _outcome(path: Path, limits: Limits = LIMITS) -> Header | UnsupportedMedia | TooLarge:
    """Anything else that comes out fails the test, a warning included."""
    try:
        return inspect(path, limits)
    except (UnsupportedMedia, TooLarge) as error:
        return error


def test_nothing_but_a_refusal_comes_out_of_noise(tmp_path: Path) -> None:
    dice = random.Random(3)
    path = tmp_path / "upload"
    whole = [_saved(kind) for kind in KINDS]
    refused = 0
    for _ in range(200):
        path.write_bytes(dice.choice(whole)[: dice.randrange(40)] + dice.randbytes(200))
        refused += not isinstance(_outcome(path), Header)
    assert refused > 195
