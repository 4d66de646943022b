"""Gives lines and polygons the appearance that their file doesn't store. People use them to cover text.

PDFium draws such an annotation only if it has an appearance, but makes one up for a square. So each shape first becomes
a square, which gets the shape's colours, opacity and line style. Then its own outline replaces the square's.
"""

import ctypes
import re
from typing import Any

from worker.imaging.pdf.annotations import annotations_of
from worker.imaging.pdf.library import pdfium
from worker.imaging.pdf.wide_texts import decode_buffer, wide_text

# Holds a shape's outline while it is a square.
_OUTLINE_KEY = b"ImageProcessorOutline"
# PDF's operators that close a path, and that draw its line without filling it.
_CLOSE = "h"
_STROKE = "S"
# The end of a square's appearance: its rectangle, and the operator that paints it.
_RECTANGLE = re.compile(r"(?:\S+ ){4}re (?P<paint>\S+)\s*$")


def show_bare_shapes(page: Any, bitmap: Any) -> None:
    """Gives an appearance to each line and polygon of the page that lacks one. The bitmap stays as it is."""
    library = pdfium()
    has_squares = False
    for shape in annotations_of(page, library.FPDF_ANNOT_LINE, library.FPDF_ANNOT_POLYLINE, library.FPDF_ANNOT_POLYGON):
        if not library.FPDFAnnot_HasKey(shape, b"AP") and (outline := _outline_of(shape)):
            library.FPDFAnnot_SetStringValue(shape, _OUTLINE_KEY, wide_text(outline))
            library.FPDFAnnot_SetStringValue(shape, b"Subtype", wide_text("Square"))
            has_squares = True
    if not has_squares:
        return

    # Appearances are made up when a page is drawn. This draws it beside the bitmap.
    library.FPDF_RenderPageBitmap(bitmap, page, -2, -2, 1, 1, 0, library.FPDF_ANNOT)
    # The new subtype is a string and not a name, which PDFium draws but doesn't report.
    for square in annotations_of(page, library.FPDF_ANNOT_SQUARE, library.FPDF_ANNOT_UNKNOWN):
        if library.FPDFAnnot_HasKey(square, _OUTLINE_KEY):
            _replace_rectangle(square)


def _outline_of(shape: Any) -> str:
    """Returns the shape's path in PDF's operators, or an empty text if it has no points."""
    library = pdfium()
    subtype = library.FPDFAnnot_GetSubtype(shape)
    if subtype == library.FPDF_ANNOT_LINE:
        ends = [library.FS_POINTF(), library.FS_POINTF()]
        points = ends if library.FPDFAnnot_GetLine(shape, *ends) else []
    else:
        points = (library.FS_POINTF * library.FPDFAnnot_GetVertices(shape, None, 0))()
        library.FPDFAnnot_GetVertices(shape, points, len(points))
    if not points:
        return ""

    start, *corners = (f"{point.x:f} {point.y:f}" for point in points)
    operators = [f"{start} m", *(f"{corner} l" for corner in corners)]
    if subtype == library.FPDF_ANNOT_POLYGON:
        operators.append(_CLOSE)
    return " ".join(operators)


def _replace_rectangle(square: Any) -> None:
    library = pdfium()
    mode = library.FPDF_ANNOT_APPEARANCEMODE_NORMAL
    appearance = _read_text(library.FPDFAnnot_GetAP, square, mode)
    rectangle = _RECTANGLE.search(appearance)
    if rectangle is None:
        return  # a hidden annotation gets no appearance

    outline = _read_text(library.FPDFAnnot_GetStringValue, square, _OUTLINE_KEY)
    # A line has an inner colour only for its arrowheads.
    paint = rectangle["paint"] if outline.endswith(_CLOSE) else _STROKE
    library.FPDFAnnot_SetAP(square, mode, wide_text(f"{appearance[: rectangle.start()]}{outline} {paint}"))


def _read_text(getter: Any, annotation: Any, key: bytes | int) -> str:
    size_bytes = getter(annotation, key, None, 0)
    buffer = (ctypes.c_ushort * (size_bytes // 2))()
    getter(annotation, key, buffer, size_bytes)
    return decode_buffer(buffer, size_bytes).removesuffix("\0")
