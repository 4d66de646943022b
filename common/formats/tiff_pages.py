"""Finds the pages in a TIFF's chain of directories, without reading any pixels.

A thumbnail, a mask or a level of a pyramid is no page. A chain that loops ends before it repeats. If it leads to a
directory that can't be read, that counts as the last page, so that whoever asks for it learns of the loss.

Source: TIFF 6.0, sections 2 (directories) and 8 (NewSubfileType).
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass

from common.errors import InvalidProcessing, UnsupportedMedia
from common.formats import Size
from common.formats.header import FileBytes
from common.formats.tiff_directory import Directory

_SUBFILE_FLAGS = 254
_IS_REDUCED = 1
_IS_PAGE = 2
_IS_MASK = 4
_OLD_SUBFILE_TYPE = 255
_OLD_REDUCED = 2
_WIDTH = 256
_HEIGHT = 257
_PHOTOMETRIC = 262
_MASK = 4
_PAGE_NUMBER = 297
_TILE_WIDTH = 322


@dataclass(slots=True)
class KeptDocument:
    """A file whose pages are read one after the other. `page_starts` has the directories of a TIFF's pages."""

    content: bytes
    page_starts: list[int] | None = None


_KEPT: ContextVar[KeptDocument | None] = ContextVar("kept_document", default=None)


@contextmanager
def remembering_pages(document: KeptDocument | None) -> Iterator[None]:
    """Lets `find_page` follow this document's chain only once, instead of once for each page."""
    with _KEPT.set(document):
        yield


def count_pages(data: FileBytes) -> int:
    return sum(1 for _ in pages_of(data))


def find_page(data: FileBytes, number: int) -> Directory:
    """Returns the directory of a page, counted from 1. It reads no later directory, except of a KeptDocument.

    Raises InvalidProcessing if there are fewer pages, and UnsupportedMedia if the page can't be read.
    """
    known_starts = _known_starts(data)
    if number <= len(known_starts):
        return Directory(data, known_starts[number - 1])

    count = 0
    for count, page in enumerate(pages_of(data), 1):
        if count < number:
            continue
        if page is None:
            raise UnsupportedMedia(
                f"The TIFF is damaged or cut off at page {number}, and any later pages are lost. Send the whole file."
            )
        return page
    raise InvalidProcessing(f"the TIFF's last page is {count}.", step=f"page:{number}")


def _known_starts(data: FileBytes) -> list[int]:
    document = _KEPT.get()
    if document is None or document.content is not data.content:
        return []
    if document.page_starts is None:
        # With steps of its own, so that later pages don't use up those of the page that is being read.
        pages = pages_of(FileBytes(data.kind, data.content, data.limits))
        document.page_starts = [page.start for page in pages if page is not None]
    return document.page_starts


def pages_of(data: FileBytes) -> Iterator[Directory | None]:
    """Yields each page's directory, and None for a last page that can't be read.

    A file without any page shows its first directory. Raises UnsupportedMedia if that one can't be read.
    """
    first = Directory(data)
    page = None
    try:
        for directory in first.chain():
            if _is_page(directory, page):
                page = directory
                yield page
    except UnsupportedMedia:
        yield None if page else first
    else:
        if page is None:
            yield first


def size_in(directory: Directory) -> Size:
    """Returns how many pixels a directory's picture has in the file."""
    return directory.number(_WIDTH), directory.number(_HEIGHT)


def _is_page(directory: Directory, previous_page: Directory | None) -> bool:
    """Raises UnsupportedMedia if the directory describes no picture."""
    flags = _optional(directory, _SUBFILE_FLAGS)
    if directory.is_empty or flags & _IS_MASK or _optional(directory, _PHOTOMETRIC) == _MASK:
        return False
    if flags & _IS_REDUCED or _optional(directory, _OLD_SUBFILE_TYPE) == _OLD_REDUCED:
        return False
    if _WIDTH not in directory or _HEIGHT not in directory:
        raise UnsupportedMedia("A directory of the TIFF has no size.")
    if previous_page is None or flags & _IS_PAGE or _PAGE_NUMBER in directory:
        return True
    # Some writers don't mark the levels of a pyramid.
    return not (_TILE_WIDTH in directory and _is_level_of(size_in(directory), size_in(previous_page)))


def _is_level_of(size: Size, page: Size) -> bool:
    """Whether halving the page's sides once or more gives that size, rounded in either way."""
    return size != page and any(
        abs(page[0] / 2**halvings - size[0]) < 1 and abs(page[1] / 2**halvings - size[1]) < 1
        for halvings in range(1, max(page).bit_length())
    )


def _optional(directory: Directory, tag: int) -> int:
    """Returns a field's number, or 0 if it is missing or damaged."""
    if tag in directory:
        with suppress(UnsupportedMedia):
            return directory.number(tag)
    return 0
