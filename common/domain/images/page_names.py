"""`page:all` under the name `text` gives an image the *pages* `text-1` to `text-N`, with `page:1` to `page:N`.

Nothing else is stored about them: a name is a page if it ends with the number of the page that its steps choose. So
`page:all` reaches no row and no worker. Pages have a limit of their own, and don't count as renditions.

This module reads names and canonical texts. all_pages.py expands a request.
"""

import re
from collections import defaultdict
from collections.abc import Mapping

DEFAULT_MAX_PAGES = 1000
MAX_NAME_LENGTH = 32
_ALL_PAGES_STEP = "page:all"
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


def pages_beside_first(names: Mapping[str, str]) -> dict[str, str]:
    """Returns the other pages of the name of which the first name is a page, if it is one, with their steps."""
    first = next(iter(names), None)
    if first is None or not is_page(first, names[first]):
        return {}
    stem = first.rpartition("-")[0]
    return {
        name: steps
        for name, steps in names.items()
        if name != first and name.rpartition("-")[0] == stem and is_page(name, steps)
    }


def number_of(page: str) -> int:
    """Returns the number at the end of a page's name."""
    return int(page.rpartition("-")[2])


def for_all_pages(processing: str) -> str:
    """Returns a page's canonical processing with `page:all` in place of its number."""
    return _PAGE_STEP.sub(_ALL_PAGES_STEP, processing, count=1)


def stands_for_pages(processing: str) -> bool:
    """Whether a canonical processing has `page:all`."""
    return processing.startswith(_ALL_PAGES_STEP)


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
