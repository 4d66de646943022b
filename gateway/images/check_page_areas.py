"""Checks the areas that an owner wants to hide, on the page that they are for. See missed_areas.py."""

from common.domain.accounts.payer import Payer
from common.domain.images.image import Image
from common.domain.images.rendition import Failure
from common.domain.jobs.job import Lane
from common.domain.processings.processing import Processing
from common.domain.visibility.missed_areas import (
    check_new_areas,
    check_page_areas,
    has_new_areas,
    later_page_with_areas,
)
from common.formats import Format
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from gateway.client_wait import LONGEST_WAIT_SECONDS
from gateway.images.call_worker import WorkerCall, measure_on_worker
from gateway.images.fetch_content import processing_failed


async def check_sent_areas(ports: Ports, limits: WorkLimits, payer: Payer, steps: Processing, image: Image) -> None:
    """Raises InvalidProcessing if a new area misses its page. A worker measures a later page for that.

    Also raises ProcessingFailed if that page is damaged, and what `measure_on_worker` does.
    """
    check_new_areas(steps, image)
    page = later_page_with_areas(steps)
    if page is None or not has_new_areas(steps, image):
        return
    kind = Format(image.content_type)
    steps.check_page(kind, image.pages)
    call = WorkerCall(payer, Lane(image.owner), LONGEST_WAIT_SECONDS)
    reply = await measure_on_worker(ports, limits, call, image, page)
    if isinstance(reply, Failure):
        raise processing_failed(reply.code, reply.detail)
    check_page_areas(steps, kind, (reply.width, reply.height))
