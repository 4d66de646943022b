"""Read an image as a ticket's holder may see it."""

from dataclasses import replace
from uuid import UUID

from common.domain.image import Image
from common.domain.principal import Principal
from common.domain.rendition import AskedBy
from common.domain.ticket import Ticket
from common.errors import ImageNotFound
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from common.usecases.images.get_image import get_image
from common.usecases.tickets.admit_holder import holders_of
from common.usecases.uploads.options import stored_options


async def get_ticket_image(ports: Ports, limits: WorkLimits, ticket: Ticket, image_id: UUID) -> Image:
    """Reads in the holders' slots. Raises ImageNotFound, also for a trashed image."""
    async with limits.reads.slot(holders_of(ticket.owner)):
        image = await get_image(ports, Principal(subject=ticket.owner), image_id)
    if image.is_trashed:
        raise ImageNotFound
    return image


def as_sent(ticket: Ticket, image: Image) -> Image:
    """Returns the image without what its owner has added or renamed since the upload."""
    renditions = tuple(each for each in image.renditions if each.asked_by is AskedBy.UPLOAD)
    return replace(
        image,
        filename=ticket.sent_names.get(image.id, image.filename),
        names={name: steps.canonical for name, steps in stored_options(ticket).renditions.items()},
        renditions=renditions,
        kept_placeholder=None,
        updated_at=max((each.completed_at or each.updated_at for each in renditions), default=image.created_at),
    )
