"""Finds the ticket whose secret is in a request's path, and keeps its holder within a budget.

Secrets are never logged.

A holder is anonymous. They take none of the owner's slots, and only the images that they add count against the owner's
rate.
"""

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime
from uuid import UUID

from common.domain.accounts.payer import ANY_TICKET_HOLDER, Party, Payer
from common.domain.accounts.principal import Principal
from common.domain.accounts.ticket import Ticket, hash_of
from common.domain.confirmed_reads import confirmed_reads
from common.domain.images.all_pages import expand_pages
from common.domain.images.image import DEFAULT_NAME, Image
from common.domain.images.rendition import AskedBy
from common.domain.images.upload_options import stored_options
from common.errors import ImageNotFound, InvalidTicket, QuotaExceeded, RateLimited, Unavailable
from common.observability.telemetry import RATE_LIMITED
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from gateway.images.get_image import get_image
from gateway.rate_limit import check_rate


async def valid_ticket(ports: Ports, limits: WorkLimits, secret: str, *, is_direct: bool = False) -> Ticket:
    """Returns the ticket, also if its uploads are used up.

    Raises InvalidTicket and TicketExpired.
    """
    # Anybody can ask, and must not cause a write.
    with confirmed_reads(enabled=False), limits.paid_by(ANY_TICKET_HOLDER):
        ticket = await ports.tickets.ticket_with(hash_of(secret))
    if ticket is None or ticket.is_direct != is_direct or ticket.owner in limits.erasing:
        raise InvalidTicket("There is no such ticket. Use its address exactly as you got it, or ask for a new one.")
    ticket.check_not_ended(datetime.now(UTC))
    return ticket


@asynccontextmanager
async def upload_slot(limits: WorkLimits, ticket: Ticket) -> AsyncIterator[None]:
    """Holds a slot for a holder's upload."""
    with anonymous_errors():
        async with limits.ticket_uploads.slot(ticket.payer), limits.uploads.slot(ticket.holders):
            yield


@contextmanager
def anonymous_errors() -> Iterator[None]:
    """Rewords the block's errors that would tell an anonymous client about the owner or other clients."""
    try:
        yield
    except QuotaExceeded as error:
        error.detail = "There is no room for this picture. Send a smaller one, or tell the owner of this site."
        raise
    except Unavailable as error:
        if error.service == "gateway":
            error.detail = "Too many uploads are under way; try again soon."
        raise


async def check_owners_rate(ports: Ports, limits: WorkLimits, owner: str) -> None:
    """Checks that the owner has a request left for an upload.

    Raises RateLimited. Counts nothing.
    """
    if ports.limiter is None:
        return
    try:
        with suppress(Unavailable):
            async with limits.reads.slot(Payer(owner, Party.TICKET_HOLDERS)):
                await ports.limiter.check(owner)
    except RateLimited:
        RATE_LIMITED.inc()
        raise


async def count_for_owner(ports: Ports, limits: WorkLimits, owner: str) -> None:
    """Counts an upload against the owner's rate.

    It is accepted already, so nothing can refuse it.
    """
    if ports.limiter is not None:
        with suppress(RateLimited, Unavailable):
            async with limits.reads.slot(Payer(owner, Party.TICKET_HOLDERS)):
                await ports.limiter.admit(owner)


async def admit_reader(ports: Ports, limits: WorkLimits, secret: str, image_id: UUID) -> Ticket:
    """Returns the ticket by which the image came.

    Raises ImageNotFound, RateLimited, and what `valid_ticket` does.
    """
    ticket = await valid_ticket(ports, limits, secret)
    await check_rate(ports, limits, ticket.payer)
    if image_id not in ticket.image_ids:
        raise ImageNotFound
    return ticket


async def get_ticket_image(ports: Ports, limits: WorkLimits, ticket: Ticket, image_id: UUID) -> Image:
    """Reads an image in the holders' slots.

    Raises ImageNotFound, also for a trashed image.
    """
    with limits.paid_by(ticket.holders):
        image = await get_image(ports, Principal(subject=ticket.owner), image_id)
    if image.is_trashed:
        raise ImageNotFound
    return image


def as_sent(ticket: Ticket, image: Image) -> Image:
    """Returns the image without what its owner has added or renamed since the upload."""
    renditions = tuple(each for each in image.renditions if each.asked_by is AskedBy.UPLOAD)
    options = stored_options(ticket)
    asked = expand_pages(options.renditions, image.pages, max_pages=None)
    # The default's steps depend on the picture, and its name is implied.
    is_implied = options.is_default and list(asked) == [DEFAULT_NAME]
    names = {} if is_implied else {name: steps.canonical for name, steps in asked.items()}
    return replace(
        image,
        filename=ticket.sent_names.get(image.id, image.filename),
        names=names,
        renditions=renditions,
        kept_placeholder=None,
        updated_at=max((each.completed_at or each.updated_at for each in renditions), default=image.created_at),
    )
