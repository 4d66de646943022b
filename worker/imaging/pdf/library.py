"""Loads and starts PDFium, the library that draws PDFs.

Pictures are drawn in sandboxed render processes, which can't open files, and so can't import a library. Their parent,
the fork server, therefore calls `load` beforehand. A render process starts the library when it first calls `pdfium`.

This uses pypdfium2's plain bindings. Its classes take longer to import, and would start the library in every worker.
"""

from functools import cache
from importlib import import_module
from typing import Any

from common.domain.images.rendition import FailureCode
from common.domain.jobs import abilities
from common.errors import PictureRefused
from worker.imaging.pdf.font_callbacks import create_font_callbacks


def load() -> Any:
    """Returns the bindings, or None if they aren't installed."""
    try:
        return import_module("pypdfium2_raw")
    except ImportError, OSError:
        return None


@cache
def pdfium() -> Any:
    """Returns the bindings of the started library.

    Raises PictureRefused if it isn't installed.
    """
    library = load()
    if library is None:
        detail = (
            "This installation can't draw PDF, because the package pypdfium2 is missing. "
            "Ask the operator to install it."
        )
        raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail, lacking=abilities.PDFIUM)
    library.FPDF_InitLibraryWithConfig(library.FPDF_LIBRARY_CONFIG(version=2))
    library.FPDF_SetSystemFontInfo(create_font_callbacks(library))
    return library
