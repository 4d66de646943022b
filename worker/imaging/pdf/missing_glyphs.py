"""Finds the fonts that a page doesn't embed, and of which it needs letters that PDFium's built-in fonts lack."""

import ctypes
import sys
from collections import defaultdict
from collections.abc import Iterator
from itertools import chain, groupby
from typing import Any

from worker.imaging.pdf.annotations import annotations_of
from worker.imaging.pdf.library import pdfium
from worker.imaging.pdf.substitute_fonts import BUILT_IN, FontRequest, family_of
from worker.imaging.text import fonts

# A newspaper's page has about 30,000.
_MAX_CHARACTERS = 100_000
_MAX_NAME_BYTES = 128


class LetterSurvey:
    """Looks at a page that was loaded with the fonts of `file_for`.

    `letters_by_family`: all letters that the page shows in each such font, by the font's `family_of`.
    `has_chosen`: the page has got one of those fonts, so it must be loaded again before it is drawn.
    """

    def __init__(self) -> None:
        self.letters_by_family: dict[str, set[str]] = {}
        self.has_chosen = False

    def file_for(self, _font: FontRequest) -> fonts.FontFile | None:
        """Returns a font that draws a box for a letter that it lacks.

        PDFium doesn't report a text that has no width.
        """
        self.has_chosen = True
        return fonts.file_named(fonts.FAMILY)

    def read(self, page: Any, forms: Any) -> None:
        library = pdfium()
        letters = defaultdict[str, set[str]](set)
        for text_object, text in chain(_on_page(page) if self.has_chosen else (), _in_annotations(page, forms)):
            if (font := library.FPDFTextObj_GetFont(text_object)) and not library.FPDFFont_GetIsEmbedded(font):
                name = ctypes.create_string_buffer(_MAX_NAME_BYTES)
                library.FPDFFont_GetBaseFontName(font, name, len(name))
                letters[family_of(name.value.decode("latin-1"))].update(filter(str.isprintable, text))
        self.letters_by_family.update({family: used for family, used in letters.items() if used - BUILT_IN})


def _on_page(page: Any) -> Iterator[tuple[Any, str]]:
    """Yields each text object with its characters.

    Yields nothing if the built-in fonts have them all, which is quick to see.
    """
    library = pdfium()
    if not (text := library.FPDFText_LoadPage(page)):
        return
    try:
        count = min(max(library.FPDFText_CountChars(text), 0), _MAX_CHARACTERS)
        buffer = (ctypes.c_ushort * (2 * count + 1))()
        length = library.FPDFText_GetText(text, 0, count, buffer)
        if _needs_substitute(_decoded(buffer, 2 * length)):
            for _, run in groupby(range(count), lambda index: bytes(library.FPDFText_GetTextObject(text, index))):
                indices = list(run)
                codes = {library.FPDFText_GetUnicode(text, index) for index in indices}
                yield (
                    library.FPDFText_GetTextObject(text, indices[0]),
                    "".join(chr(min(code, sys.maxunicode)) for code in codes),
                )
    finally:
        library.FPDFText_ClosePage(text)


def _in_annotations(page: Any, forms: Any) -> Iterator[tuple[Any, str]]:
    """Yields the objects that show a field or a free text, each with the annotation's whole text."""
    library = pdfium()
    buffer = (ctypes.c_ushort * _MAX_CHARACTERS)()
    for annotation in annotations_of(page, library.FPDF_ANNOT_WIDGET, library.FPDF_ANNOT_FREETEXT):
        if library.FPDFAnnot_GetSubtype(annotation) == library.FPDF_ANNOT_WIDGET:
            size = library.FPDFAnnot_GetFormFieldValue(forms, annotation, buffer, ctypes.sizeof(buffer))
        else:
            size = library.FPDFAnnot_GetStringValue(annotation, b"Contents", buffer, ctypes.sizeof(buffer))
        if _needs_substitute(text := "".join(set(_decoded(buffer, size)))):
            for index in range(library.FPDFAnnot_GetObjectCount(annotation)):
                yield library.FPDFAnnot_GetObject(annotation, index), text


def _decoded(buffer: Any, size_bytes: int) -> str:
    """PDFium leaves a buffer that is too small untouched, and returns the size that it needs."""
    return (
        ctypes.string_at(buffer, size_bytes).decode("utf-16-le", "ignore")
        if 0 < size_bytes <= ctypes.sizeof(buffer)
        else ""
    )


def _needs_substitute(text: str) -> bool:
    return any(map(str.isprintable, set(text) - BUILT_IN))
