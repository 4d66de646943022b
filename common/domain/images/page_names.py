"""`page:all` under the name `text` gives an image the *pages* `text-1` to `text-N`, with `page:1` to `page:N`.

Nothing else is stored about them: a name is a page if it ends with the number of the page that its steps choose. So
`page:all` reaches no row and no worker. Pages have a limit of their own, and don't count as renditions.
"""

import re
from collections import defaultdict
from collections.abc import Container, Mapping
from dataclasses import replace

from common.domain.processings.processing import Processing, parse
from common.domain.steps.output import ALL_PAGES
from common.errors import InvalidParameter, TooManyRenditions

DEFAULT_MAX_PAGES = 1000
MAX_NAME_LENGTH = 32
_PAGE_STEP = re.compile(r"page:([0-9]+)")


def page_in(processing: str) -> int | None:
    """Returns the page that a canonical processing chooses, or None if it has no such step."""
    found = _PAGE_STEP.match(processing)
    return int(found[1]) if found else None


def is_page(name: str, processing: str) -> bool:
    """Whether a name with this canonical processing is one of a shorter name's pages."""
    page = page_in(processing)
    return page is not None and name.endswith(f"-{page}")


def page_processings(names: Mapping[str, str]) -> set[str]:
    """Returns the processings of an image's pages."""
    return {processing for name, processing in names.items() if is_page(name, processing)}


def count_pages(names: Mapping[str, str]) -> int:
    """Returns how many of an image's names are pages."""
    return sum(is_page(name, processing) for name, processing in names.items())


def pages_of(name: str, names: Mapping[str, str]) -> list[str]:
    """Returns the pages for which a name stands, in their order. A rendition's own name stands for none."""
    if name in names:
        return []
    pages = [each for each, steps in names.items() if each.rpartition("-")[0] == name and is_page(each, steps)]
    return sorted(pages, key=number_of)


def number_of(page: str) -> int:
    """Returns the number at the end of a page's name."""
    return int(page.rpartition("-")[2])


def for_all_pages(processing: str) -> str:
    """Returns a page's canonical processing with `page:all` in place of its number."""
    return _PAGE_STEP.sub(f"page:{ALL_PAGES}", processing, count=1)


def stands_for_pages(processing: str) -> bool:
    """Whether a canonical processing has `page:all`."""
    return processing.startswith(f"page:{ALL_PAGES}")


def collapse_pages(names: Mapping[str, str], pages: int | None) -> dict[str, str]:
    """Undoes `expand_pages` for each name that has all of the file's pages, with the same steps."""
    steps_by_stem = defaultdict(list)
    for name, steps in names.items():
        if is_page(name, steps):
            steps_by_stem[name.rpartition("-")[0]].append(for_all_pages(steps))
    whole = {
        stem: steps[0]
        for stem, steps in steps_by_stem.items()
        if len(steps) == (pages or 1) and len(set(steps)) == 1 and stem not in names
    }
    collapsed = {}
    for name, steps in names.items():
        stem = name.rpartition("-")[0]
        if stem in whole and is_page(name, steps):
            collapsed[stem] = whole[stem]
        else:
            collapsed[name] = steps
    return collapsed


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
    """Raises InvalidParameter if a single picture would take the name that stands for all of the image's pages."""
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
    """Raises TooManyRenditions if an image can't have so many pages, over all of its names."""
    if count > max_pages:
        raise TooManyRenditions(
            f"An image may have {max_pages} pages in all of its renditions (MAX_PAGES), and this would make {count}. "
            "Split the document, or ask for fewer renditions of each page."
        )
