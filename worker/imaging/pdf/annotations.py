"""Draws the annotations that PDFium would leave out: fields that it doesn't know, and redactions."""

import ctypes
from collections.abc import Iterator
from typing import Any

from common.formats import Size
from worker.imaging.pdf.library import pdfium
from worker.imaging.pdf.placement import Placement
from worker.imaging.pdf.wide_texts import wide_text

_BLACK = 0xFF000000
_UNKNOWN_FIELD = -1


def annotations_of(page: Any, *subtypes: int) -> Iterator[Any]:
    """Yields the page's annotations of those subtypes.

    Each is closed when the next is asked for.
    """
    library = pdfium()
    for index in range(library.FPDFPage_GetAnnotCount(page)):
        if annotation := library.FPDFPage_GetAnnot(page, index):
            try:
                if library.FPDFAnnot_GetSubtype(annotation) in subtypes:
                    yield annotation
            finally:
                library.FPDFPage_CloseAnnot(annotation)


def show_unknown_fields(page: Any, forms: Any) -> None:
    """Turns the fields that PDFium's forms don't know, such as those without a name, into stamps, which it draws."""
    library = pdfium()
    for field in annotations_of(page, library.FPDF_ANNOT_WIDGET):
        if library.FPDFAnnot_GetFormFieldType(forms, field) == _UNKNOWN_FIELD:
            library.FPDFAnnot_SetStringValue(field, b"Subtype", wide_text("Stamp"))


def cover_redactions(bitmap: Any, canvas: Size, page: Any, placement: Placement) -> None:
    """Fills each redaction's rectangle with black.

    A redaction's own appearance doesn't count, because that is usually only a frame around the secret.
    """
    library = pdfium()
    rectangle = library.FS_RECTF()
    canvas_width, canvas_height = canvas

    def pixel_at(page_x: float, page_y: float) -> tuple[int, int]:
        x, y = ctypes.c_int(), ctypes.c_int()
        library.FPDF_PageToDevice(page, *placement, page_x, page_y, x, y)
        return min(max(x.value, 0), canvas_width), min(max(y.value, 0), canvas_height)

    for redaction in annotations_of(page, library.FPDF_ANNOT_REDACT):
        if library.FPDFAnnot_GetRect(redaction, rectangle):
            # On a rotated page, these may be any two opposite corners.
            x1, y1 = pixel_at(rectangle.left, rectangle.top)
            x2, y2 = pixel_at(rectangle.right, rectangle.bottom)
            library.FPDFBitmap_FillRect(bitmap, min(x1, x2), min(y1, y2), abs(x1 - x2), abs(y1 - y2), _BLACK)
