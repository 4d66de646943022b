"""Finds out which letters a PDF page needs from substitute fonts.

A font that the PDF doesn't embed needs a substitute if the page uses letters of it that PDFium's built-in fonts lack.
A text object is PDFium's handle for a run of text in one font.
"""

import ctypes
import sys
from collections import defaultdict
from collections.abc import Iterator
from itertools import chain, groupby
from typing import Any

from worker.imaging.pdf.annotations import annotations_of
from worker.imaging.pdf.library import pdfium
from worker.imaging.pdf.substitute_fonts import BUILT_IN_LETTERS, FontRequest, family_of
from worker.imaging.pdf.wide_texts import decode_buffer
from worker.imaging.text import fonts

# The survey reads only this many characters, to bound its time and memory. A newspaper's page has about 30,000.
_MAX_CHARACTERS = 100_000
_MAX_NAME_BYTES = 128


class LetterSurvey:
    """Collects the letters that a page needs from fonts that it doesn't embed.

    Load the page with `choose_placeholder_font` as the chooser of fonts, and then call `read`.

    `letters_by_family`: the letters that the page uses, for each font family that needs a substitute.
    `used_placeholder_font`: PDFium has put the placeholder font into the page, so the page must be loaded again
    before it is drawn.
    """

    def __init__(self) -> None:
        self.letters_by_family: dict[str, set[str]] = {}
        self.used_placeholder_font = False

    def choose_placeholder_font(self, _font: FontRequest) -> fonts.FontFile | None:
        """Returns the bundled font as a placeholder, whichever font PDFium asks for.

        PDFium doesn't report a text that has no width. The bundled font draws a box for each letter that it lacks,
        so with it every text has a width.
        """
        self.used_placeholder_font = True
        return fonts.file_named(fonts.FAMILY)

    def read(self, page: Any, forms: Any) -> None:
        """Fills `letters_by_family` from the loaded page's texts and annotations."""
        library = pdfium()
        letters = defaultdict[str, set[str]](set)
        # If PDFium asked for no font while it loaded the page, then the page's own text needs no substitute.
        page_texts = _texts_on_page(page) if self.used_placeholder_font else ()
        for text_object, text in chain(page_texts, _texts_in_annotations(page, forms)):
            font = library.FPDFTextObj_GetFont(text_object)
            if font and not library.FPDFFont_GetIsEmbedded(font):
                letters[family_of(_font_name(font))].update(filter(str.isprintable, text))
        self.letters_by_family.update({family: used for family, used in letters.items() if used - BUILT_IN_LETTERS})


def _font_name(font: Any) -> str:
    name = ctypes.create_string_buffer(_MAX_NAME_BYTES)
    pdfium().FPDFFont_GetBaseFontName(font, name, len(name))
    return name.value.decode("latin-1")


def _texts_on_page(page: Any) -> Iterator[tuple[Any, str]]:
    """Yields each text object with its characters.

    Going through the characters one by one is slow. So the whole text is checked first, and nothing is yielded if
    the built-in fonts have all its letters.
    """
    library = pdfium()
    text_page = library.FPDFText_LoadPage(page)
    if not text_page:
        return
    try:
        count = min(max(library.FPDFText_CountChars(text_page), 0), _MAX_CHARACTERS)
        # A character takes up to two UTF-16 units, and a null ends the text.
        buffer = (ctypes.c_ushort * (2 * count + 1))()
        units = library.FPDFText_GetText(text_page, 0, count, buffer)
        if _needs_substitute(decode_buffer(buffer, size_bytes=2 * units)):
            yield from _group_by_text_object(text_page, count)
    finally:
        library.FPDFText_ClosePage(text_page)


def _group_by_text_object(text_page: Any, count: int) -> Iterator[tuple[Any, str]]:
    """Yields the text objects of the first `count` characters, each with its distinct characters."""
    library = pdfium()

    def object_address(index: int) -> bytes:
        # Two ctypes pointers never compare equal, but the bytes of their addresses do.
        return bytes(library.FPDFText_GetTextObject(text_page, index))

    for _, run in groupby(range(count), object_address):
        indices = list(run)
        codes = {library.FPDFText_GetUnicode(text_page, index) for index in indices}
        characters = "".join(chr(min(code, sys.maxunicode)) for code in codes)
        yield library.FPDFText_GetTextObject(text_page, indices[0]), characters


def _texts_in_annotations(page: Any, forms: Any) -> Iterator[tuple[Any, str]]:
    """Yields the objects that draw a form field or a free-text annotation.

    Each object is paired with the distinct characters of its whole annotation, not only with those that it draws.
    """
    library = pdfium()
    buffer = (ctypes.c_ushort * _MAX_CHARACTERS)()
    for annotation in annotations_of(page, library.FPDF_ANNOT_WIDGET, library.FPDF_ANNOT_FREETEXT):
        if library.FPDFAnnot_GetSubtype(annotation) == library.FPDF_ANNOT_WIDGET:
            size = library.FPDFAnnot_GetFormFieldValue(forms, annotation, buffer, ctypes.sizeof(buffer))
        else:
            size = library.FPDFAnnot_GetStringValue(annotation, b"Contents", buffer, ctypes.sizeof(buffer))
        text = "".join(set(decode_buffer(buffer, size)))
        if _needs_substitute(text):
            for index in range(library.FPDFAnnot_GetObjectCount(annotation)):
                yield library.FPDFAnnot_GetObject(annotation, index), text


def _needs_substitute(text: str) -> bool:
    """Returns whether the text has a printable character that PDFium's built-in fonts lack."""
    return any(map(str.isprintable, set(text) - BUILT_IN_LETTERS))
