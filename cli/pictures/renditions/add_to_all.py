"""`renditions add`: queues one more rendition for every selected image, without waiting for the pictures."""

import asyncio
from collections import Counter
from collections.abc import AsyncGenerator, Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from cli.pictures.renditions.page_tasks import steps_of_pages
from cli.pictures.renditions.report import FAILED_REPLACEMENT, ORIGINAL_DELETED
from cli.pictures.renditions.selection import Selection
from common.domain.images.all_pages import at_page
from common.domain.images.focus_followers import text_for
from common.domain.images.hiding_content import has_to_follow
from common.domain.images.image import Image, Priority
from common.domain.images.image_keys import is_failed_replacement
from common.domain.images.page_edits import page_views
from common.domain.images.step_losses import loss_from
from common.domain.processings.processing import Processing
from common.domain.visibility.missed_areas import check_new_areas
from common.errors import (
    FileLost,
    ImageNotFound,
    InvalidParameter,
    InvalidProcessing,
    OriginalDeleted,
    OriginFailed,
    QuotaExceeded,
    RemakePending,
    ResultNotReady,
    SourceUnknown,
    TooManyRenditions,
)
from common.observability.telemetry import about, log
from common.ports import Ports
from gateway.images.add_rendition import RenditionPolicy
from gateway.images.put_pages import PagesRequest, put_pages
from gateway.images.put_rendition import put_rendition

CONCURRENT_ADDITIONS = 8
# For an image that a source has fetched, and whose original the service hasn't kept.
ORIGIN_UNREACHABLE = (
    "This copy's file is only at its origin. Run the command again where the source's settings and its origin are."
)
# These errors concern one image only.
_REFUSALS = (
    FileLost,
    InvalidParameter,
    InvalidProcessing,
    OriginalDeleted,
    QuotaExceeded,
    RemakePending,
    ResultNotReady,
    TooManyRenditions,
)


Outcome = Literal["added", "already_present", "refused", "skipped"]


class _Skipped(Exception):
    """The command leaves an image alone. The message says why."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Totals:
    """How far adding a rendition to all images has come.

    Attributes:
        last_upload_time: When the latest image so far was uploaded.
        refused: The images that can't have the rendition. The log says why.
        skipped: The images that were left alone on purpose.
    """

    last_upload_time: datetime
    added: int
    already_present: int
    refused: int
    skipped: int


async def add_to_all(
    ports: Ports,
    name: str,
    steps: Processing,
    policy: RenditionPolicy,
    selection: Selection,
    *,
    force: bool = False,
    is_preset: bool = False,
    on_skip: Callable[[Image, str], None] = lambda *_: None,
) -> AsyncGenerator[Totals]:
    """Adds the rendition to each image, the oldest first, at low priority.

    Yields the progress after each page of images.

    Safe to repeat: an image that has the rendition already is left alone, and so is the trash.

    It skips an upload that failed to replace another image, and an image without its original. Unless `force` is set,
    it also skips an image that would lose something by the new steps, as for `renditions update`.

    Raises Unavailable if the database is down, or if the object store is down and an image came from a source.
    """
    counts: Counter[Outcome] = Counter()
    semaphore = asyncio.Semaphore(CONCURRENT_ADDITIONS)

    def check_wanted(image: Image) -> None:
        for each, each_steps, view in _targets(image, name, steps, policy):
            if reason := _reason_to_skip(view, each, each_steps, force=force):
                raise _Skipped(reason)

    async def add_unless_skipped(listed_image: Image) -> Outcome:
        image = await ports.images.get(listed_image.id) or listed_image
        try:
            check_wanted(image)
            if not is_preset:
                check_new_areas(at_page(steps, 1), image)
            # The owner may blur or redact the picture at any moment, so the locked image is checked again.
            if pages := steps_of_pages(image, name, steps, policy):
                request = PagesRequest(
                    pages=pages, priority=Priority.LOW, policy=policy, force=force, check=check_wanted
                )
                await put_pages(ports, image, request)
            else:
                await put_rendition(ports, image, name, steps, Priority.LOW, policy, force=force, check=check_wanted)
        except _Skipped as skipped:
            on_skip(image, f"{name} is skipped, because {skipped}")
            return "skipped"
        except OriginalDeleted as error:
            if error.mark_id:
                raise
            on_skip(image, f"{name} is skipped, because {ORIGINAL_DELETED}")
            return "skipped"
        return "added"

    async def add_to_image(image: Image) -> Outcome:
        """Adds the rendition to one image. An error that concerns only this image is logged, and not raised."""
        with about(image):  # names the image in the log
            try:
                if all(_has_steps(view, each, wanted) for each, wanted, view in _targets(image, name, steps, policy)):
                    return "already_present"
                async with semaphore:
                    return await add_unless_skipped(image)
            except _REFUSALS as error:
                detail = ORIGIN_UNREACHABLE if isinstance(error, SourceUnknown) else error.detail
                log.error("rendition refused", detail=detail)
                return "refused"
            except OriginFailed as error:
                log.error("rendition refused", detail=ORIGIN_UNREACHABLE, reason=error.reason)
                return "refused"
            except ImageNotFound:
                return "already_present"  # The image was deleted just now, so nothing is left to do.

    async for page in selection.pages(ports):
        counts.update(await asyncio.gather(*(add_to_image(image) for image in page)))
        yield Totals(
            last_upload_time=page[-1].created_at,
            added=counts["added"],
            already_present=counts["already_present"],
            refused=counts["refused"],
            skipped=counts["skipped"],
        )


def _targets(
    image: Image, name: str, steps: Processing, policy: RenditionPolicy
) -> list[tuple[str, Processing, Image]]:
    """Returns the name, or each of its pages, with its steps and as much of the image as concerns it."""
    pages = steps_of_pages(image, name, steps, policy)
    if not pages:
        return [(name, steps, image)]
    return [(page, pages[page], view) for page, view in page_views(image, pages).items()]


def _has_steps(image: Image, name: str, steps: Processing) -> bool:
    has_steps = image.followers.get(name, image.names.get(name)) == steps.canonical
    return has_steps and not has_to_follow(image, name, image.names[name])


def _reason_to_skip(image: Image, name: str, steps: Processing, *, force: bool) -> str | None:
    if is_failed_replacement(image):
        return FAILED_REPLACEMENT
    text = text_for(image, steps)
    is_further_name = name not in image.named() and any(each.processing == text for each in image.renditions)
    loss = None if force or is_further_name else loss_from(image, name, steps)
    return f"{loss}; --force includes it" if loss else None
