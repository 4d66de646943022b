"""Gives PDFium substitutes for the fonts that a PDF doesn't embed.

PDFium has the 14 standard fonts built in, and imitates other Latin fonts. For any other font, it calls back into this
module, which offers one of the font files that are already mapped into memory. PDFium first calls `_map_font` to get a
handle, and then passes that handle to `_get_font_data` and `_get_face_name`.
"""

import ctypes
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache, lru_cache, partial
from typing import Any

from worker.imaging.pdf.character_maps import disable_mac_roman_map
from worker.imaging.pdf.substitute_fonts import FontRequest
from worker.imaging.text import fonts

# PDFium asks for this table tag when it wants the whole font file.
_WHOLE_FILE = 0
_BOLD_WEIGHT = 600

FontChooser = Callable[[FontRequest], fonts.FontFile | None]
"""Returns the file for a font that isn't embedded, or None to leave the choice to PDFium."""

# PDFium's callbacks belong to the whole process, so their state does too.
_offered_fonts: list[fonts.FontFile] = []  # a font's handle is its index plus 1, because 0 means no font
_pending_errors: list[Exception] = []  # the last exception of a callback, if any
_choosers: list[FontChooser] = []  # a stack, whose last chooser is in effect


@cache
def create_font_callbacks(library: Any) -> Any:
    """Returns the callbacks that give PDFium fonts.

    The cache keeps the callbacks from being garbage-collected, since PDFium holds only their address.
    """
    callbacks = library.FPDF_SYSFONTINFO(version=1)
    functions: dict[str, Callable[..., int]] = {
        "MapFont": _map_font,
        "GetFontData": _get_font_data,
        "GetFaceName": _get_face_name,
    }
    for field, prototype in library.FPDF_SYSFONTINFO._fields_:
        if field in functions:
            setattr(callbacks, field, prototype(partial(_call_saving_errors, functions[field])))
    return callbacks


@contextmanager
def choosing_fonts(chooser: FontChooser) -> Iterator[None]:
    """Makes `chooser` pick the file for each font that PDFium asks for within the block."""
    _choosers.append(chooser)
    try:
        yield
    finally:
        _choosers.pop()


def raise_font_error() -> None:
    """Re-raises a font callback's exception, such as MemoryError, if there was one.

    PDFium takes a failed callback for a missing font and carries on, so the page would silently lack its text.
    """
    if _pending_errors:
        raise _pending_errors.pop()


def _call_saving_errors(callback: Callable[..., int], *arguments: Any) -> int:
    """Runs a callback. If it raises, saves the exception for `raise_font_error`, and returns 0 for "nothing".

    An exception can't pass through PDFium's C code. ctypes would swallow it, and give PDFium an arbitrary number.
    """
    try:
        return callback(*arguments)
    except Exception as error:  # noqa: BLE001 - `raise_font_error` raises it
        _pending_errors[:] = [error]
        return 0


def _map_font(_callbacks: Any, weight: int, is_italic: int, charset: int, _pitch: int, face: Any, _exact: Any) -> int:
    """Returns the handle of a font, or 0 to leave the choice to PDFium."""
    name = ctypes.string_at(face).decode("latin-1")
    request = FontRequest(name, charset, is_bold=weight >= _BOLD_WEIGHT, is_italic=bool(is_italic))
    file = _choosers[-1](request) if _choosers else None
    if file is None:
        return 0
    if file not in _offered_fonts:
        _offered_fonts.append(file)
    return _offered_fonts.index(file) + 1


def _get_font_data(_callbacks: Any, handle: int, table: int, buffer: Any, capacity: int) -> int:
    """Gives PDFium a font's file.

    A request for a single table gets nothing. If the file is a collection of fonts, PDFium then takes the first font.
    """
    if table != _WHOLE_FILE:
        return 0
    file = _offered_fonts[handle - 1]
    return _fill_buffer(_font_bytes(file), buffer, capacity)


def _get_face_name(_callbacks: Any, handle: int, buffer: Any, capacity: int) -> int:
    """Gives PDFium a font's name.

    PDFium caches fonts by name, so each handle gets a name of its own.
    """
    return _fill_buffer(b"font %d\0" % handle, buffer, capacity)


@lru_cache(maxsize=1)
def _font_bytes(file: fonts.FontFile) -> bytes:
    """Returns a font's bytes. They are cached, because PDFium asks twice: for the length, and then for the bytes."""
    return disable_mac_roman_map(bytes(file.blob.data))


def _fill_buffer(content: bytes, buffer: Any, capacity: int) -> int:
    """Copies the content if it fits, and returns its length either way. PDFium first calls without a buffer."""
    if buffer and capacity >= len(content):
        ctypes.memmove(buffer, content, len(content))
    return len(content)
