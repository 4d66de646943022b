"""Opens a PDF, and measures or draws one of its pages.

Only a file that can't be opened is `corrupt-image`, which concerns all its renditions. A page's fault is
`limit-exceeded`. Scripts never run: the library gets no JavaScript platform, and no action of the document is started.
A page that sets `UserUnit` keeps its shape, but its size is given without that factor.
"""

import ctypes
import math
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any

from PIL import Image

from common.domain.images.rendition import FailureCode, Measured
from common.errors import PictureRefused
from common.formats import Size
from common.formats.header import Box
from worker.imaging.decoding.damage import check_memory
from worker.imaging.kernels import resized
from worker.imaging.pdf.annotations import cover_redactions, show_unknown_fields
from worker.imaging.pdf.library import choosing_fonts, pdfium, raise_font_error
from worker.imaging.pdf.missing_glyphs import LetterSurvey
from worker.imaging.pdf.substitute_fonts import file_for
from worker.imaging.vector_steps import View

# A PDF has 72 points an inch, and its size is given at 96 dpi.
PIXELS_A_POINT = 96 / 72
# About 260 metres. The standard limits a page to about 5 metres.
MAX_PAGE_SIDE = 1_000_000
# PDFium takes the enlarged page's position and size as 32-bit numbers.
_MAX_ENLARGED_SIDE = 1 << 30
# PDFium's bitmap, and Pillow's copy.
_BYTES_A_PIXEL = 8
# A page is drawn this large at most before it is made smaller. An A2 page has 3.6 million pixels.
_MAX_UNREDUCED_PIXELS = 4_000_000
_WHITE = 0xFFFFFFFF


def measure_page(data: bytes, number: int) -> Measured:
    """Returns the size of a page as it is shown, without reading what is on it.

    Raises PictureRefused.
    """
    library = pdfium()
    with _opened(data) as document:
        pages = library.FPDF_GetPageCount(document)
        points = library.FS_SIZEF()
        if pages < 1:
            raise PictureRefused(FailureCode.CORRUPT_IMAGE, "The PDF has no page. Save it anew, and send that.")
        if number > pages:
            raise PictureRefused(FailureCode.LIMIT_EXCEEDED, f"page:{number}: the PDF's last page is {pages}.")
        if not library.FPDF_GetPageSizeByIndexF(document, number - 1, points):
            raise _damaged_page(number)
    sides = points.width * PIXELS_A_POINT, points.height * PIXELS_A_POINT
    if not all(side <= MAX_PAGE_SIDE for side in sides):
        detail = f"Page {number} of the PDF has a side of more than {MAX_PAGE_SIDE} pixels. Make the page smaller."
        raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail)
    return Measured(width=max(1, round(sides[0])), height=max(1, round(sides[1])), pages=pages)


def draw_page(data: bytes, number: int, size: Size, view: View) -> Image.Image:
    """Returns the view of a page of that size, on white.

    Raises PictureRefused and MemoryError.

    PDFium draws no line thinner than a pixel, which would darken a thumbnail. So that is drawn at the page's size, and
    reduced.
    """
    a, b, _, d, e, _ = view.transform
    width, height = view.size
    scale = max(abs(a + b), abs(d + e))
    factor = min(1 / scale, math.sqrt(_MAX_UNREDUCED_PIXELS / (width * height)))
    if factor <= 1:
        return _turned(data, number, size, view)
    larger = view.resized((round(width * factor), round(height * factor)))
    return resized(_turned(data, number, size, larger), view.size, (0, 0, *larger.size))


def _turned(data: bytes, number: int, size: Size, view: View) -> Image.Image:
    """PDFium draws forms only into an upright box.

    So the page is drawn upright, and its pixels are turned.
    """
    a, b, c, d, e, f = view.transform
    is_transposed = a == 0
    (width, height), across, left, down, top = (
        (view.size[::-1], d, f, b, c) if is_transposed else (view.size, a, c, e, f)
    )
    left = width - left if across < 0 else left
    top = height - top if down < 0 else top
    box = round(left), round(top), round(left + abs(across) * size[0]), round(top + abs(down) * size[1])
    if max(box[2] - box[0], box[3] - box[1]) > _MAX_ENLARGED_SIDE:
        detail = "The page can't be enlarged so much. Crop a larger part, or ask for a smaller picture."
        raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail)
    image = _drawn(data, number, (width, height), box)
    turns = Image.Transpose.FLIP_LEFT_RIGHT, Image.Transpose.FLIP_TOP_BOTTOM, Image.Transpose.TRANSPOSE
    for turn, is_needed in zip(turns, (across < 0, down < 0, is_transposed), strict=True):
        image = image.transpose(turn) if is_needed else image
    return image


def _drawn(data: bytes, number: int, canvas: Size, box: Box) -> Image.Image:
    """Draws the page on a canvas.

    `box`: where the whole page lies, in the canvas's pixels.
    """
    check_memory(canvas[0] * canvas[1] * _BYTES_A_PIXEL)
    # PDFium chooses a font's file when it loads the page, before the letters are known. So such a page is loaded twice.
    survey = LetterSurvey()
    with choosing_fonts(partial(file_for, survey.letters_by_family)), ExitStack() as loaded:
        with choosing_fonts(survey.file_for):
            page, forms = loaded.enter_context(_loaded(data, number))
            survey.read(page, forms)
        if survey.has_chosen:
            loaded.close()
            page, forms = loaded.enter_context(_loaded(data, number))
        pixels = _pixels(page, forms, canvas, box)
    return Image.frombytes("RGB", canvas, pixels, "raw", "BGRX")


def _pixels(page: Any, forms: Any, canvas: Size, box: Box) -> bytearray:
    library = pdfium()
    (width, height) = canvas
    pixels = bytearray(width * height * 4)
    address = (ctypes.c_ubyte * len(pixels)).from_buffer(pixels)
    if not (bitmap := library.FPDFBitmap_CreateEx(width, height, library.FPDFBitmap_BGRx, address, width * 4)):
        raise MemoryError("a page's bitmap")
    try:
        show_unknown_fields(page, forms)
        library.FPDFBitmap_FillRect(bitmap, 0, 0, width, height, _WHITE)
        placement = (
            *box[:2],
            box[2] - box[0],
            box[3] - box[1],
            0,
            library.FPDF_ANNOT | library.FPDF_RENDER_LIMITEDIMAGECACHE,
        )
        library.FPDF_RenderPageBitmap(bitmap, page, *placement)
        if forms:
            library.FPDF_FFLDraw(forms, bitmap, page, *placement)
        cover_redactions(bitmap, canvas, page, box)
    finally:
        library.FPDFBitmap_Destroy(bitmap)
    return pixels


@contextmanager
def _loaded(data: bytes, number: int) -> Iterator[tuple[Any, Any]]:
    """Yields a page, and the environment that draws its fields.

    A page may have fields although the document lists none.
    """
    library = pdfium()
    callbacks = library.FPDF_FORMFILLINFO(version=2)
    # Closing these in another order leaks memory, or crashes.
    with _opened(data) as document, ExitStack() as closing:
        closing.callback(raise_font_error)
        if forms := library.FPDFDOC_InitFormFillEnvironment(document, callbacks):
            closing.callback(library.FPDFDOC_ExitFormFillEnvironment, forms)
        if not (page := library.FPDF_LoadPage(document, number - 1)):
            raise _damaged_page(number)
        closing.callback(library.FPDF_ClosePage, page)
        if forms:
            library.FORM_OnAfterLoadPage(page, forms)
            closing.callback(library.FORM_OnBeforeClosePage, page, forms)
        yield page, forms


@contextmanager
def _opened(data: bytes) -> Iterator[Any]:
    library = pdfium()
    if not (document := library.FPDF_LoadMemDocument64(data, len(data), None)):
        details = {
            library.FPDF_ERR_PASSWORD: "The PDF needs a password. Save a copy without one, and send that.",
            library.FPDF_ERR_SECURITY: (
                "The PDF needs a password or a certificate. Save a copy without one, and send that."
            ),
        }
        usual = "The PDF is damaged or cut off, and can't be opened. Send the whole file."
        raise PictureRefused(FailureCode.CORRUPT_IMAGE, details.get(library.FPDF_GetLastError(), usual))
    try:
        yield document
    finally:
        library.FPDF_CloseDocument(document)


def _damaged_page(number: int) -> PictureRefused:
    return PictureRefused(
        FailureCode.LIMIT_EXCEEDED, f"Page {number} of the PDF is damaged. Save the PDF anew, and send that."
    )
