"""Passes texts to and from PDFium, which takes and gives them as UTF-16 with a null at the end."""

import ctypes
from typing import Any


def wide_text(text: str) -> ctypes.Array[ctypes.c_ushort]:
    """Returns an ASCII text as PDFium takes it."""
    return (ctypes.c_ushort * (len(text) + 1))(*text.encode("ascii"))


def decode_buffer(buffer: Any, size_bytes: int) -> str:
    """Returns the text that PDFium has written, or "" if the buffer was too small and PDFium left it untouched."""
    if not 0 < size_bytes <= ctypes.sizeof(buffer):
        return ""
    return ctypes.string_at(buffer, size_bytes).decode("utf-16-le", "ignore")
