"""A TIFF's pages: which directories count, and what each page shows."""

import random
import struct
import tracemalloc
from contextlib import suppress

import pytest

from common.domain.images.rendition import FailureCode
from common.domain.processings.processing import parse
from common.errors import TooLarge, UnsupportedMedia
from common.formats import Limits
from common.formats.check_upload import inspect, read_header
from tests.support.files.tiff_documents import FLAGS, THREE_PAGES, page, tiff_of
from tests.support.imaging.rendering import image, refusal
from worker.pool.shared_size import needed_size


def links_in(content):
    """Returns where each directory's link to the next one is."""
    links = [4]
    while start := struct.unpack_from("<I", content, links[-1])[0]:
        links.append(start + 2 + 12 * content[start])
    return links[1:]


@pytest.mark.parametrize(("number", "size", "level"), [(2, (60, 20), 20), (1, (40, 30), 10), (3, (10, 10), 30)])
def test_each_page_has_its_own_size_and_pixels(tmp_path, number, size, level):
    result = image(tmp_path, THREE_PAGES, f"page:{number}|format:png").convert("L")

    assert (result.size, result.getextrema()) == (size, (level, level))


def test_a_missing_page_is_refused(tmp_path):
    assert refusal(tmp_path, THREE_PAGES, "page:4").detail == "page:4: the TIFF's last page is 3."


@pytest.mark.parametrize("fields", [{FLAGS: 1}, {FLAGS: 3}, {FLAGS: 4}, {255: 2}])
def test_thumbnails_masks_and_levels_are_no_pages(tmp_path, fields):
    content = tiff_of(page(), page((20, 15), 99, fields), page(level=50))

    assert inspect(content, Limits()).pages == 2
    assert image(tmp_path, content, "page:2|format:png").convert("L").getextrema() == (50, 50)


@pytest.mark.parametrize(("size", "fields", "pages"), [((10, 8), {}, 1), ((10, 9), {}, 2), ((10, 8), {FLAGS: 2}, 2)])
def test_an_unmarked_level_is_tiled_and_has_halved_sides(size, fields, pages):
    # Pillow writes no tiles, so the neighbouring tag is renamed to TileWidth.
    content = tiff_of(page(), page(size, 0, fields | {321: (16, 16)})).replace(b"\x41\1\3\0", b"\x42\1\3\0")

    assert inspect(content, Limits()).pages == pages


def test_a_chain_that_loops_has_each_page_once():
    content = bytearray(THREE_PAGES)
    struct.pack_into("<4s", content, links_in(content)[-1], THREE_PAGES[4:8])

    assert inspect(bytes(content), Limits()).pages == 3


def test_the_page_at_which_a_file_is_cut_off_counts_and_fails(tmp_path):
    (third,) = struct.unpack_from("<I", THREE_PAGES, links_in(THREE_PAGES)[1])
    content = THREE_PAGES[: third + 5]

    assert inspect(content, Limits()).pages == 3
    assert image(tmp_path, content, "page:2|flip").size == (60, 20)
    failure = refusal(tmp_path, content, "page:3")
    assert (failure.failure_code, "cut off at page 3" in failure.detail) == (FailureCode.CORRUPT_IMAGE, True)


def test_a_page_is_rendered_without_a_copy_of_the_others(tmp_path):
    content = tiff_of(page((3000, 3000)), page(level=20))
    image(tmp_path, THREE_PAGES, "page:2|format:png")  # imports what it needs

    tracemalloc.start()
    result = image(tmp_path, content, "page:2|dpi:200|format:png")
    _, peak_bytes = tracemalloc.get_traced_memory()
    tracemalloc.stop()

    assert result.size == (40, 30)
    assert peak_bytes < len(content) / 4


def test_a_later_page_never_begins_from_the_shared_picture():
    assert needed_size((2000, 2000), parse("page:1|resize:100"))
    assert needed_size((2000, 2000), parse("page:2|resize:100")) is None


def test_every_counted_page_of_a_damaged_file_is_read_or_refused():
    chance = random.Random(1)
    read = 0
    for _ in range(300):
        content = bytearray(THREE_PAGES)
        for link in links_in(THREE_PAGES):
            content[link + 3 - chance.randrange(100)] = chance.randrange(256)
        with suppress(UnsupportedMedia, TooLarge):
            for number in range(1, inspect(bytes(content), Limits()).pages + 1):
                read += bool(read_header(bytes(content), Limits(), number))
    assert read > 100
