"""Keeps the areas in a source's `defaults` in place on a TIFF whose pixels aren't square.

Such an area counts the file's own pixels. So the source's copies keep those, and an image that was measured as on paper
isn't shown.
"""

from collections.abc import Iterable

from common.domain.steps import Hidden
from common.domain.visibility.viewers import Cover, Viewed
from common.errors import InvalidLink
from gateway.dialects.url_parser import ParsedRequest
from gateway.sources.file_facts import FileFacts


def hides_area(covers: Iterable[Cover]) -> bool:
    return any(cover.step.hides is Hidden.AREA for cover in covers)


async def check_areas_in_place(facts: FileFacts, request: ParsedRequest, upload: Viewed) -> None:
    """Raises InvalidLink if the source's areas would hide the wrong part. Also raises what `FileFacts` does."""
    if upload.size_to_keep and hides_area(request.view(upload.standing).covers) and await facts.is_stretched(upload):
        raise InvalidLink(
            "The source hides an area in pixels, and this TIFF is stretched because its pixels aren't square. "
            "Upload it with its size in pixels as original_size, or delete the image if it is the source's copy.",
            "hidden-area",
        )
