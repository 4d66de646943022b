"""Loads PDFium, and gives it substitutes for the fonts that a PDF doesn't embed.

A fork server only imports the library, because the sandbox allows no file to be opened. A render process starts it when
needed. PDFium has the 14 standard fonts built in, and imitates other Latin ones. It gets the rest from the files that
are mapped already.

This uses pypdfium2's plain bindings. Its classes take longer to import, and would start the library in every worker.
"""

import ctypes
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache, lru_cache, partial
from importlib import import_module
from typing import Any

from common.domain.images.rendition import FailureCode
from common.domain.jobs import abilities
from common.errors import PictureRefused
from worker.imaging.pdf.substitute_fonts import FontRequest
from worker.imaging.text import fonts

_WHOLE_FILE = 0
_BOLD = 600
# The platform and encoding of a font's map of letters.
_MAC_ROMAN = b"\0\1\0\0"
_MAC_UNINTERPRETED = b"\0\1\0\x20"
_UNICODE = b"\0\3\0\1"

Chooser = Callable[[FontRequest], fonts.FontFile | None]
"""Returns the file for a font that isn't embedded, or None to leave the choice to PDFium."""

# A font's handle is its index in this list, plus 1.
_offered: list[fonts.FontFile] = []
_errors: list[Exception] = []
_choosers: list[Chooser] = []


def load() -> Any:
    """Returns the bindings, or None if they aren't installed."""
    try:
        return import_module("pypdfium2_raw")
    except (ImportError, OSError):
        return None


@cache
def pdfium() -> Any:
    """Returns the bindings of the started library.

    Raises PictureRefused if it isn't installed.
    """
    if (library := load()) is None:
        detail = (
            "This installation can't draw PDF, because the package pypdfium2 is missing. "
            "Ask the operator to install it."
        )
        raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail, lacking=abilities.PDFIUM)
    library.FPDF_InitLibraryWithConfig(library.FPDF_LIBRARY_CONFIG(version=2))
    library.FPDF_SetSystemFontInfo(_font_callbacks(library))
    return library


@cache
def _font_callbacks(library: Any) -> Any:
    """Returns the callbacks that give PDFium fonts.

    The cache keeps them alive, since PDFium holds only their address.
    """
    callbacks = library.FPDF_SYSFONTINFO(version=1)
    functions: dict[str, Callable[..., int]] = {
        "MapFont": _map_font,
        "GetFontData": _font_data,
        "GetFaceName": _face_name,
    }
    for field, prototype in library.FPDF_SYSFONTINFO._fields_:
        if field in functions:
            setattr(callbacks, field, prototype(partial(_guarded, functions[field])))
    return callbacks


@contextmanager
def choosing_fonts(chooser: Chooser) -> Iterator[None]:
    """Lets the function choose the files for the fonts that PDFium loads in the block."""
    _choosers.append(chooser)
    try:
        yield
    finally:
        _choosers.pop()


def raise_font_error() -> None:
    """Re-raises a font callback's exception, such as MemoryError, if there was one.

    Otherwise the page would lack its text.
    """
    if _errors:
        raise _errors.pop()


def _guarded(callback: Callable[..., int], *arguments: Any) -> int:
    """Runs a callback, and saves its exception for later.

    Otherwise ctypes would give PDFium an arbitrary number.
    """
    try:
        return callback(*arguments)
    except Exception as error:  # noqa: BLE001 - `raise_font_error` raises it
        _errors[:] = [error]
        return 0


def _map_font(_callbacks: Any, weight: int, is_italic: int, charset: int, _pitch: int, face: Any, _exact: Any) -> int:
    """Returns the handle of a font, or 0 to leave the choice to PDFium."""
    request = FontRequest(ctypes.string_at(face).decode("latin-1"), charset, weight >= _BOLD, bool(is_italic))
    file = _choosers[-1](request) if _choosers else None
    if file is None:
        return 0
    if file not in _offered:
        _offered.append(file)
    return _offered.index(file) + 1


def _font_data(_callbacks: Any, handle: int, table: int, buffer: Any, capacity: int) -> int:
    """Gives PDFium a font's file.

    Offers no single table, so PDFium takes the first font of a collection.
    """
    return _copy(_content(_offered[handle - 1]), buffer, capacity) if table == _WHOLE_FILE else 0


def _face_name(_callbacks: Any, handle: int, buffer: Any, capacity: int) -> int:
    """Gives PDFium a font's name.

    PDFium keeps one copy of a font for each name.
    """
    return _copy(b"font %d\0" % handle, buffer, capacity)


@lru_cache(maxsize=1)
def _content(file: fonts.FontFile) -> bytes:
    """Returns a font's bytes.

    They are cached, because PDFium asks for the length first, and then for the bytes.
    """
    return _without_mac_letters(bytes(file.blob.data))


def _without_mac_letters(font: bytes) -> bytes:
    """Hides a font's map for Mac Roman if it has one for Unicode.

    PDFium would prefer it to the encoding that the PDF gives.

    Source: OpenType 1.9, "Table directory" and "cmap". The bytes of a collection or a damaged file stay as they are.
    """
    entries = (font[at : at + 16] for at in range(12, 12 + 16 * int.from_bytes(font[4:6]), 16))
    if (start := next((int.from_bytes(entry[8:12]) for entry in entries if entry.startswith(b"cmap")), None)) is None:
        return font
    maps = {
        font[at : at + 4]: at for at in range(start + 4, start + 4 + 8 * int.from_bytes(font[start + 2 : start + 4]), 8)
    }
    if _MAC_ROMAN not in maps or _UNICODE not in maps:
        return font
    return font[: maps[_MAC_ROMAN]] + _MAC_UNINTERPRETED + font[maps[_MAC_ROMAN] + 4 :]


def _copy(content: bytes, buffer: Any, capacity: int) -> int:
    if buffer and capacity >= len(content):
        ctypes.memmove(buffer, content, len(content))
    return len(content)
