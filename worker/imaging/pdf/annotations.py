"""Draws the annotations that PDFium would leave out: fields that it doesn't know, and redactions."""

import ctypes
from collections.abc import Iterator
from typing import Any

from common.formats import Size
from common.formats.header import Box
from worker.imaging.pdf.library import pdfium

_BLACK = 0xFF000000
_UNKNOWN_FIELD = -1
_STAMP = (ctypes.c_ushort * 6)(*b"Stamp")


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
            library.FPDFAnnot_SetStringValue(field, b"Subtype", _STAMP)


def cover_redactions(bitmap: Any, canvas: Size, page: Any, box: Box) -> None:
    """Fills each redaction's rectangle with black.

    `box`: where the whole page lies, in the canvas's pixels.

    A redaction's own appearance doesn't count, because that is usually only a frame around the secret.
    """
    library = pdfium()
    rectangle = pdfium().FS_RECTF()

    def pixel_at(x: float, y: float) -> tuple[int, int]:
        across, down = ctypes.c_int(), ctypes.c_int()
        library.FPDF_PageToDevice(page, *box[:2], box[2] - box[0], box[3] - box[1], 0, x, y, across, down)
        return min(max(across.value, 0), canvas[0]), min(max(down.value, 0), canvas[1])

    for redaction in annotations_of(page, library.FPDF_ANNOT_REDACT):
        if library.FPDFAnnot_GetRect(redaction, rectangle):
            (x, y), (other_x, other_y) = (
                pixel_at(rectangle.left, rectangle.top),
                pixel_at(rectangle.right, rectangle.bottom),
            )
            library.FPDFBitmap_FillRect(
                bitmap, min(x, other_x), min(y, other_y), abs(x - other_x), abs(y - other_y), _BLACK
            )
