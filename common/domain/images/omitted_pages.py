"""Lists and events show only the first page of each name of a long document. Its own JSON has all of them."""

from collections.abc import Mapping
from dataclasses import replace

from common.domain.images.image import Image
from common.domain.images.page_names import is_page


def listed_names(names: Mapping[str, str], max_renditions: int) -> dict[str, str]:
    """Returns the names that a list shows. An image with up to `max_renditions` names shows all of them.

    A page stays if its steps differ from those of its name's first page, because it may hide something else.
    """
    if len(names) <= max_renditions:
        return dict(names)
    return {name: steps for name, steps in names.items() if not _follows_first_page(name, steps, names)}


def _follows_first_page(name: str, processing: str, names: Mapping[str, str]) -> bool:
    stem, _, page = name.rpartition("-")
    if page == "1" or not is_page(name, processing):
        return False
    return names.get(f"{stem}-1") == processing.replace(f"page:{page}", "page:1", 1)


def without_further_pages(image: Image, max_renditions: int) -> Image:
    """Returns the image with only its `listed_names`. Its status and times are still those of all pages."""
    names = listed_names(image.names, max_renditions)
    if len(names) == len(image.names):
        return image
    omitted = set(image.names.values()) - set(names.values())
    renditions = tuple(each for each in image.renditions if each.is_first or each.processing not in omitted)
    return replace(image, names=names, renditions=renditions, omitted_pages=len(image.names) - len(names))
