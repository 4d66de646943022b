"""Refuses an area to hide that lies wholly outside the picture, because its owner would believe it hidden.

That concerns only steps that the owner sends. A preset and the operator's defaults serve pictures of every size, and
the steps of a stored rendition or an issued link must go on working. In those, such an area hides nothing.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import cast

from common.domain.images.image import Image
from common.domain.processings.processing import Processing
from common.domain.processings.step_sizes import largest_sizes_after_steps
from common.domain.steps import Crop, Hidden, Redact
from common.domain.visibility.hiding import hidden_by, processings_of
from common.errors import InvalidProcessing
from common.formats import Format, Size


def check_areas(processing: Processing, kind: Format, size: Size) -> None:
    """Raises InvalidProcessing if an area certainly misses the picture, for an original of that format and size."""
    for index, (width, height) in _missed_areas(processing, kind, size):
        raise InvalidProcessing(
            f"covers nothing, because the picture has no more than {width} × {height} pixels at this step. "
            "Name an area within that. If you measured it on the original, put this step first.",
            step=processing.steps[index].canonical,
        )


def later_page_with_areas(processing: Processing) -> int | None:
    """Returns the processing's page, if `check_areas` can't check its areas because that isn't the first."""
    page = processing.page or 1
    return page if page > 1 and Hidden.AREA in hidden_by(processing.steps) else None


def check_page_areas(processing: Processing, kind: Format, page_size: Size) -> None:
    """Does what `check_areas` does, for a later page whose size is known."""
    try:
        check_areas(replace(processing, page=None), kind, page_size)
    except InvalidProcessing as error:
        error.detail += f" This concerns page {processing.page}."
        raise


def without_missed_areas(processing: Processing, kind: Format, size: Size) -> Processing:
    """Returns steps that make the same picture, and pass `check_areas`. Raises InvalidProcessing."""
    missed = dict(_missed_areas(processing, kind, size))
    return replace(processing, steps=tuple(step for index, step in enumerate(processing.steps) if index not in missed))


def _missed_areas(processing: Processing, kind: Format, size: Size) -> Iterator[tuple[int, Size]]:
    """Yields the index of each step whose area misses the picture, with the picture's largest size there."""
    is_size_known = (processing.page or 1) == 1  # `check_page_areas` is for a later page
    if not is_size_known or Hidden.AREA not in hidden_by(processing.steps):
        return
    sizes = largest_sizes_after_steps(processing.applied_to(kind).steps, size)
    for index, (step, (width, height)) in enumerate(sizes):
        if step.hides is not Hidden.AREA:
            continue
        area = cast(Crop, cast(Redact, step).area)
        if area.x >= width or area.y >= height:
            yield index, (width, height)


def check_new_areas(processing: Processing, image: Image) -> None:
    """Does what `check_areas` does for a stored image, unless one of its named renditions has these steps already."""
    if has_new_areas(processing, image):
        check_areas(processing, Format(image.content_type), (image.width, image.height))


def has_new_areas(processing: Processing, image: Image) -> bool:
    """Whether the processing hides an area, and none of the image's named renditions has these steps."""
    if Hidden.AREA not in hidden_by(processing.steps):
        return False
    own = [text for rendition in image.named().values() for text in processings_of(rendition)]
    return processing.canonical not in own
