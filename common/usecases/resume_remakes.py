"""End the pauses of remakes that wait for another job of their image."""

from uuid import UUID

from common.domain.images.image import Image
from common.domain.images.rendition import DelayCode
from common.errors import Unavailable
from common.observability.telemetry import log
from common.ports import Ports
from common.usecases.retry_jobs import end_pauses


def has_waiting_remake(image: Image) -> bool:
    """Whether `resume_remakes` has anything to do. It saves a query if the image has just been read."""
    return any(each.delay and each.delay.code is DelayCode.OTHER_RENDITION for each in image.renditions)


async def resume_remakes(ports: Ports, image_id: UUID) -> None:
    """Makes the image's waiting remakes due. One that still has to wait is postponed again.

    Call this after a job of an image with several has ended, was removed, or got other steps.
    """
    try:
        await end_pauses(ports, await ports.dispatch.waiting_for_others(image_id))
    except Unavailable as error:  # the pauses also end by themselves
        log.warning("resuming remakes postponed", service=error.service, reason=error.reason)
