"""Measures or draws one page of a PDF.

A view says how the page is cropped, scaled and turned. Its `transform` is an affine matrix from the page's pixels to
the result's: `x' = x_from_x * x + x_from_y * y + x_offset`, and likewise for `y'`. The canvas is the bitmap that PDFium
draws on. `page` and `forms` are the handles that `load_page` yields.

The PDF's scale factor `UserUnit` is ignored. A page that sets it keeps its shape, but is measured without the factor.
"""

import ctypes
import math
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from typing import Any

from PIL import Image

from common.domain.images.rendition import FailureCode, Measured
from common.errors import PictureRefused
from common.formats import Size
from worker.imaging.decoding.damage import check_memory
from worker.imaging.kernels import resized
from worker.imaging.pdf.annotations import cover_redactions, show_unknown_fields
from worker.imaging.pdf.documents import damaged_page_error, load_page, open_document
from worker.imaging.pdf.font_callbacks import choosing_fonts
from worker.imaging.pdf.library import pdfium
from worker.imaging.pdf.missing_glyphs import LetterSurvey
from worker.imaging.pdf.placement import Placement
from worker.imaging.pdf.shapes import show_bare_shapes
from worker.imaging.pdf.substitute_fonts import choose_substitute
from worker.imaging.vector_steps import View

# A PDF has 72 points an inch, and its size is given at 96 dpi.
PIXELS_PER_POINT = 96 / 72
# In pixels, which is about 260 metres. The standard limits a page to about 5 metres.
MAX_PAGE_SIDE = 1_000_000
# PDFium takes the enlarged page's position and size as 32-bit numbers.
_MAX_ENLARGED_SIDE = 1 << 30
_BITMAP_BYTES_PER_PIXEL = 4
# Drawing needs memory for PDFium's bitmap, and for Pillow's copy.
_PEAK_BYTES_PER_PIXEL = 2 * _BITMAP_BYTES_PER_PIXEL
# The most pixels that an oversampled page may have before it is reduced. An A2 page has 3.6 million pixels.
_MAX_OVERSAMPLED_PIXELS = 4_000_000
_WHITE = 0xFFFFFFFF


@dataclass(frozen=True, slots=True)
class _Axis:
    """How a view maps one axis of the page to the canvas: a position goes to `scale * position + offset`."""

    canvas_length: int
    scale: float
    offset: float

    @property
    def is_flipped(self) -> bool:
        return self.scale < 0

    def page_edges(self, page_length: int) -> tuple[int, int]:
        """Returns where the page begins and ends on the canvas, before any flip.

        On a canvas of 100 pixels, a page of 400 with a scale of 0.5 and an offset of -20 reaches from -20 to 180.
        """
        start = self.canvas_length - self.offset if self.is_flipped else self.offset
        return round(start), round(start + abs(self.scale) * page_length)


def measure_page(data: bytes, page_number: int) -> Measured:
    """Returns the size of a page as it is shown, without reading what is on it.

    Raises PictureRefused.
    """
    library = pdfium()
    with open_document(data) as document:
        page_count = library.FPDF_GetPageCount(document)
        points = library.FS_SIZEF()
        if page_count < 1:
            raise PictureRefused(FailureCode.CORRUPT_IMAGE, "The PDF has no page. Save it anew, and send that.")
        if page_number > page_count:
            raise PictureRefused(
                FailureCode.LIMIT_EXCEEDED, f"page:{page_number}: the PDF's last page is {page_count}."
            )
        if not library.FPDF_GetPageSizeByIndexF(document, page_number - 1, points):
            raise damaged_page_error(page_number)
    width = points.width * PIXELS_PER_POINT
    height = points.height * PIXELS_PER_POINT
    if not (width <= MAX_PAGE_SIDE and height <= MAX_PAGE_SIDE):
        detail = f"Page {page_number} of the PDF has a side of more than {MAX_PAGE_SIDE} pixels. Make the page smaller."
        raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail)
    return Measured(width=max(1, round(width)), height=max(1, round(height)), pages=page_count)


def draw_page(data: bytes, page_number: int, size: Size, view: View) -> Image.Image:
    """Draws a page on white, cropped, scaled and turned as the view says.

    `size` is the page's size in pixels, as `measure_page` gives it. Raises PictureRefused and MemoryError.
    """
    oversampling = _oversampling_for(view)
    if oversampling <= 1:
        return _draw_view(data, page_number, size, view)

    width, height = view.size
    larger_view = view.resized((round(width * oversampling), round(height * oversampling)))
    image = _draw_view(data, page_number, size, larger_view)
    return resized(image, view.size, (0, 0, *larger_view.size))


def _oversampling_for(view: View) -> float:
    """Returns how many times larger than the view a page should be drawn.

    PDFium draws no line thinner than a pixel, which would darken a thumbnail. So a thumbnail is drawn at the page's
    full size, as far as the limit allows, and reduced afterwards.
    """
    x_from_x, x_from_y, _, y_from_x, y_from_y, _ = view.transform
    # A view turns only by right angles, so one term of each sum is 0.
    scale = max(abs(x_from_x + x_from_y), abs(y_from_x + y_from_y))
    width, height = view.size
    return min(1 / scale, math.sqrt(_MAX_OVERSAMPLED_PIXELS / (width * height)))


def _draw_view(data: bytes, page_number: int, size: Size, view: View) -> Image.Image:
    """Draws the page upright, and then flips and turns its pixels, because PDFium draws form fields only upright."""
    x_from_x, x_from_y, x_offset, y_from_x, y_from_y, y_offset = view.transform
    width, height = view.size
    # After a quarter turn, the result's x comes only from the page's y, and the other way round.
    swaps_axes = x_from_x == 0
    if swaps_axes:
        horizontal = _Axis(canvas_length=height, scale=y_from_x, offset=y_offset)
        vertical = _Axis(canvas_length=width, scale=x_from_y, offset=x_offset)
    else:
        horizontal = _Axis(canvas_length=width, scale=x_from_x, offset=x_offset)
        vertical = _Axis(canvas_length=height, scale=y_from_y, offset=y_offset)

    canvas = (horizontal.canvas_length, vertical.canvas_length)
    image = _draw_upright(data, page_number, canvas, _place_page(size, horizontal, vertical))
    if horizontal.is_flipped:
        image = image.transpose(Image.Transpose.FLIP_LEFT_RIGHT)
    if vertical.is_flipped:
        image = image.transpose(Image.Transpose.FLIP_TOP_BOTTOM)
    if swaps_axes:
        image = image.transpose(Image.Transpose.TRANSPOSE)
    return image


def _place_page(size: Size, horizontal: _Axis, vertical: _Axis) -> Placement:
    """Returns the scaled page's rectangle on the canvas. Raises PictureRefused if it is too large for PDFium."""
    page_width, page_height = size
    left, right = horizontal.page_edges(page_width)
    top, bottom = vertical.page_edges(page_height)
    placement = Placement(left, top, width=right - left, height=bottom - top)
    if max(placement.width, placement.height) > _MAX_ENLARGED_SIDE:
        detail = "The page can't be enlarged so much. Crop a larger part, or ask for a smaller picture."
        raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail)
    return placement


def _draw_upright(data: bytes, page_number: int, canvas: Size, placement: Placement) -> Image.Image:
    """Loads the page with the best substitute fonts, and draws it on a canvas.

    PDFium chooses a font's file while it loads the page, before the page's letters are known. So a page that needs
    substitutes is loaded twice: first to survey its letters, and then with files that have those letters.
    """
    width, height = canvas
    check_memory(width * height * _PEAK_BYTES_PER_PIXEL)
    survey = LetterSurvey()
    # The outer chooser gets `letters_by_family` while it is still empty. `survey.read` fills it in place.
    with choosing_fonts(partial(choose_substitute, survey.letters_by_family)), ExitStack() as open_page:
        with choosing_fonts(survey.choose_placeholder_font):
            page, forms = open_page.enter_context(load_page(data, page_number))
            survey.read(page, forms)
        if survey.used_placeholder_font:
            open_page.close()
            page, forms = open_page.enter_context(load_page(data, page_number))
        pixels = _render(page, forms, canvas, placement)
    return Image.frombytes("RGB", canvas, pixels, "raw", "BGRX")


def _render(page: Any, forms: Any, canvas: Size, placement: Placement) -> bytearray:
    """Returns the canvas's pixels in BGRX, with the page, its annotations and its form fields."""
    library = pdfium()
    width, height = canvas
    row_bytes = width * _BITMAP_BYTES_PER_PIXEL
    pixels = bytearray(row_bytes * height)
    buffer = (ctypes.c_ubyte * len(pixels)).from_buffer(pixels)
    bitmap = library.FPDFBitmap_CreateEx(width, height, library.FPDFBitmap_BGRx, buffer, row_bytes)
    if not bitmap:
        raise MemoryError("a page's bitmap")

    flags = library.FPDF_ANNOT | library.FPDF_RENDER_LIMITEDIMAGECACHE
    try:
        show_unknown_fields(page, forms)
        show_bare_shapes(page, bitmap)
        library.FPDFBitmap_FillRect(bitmap, 0, 0, width, height, _WHITE)
        library.FPDF_RenderPageBitmap(bitmap, page, *placement, flags)
        if forms:
            library.FPDF_FFLDraw(forms, bitmap, page, *placement, flags)
        cover_redactions(bitmap, canvas, page, placement)
    finally:
        library.FPDFBitmap_Destroy(bitmap)
    return pixels
