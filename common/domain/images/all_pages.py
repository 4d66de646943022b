"""Expands `page:all` into a rendition for each page, and refuses what can't be expanded. See page_names.py."""

from collections.abc import Container, Mapping
from dataclasses import replace

from common.domain.images.page_names import MAX_NAME_LENGTH, count_pages, pages_of
from common.domain.processings.processing import Processing, parse
from common.errors import InvalidParameter, TooManyRenditions


def at_page(steps: Processing, page: int) -> Processing:
    """Returns the steps with this page in place of `page:all`. Other steps stay as they are."""
    return replace(steps, all_pages=False, page=page) if steps.all_pages else steps


def expand_pages(asked: Mapping[str, Processing], pages: int | None, max_pages: int | None) -> dict[str, Processing]:
    """Returns the renditions with a name for each page in place of each name that has `page:all`.

    Args:
        pages: The file's number of pages. A picture has None, which counts as one.
        max_pages: The limit, or None for pages that were accepted before.

    Raises:
        InvalidParameter: A page's name is too long, or is asked for twice.
        InvalidProcessing: The steps are too long with the page's number.
        TooManyRenditions: These are more than `max_pages` pages.
    """
    page_count = pages or 1
    if max_pages is not None:
        single_pages = count_pages({name: steps.canonical for name, steps in asked.items()})
        check_page_count(single_pages + page_count * sum(steps.all_pages for steps in asked.values()), max_pages)

    expanded = {}
    for name, steps in asked.items():
        if not steps.all_pages:
            expanded[name] = steps
            continue
        _check_fits_last_page(name, steps, page_count)
        for page in range(1, page_count + 1):
            page_name = f"{name}-{page}"
            if page_name in asked:
                raise name_taken(name, page_name)
            expanded[page_name] = at_page(steps, page)
    return expanded


def pages_for(
    name: str, steps: Processing, pages: int | None, names: Container[str], max_pages: int
) -> dict[str, Processing]:
    """Does what `expand_pages` does for one name of a stored image, which has these `names`."""
    if name in names:
        raise name_taken(name, name)
    return expand_pages({name: steps}, pages, max_pages)


def check_stands_for_no_pages(name: str, names: Mapping[str, str], pages: int | None) -> None:
    """Checks that a single picture doesn't take a name that stands for all pages. Raises InvalidParameter."""
    if len(pages_of(name, names)) == (pages or 1):
        raise InvalidParameter(
            "processing", f"{name} stands for a picture of each page; add page:all to the steps, or choose another name"
        )


def _check_fits_last_page(name: str, steps: Processing, last_page: int) -> None:
    room = MAX_NAME_LENGTH - len(f"-{last_page}")
    if len(name) > room:
        raise InvalidParameter(
            "rendition", f"with page:all, the name {name} gets -{last_page} added, so it may have {room} characters"
        )
    parse(at_page(steps, last_page).canonical)


def name_taken(name: str, other: str) -> InvalidParameter:
    """Returns the error for a name with `page:all` that needs a name which another rendition has."""
    return InvalidParameter(
        "rendition", f"the pages of {name} need the name {other}, which another rendition has; choose another name"
    )


def check_page_count(count: int, max_pages: int) -> None:
    """Checks that an image may have so many pages, over all of its names. Raises TooManyRenditions."""
    if count > max_pages:
        raise TooManyRenditions(
            f"The pages in all of an image's renditions are limited to {max_pages} (MAX_PAGES), "
            f"and this would make {count}. "
            "Split the document, or ask for fewer renditions of each page."
        )
