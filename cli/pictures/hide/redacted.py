"""The redacted picture that `hide` puts in an image's place, and which of the image's renditions it can keep."""

from dataclasses import dataclass

from common.domain.images.page_names import collapse_pages, is_page, page_in, stands_for_pages
from common.domain.steps import Hidden
from common.formats import Size
from image_processor_client.resources import Image, Rendition


@dataclass(frozen=True, slots=True)
class RedactedPicture:
    """It has a `reduced_size` only if the service couldn't make it as large as the original."""

    content: bytes
    suffix: str
    reduced_size: Size | None = None
    pages: int = 1


def kept_renditions(image: Image, redacted: RedactedPicture) -> dict[str, str]:
    """Returns the steps of the redacted picture's renditions, by name. The image's first rendition comes first.

    The first one decides what the picture's path hides. So if the image has none, one that hides it all comes first.
    """
    renditions = image["renditions"]
    first_names = [image["rendition"]] if image["rendition"] else image["hiding_renditions"]
    names = sorted(renditions, key=lambda name: name not in first_names)
    possible = [name for name in names if not _why_steps_are_lost(image, renditions[name], redacted)]
    # With `page:all`, the copy gets as many pages as it has.
    steps_by_name = collapse_pages({name: _steps_of(image, name) for name in possible}, image["pages"])
    return {name: steps for name, steps in steps_by_name.items() if not _needs_original(steps, redacted)}


def _steps_of(image: Image, name: str) -> str:
    """Returns the steps that ask for a rendition again. It may still be waiting for those that hide something."""
    rendition = image["renditions"][name]
    return rendition["focus_processing"] or image["hiding_renditions"].get(name) or rendition["processing"]


def lost_renditions(image: Image, redacted: RedactedPicture) -> dict[str, str]:
    """Returns the names that the redacted picture can't have, each with the reason."""
    kept = kept_renditions(image, redacted)
    lost = {}
    for name, rendition in image["renditions"].items():
        is_kept_page = is_page(name, rendition["processing"]) and stands_for_pages(
            kept.get(name.rpartition("-")[0], "")
        )
        if name not in kept and not is_kept_page:
            lost[name] = _why_steps_are_lost(image, rendition, redacted) or "can't be made from a plain picture"
    return lost


def _needs_original(steps: str, redacted: RedactedPicture) -> bool:
    lacks_page = (page_in(steps) or 1) > redacted.pages
    return lacks_page or any(step.startswith(("second:", "format:svg")) for step in steps.split("|"))


def _why_steps_are_lost(image: Image, rendition: Rendition, redacted: RedactedPicture) -> str | None:
    steps = rendition["processing"].split("|")
    if rendition["status"] == "failed":
        return "has failed"
    if any(step.startswith(f"watermark:{image['id']}") for step in steps):
        return "has the unredacted image as its watermark"
    names_an_area = Hidden.AREA in rendition["hides"] or any(step.startswith("crop:") for step in steps)
    if redacted.reduced_size and names_an_area:
        return "names an area in pixels, which would lie elsewhere in the smaller copy"
    return None
