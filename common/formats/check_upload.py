"""Reads the header of a file of any format, to check an upload before it is accepted, and for a worker to decode it."""

import os
from collections.abc import Callable
from pathlib import Path
from pkgutil import resolve_name
from typing import BinaryIO, overload

from common.errors import TooLarge, UnsupportedMedia
from common.formats import MEASURED, Format, Limits, Size
from common.formats.header import Content, FileBytes, Header
from common.formats.metadata_blocks import has_metadata
from common.formats.sent_as_text import conversion_refusal, is_converted
from common.formats.sniffing import SNIFFED_BYTES, sniff
from common.formats.tiff import read_tiff, sizes_of_pages
from common.formats.unsupported import NAMED_BY, is_raw, refusal_of

WINDOW_BYTES = 64 * 1024
# A few milliseconds. common/formats/header.py says what a step is.
QUICK_STEPS = 8000
# The search for a JPEG's next marker counts no steps, so its input is limited instead. Cameras write less before the
# pixels.
QUICK_JPEG_BYTES = 128 * 1024


READERS: dict[Format, Callable[[FileBytes], Header]] = {
    kind: resolve_name(kind.traits.reader) for kind in Format if kind.traits.reader
}


def measured_format(source: bytes | Path) -> Format | None:
    """Returns the file's format if a worker has to measure it, and else None.

    Blocks.
    """
    return MEASURED.get(file_format(source) or "")


def file_format(source: bytes | Path) -> Format | None:
    """Does what `recognize` does, also for a file on disk. Blocks."""
    if not isinstance(source, Path):
        return recognize(source)
    with source.open("rb") as file:
        return recognize(FileWindow(file))


def recognize(content: Content) -> Format | None:
    """Returns the format of a whole file, or None.

    Unlike `sniff`, it tells a camera's raw file from a TIFF.
    """
    kind = sniff(content[:NAMED_BY]) or sniff(content[:SNIFFED_BYTES])
    return Format.RAW if kind is Format.TIFF and is_raw(FileBytes(kind, content, Limits())) else kind


def read_header(content: Content, limits: Limits, page: int = 1, original_size: Size | None = None) -> Header:
    """Recognizes the format, and returns its header, such as a PngHeader.

    Raises UnsupportedMedia if the file is damaged, cut off or of a kind that isn't decoded, and TooLarge if the picture
    is over a limit. Whatever the file claims, this takes little time and memory. It finds most files that are cut off;
    the decoders find the rest. It refuses a format that is measured in the sandbox.

    `page` counts only in a format with pages. Raises InvalidProcessing if the file lacks it.
    `original_size` is that of the file's image, if it has one (see `read_tiff`).
    """
    head = content[:NAMED_BY]
    kind = sniff(head) or sniff(content[:SNIFFED_BYTES])
    if kind is None or kind not in READERS:
        raise refusal_of(head)
    try:
        file = FileBytes(kind, content, limits)
        return read_tiff(file, page, original_size) if kind is Format.TIFF else READERS[kind](file)
    except TooLarge, UnsupportedMedia:
        # A signature in ASCII survives a conversion to text, but the sizes behind it don't.
        if is_converted(head):
            raise conversion_refusal() from None
        raise


class FileWindow:
    """Lets the readers of headers index a file on disk like bytes.

    With mmap, all that they touch would stay in the gateway's memory, and for a PNG or GIF that is the whole file.

    Keeps the part that was read last, because readers take a few bytes at a time. Blocks.
    """

    def __init__(self, file: BinaryIO) -> None:
        self._descriptor = file.fileno()
        self._size = os.fstat(self._descriptor).st_size
        self._start = 0
        self._window = b""

    def __len__(self) -> int:
        return self._size

    @overload
    def __getitem__(self, index: int, /) -> int: ...
    @overload
    def __getitem__(self, index: slice, /) -> bytes: ...
    def __getitem__(self, index: int | slice, /) -> int | bytes:
        if isinstance(index, int):
            at = index - self._start
            return self._window[at] if 0 <= at < len(self._window) else self[index : index + 1][0]
        start, stop, _ = index.indices(self._size)
        if stop <= start:
            return b""
        if start < self._start or stop > self._start + len(self._window):
            self._start, self._window = start, os.pread(self._descriptor, max(stop - start, WINDOW_BYTES), start)
        return self._window[start - self._start : stop - self._start]


def inspect(source: bytes | Path, limits: Limits) -> Header:
    """Returns what the picture is.

    Raises UnsupportedMedia or TooLarge. Blocks, so call it in a thread.
    """
    if not (len(source) if isinstance(source, bytes) else source.stat().st_size):
        raise UnsupportedMedia("The file is empty. Send the whole picture.")
    if isinstance(source, bytes):
        return _inspect(source, limits)
    with source.open("rb") as file:
        return _inspect(FileWindow(file), limits)


def _inspect(content: Content, limits: Limits) -> Header:
    header = read_header(content, limits)
    return _summary(header, FileBytes(header.kind, content, limits))


def inspect_quickly(content: bytes, limits: Limits) -> Header | None:
    """Does what `inspect` does in a few milliseconds at most, so it may run on the event loop.

    Returns None if the file needs more work or seems damaged; then `inspect` decides. Raises TooLarge.
    """
    kind = sniff(content[:NAMED_BY])
    if kind is None or kind not in READERS:
        return None
    if kind is Format.JPEG:
        content = content[:QUICK_JPEG_BYTES]
    try:
        header = READERS[kind](_QuickBytes(kind, content, limits))
        return _summary(header, _QuickBytes(header.kind, content, limits))
    except _OutOfStepsError, UnsupportedMedia:
        return None
    except TooLarge:
        if is_converted(content[:NAMED_BY]):
            return None
        raise


class _OutOfStepsError(Exception):
    """Not an UnsupportedMedia, because readers ignore that in optional parts, such as the orientation."""


class _QuickBytes(FileBytes):
    _spent = 0

    def spend(self, steps: int = 1) -> None:
        self._spent += steps
        if self._spent > QUICK_STEPS:
            raise _OutOfStepsError


def _summary(found: Header, file: FileBytes) -> Header:
    """Leaves out what decoders need, which can take megabytes while the upload waits."""
    page_sizes, pixel_sizes = sizes_of_pages(file) if found.kind is Format.TIFF else ((), ())
    return Header(
        kind=found.kind,
        size=found.size,
        orientation=found.orientation,
        frames=found.frames,
        loops=found.loops,
        has_metadata=has_metadata(file),
        page_sizes=page_sizes,
        pixel_sizes=pixel_sizes,
    )
