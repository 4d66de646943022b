"""Accept a picture from a ticket's holder."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, suppress
from dataclasses import replace
from functools import partial
from uuid import UUID

from common.domain.accounts.payer import Payer
from common.domain.accounts.principal import Actor
from common.domain.accounts.ticket import Ticket
from common.domain.images.filenames import safe_name
from common.domain.images.image import Image
from common.domain.images.upload_options import stored_options
from common.domain.jobs.job import Lane
from common.errors import InvalidParameter, TicketExpired, Unavailable
from common.formats import Format
from common.ports import Ports
from common.ports.renderer import Measured
from common.ports.work_limits import ReceivedFile, WorkLimits
from gateway.rate_limit import check_rate
from gateway.tickets.check_ticket import check_owners_rate, count_for_owner, upload_slot, valid_ticket
from gateway.uploads.accept_upload import UploadPolicy, accept_upload, check_format_allowed
from gateway.uploads.measure_file import measure_file
from gateway.uploads.upload_request import UploadRequest

ReceiveFile = Callable[[Payer, int], AbstractAsyncContextManager[ReceivedFile]]
"""Receives the file for a payer, up to a number of bytes, and discards it on exit."""


async def accept_by_ticket(
    ports: Ports,
    limits: WorkLimits,
    policy: UploadPolicy,
    secret: str,
    receive: ReceiveFile,
    key: str | None,
    request_id: str,
) -> tuple[Ticket, Image]:
    """Receives the file only once the ticket and the rates allow it.

    `key`: the idempotency key.

    Raises InvalidTicket, TicketExpired, RateLimited, and what `accept_upload` does.
    """
    ticket = await valid_ticket(ports, limits, secret)
    payer = ticket.holders
    if key is None:
        ticket.check_uploads_left()
    await check_rate(ports, limits, ticket.payer)
    if not ticket.is_used_up:
        await check_owners_rate(ports, limits, ticket.owner)
    # No header's key has a tab, so this can't be one of the owner's keys, or another ticket's.
    own_key = key and f"{ticket.id}\t{key}"
    async with upload_slot(limits, ticket), receive(payer, min(ticket.max_bytes, policy.max_file_bytes)) as file:
        options = stored_options(ticket)
        measure = partial(_measure_for_holder, ports, limits, ticket, file)
        upload = UploadRequest(
            owner=ticket.owner,
            file=file,
            options=options,
            request_id=request_id,
            actor=Actor(f"ticket:{ticket.id}", ticket.owner),
            idempotency_key=own_key,
            ticket_id=ticket.id,
            payer=payer,
            measure=measure,
        )
        accepted = await accept_upload(ports, limits, policy, upload)
        if accepted.is_new:
            await count_for_owner(ports, limits, ticket.owner)

    image = accepted.image
    # The ticket was read before the upload, so it lacks this name.
    return replace(ticket, sent_names={image.id: safe_name(file.filename, image.content_type)}), image


async def _measure_for_holder(
    ports: Ports, limits: WorkLimits, ticket: Ticket, file: ReceivedFile, image_id: UUID, kind: Format
) -> Measured:
    """Measures a file for a ticket's holder.

    Uses up an upload first, so that a holder can't keep the workers busy with files that are refused. An outage
    releases it, and so does a picture that is too small.

    A file that came by this ticket isn't measured again, so a page can repeat its upload even on a used-up ticket.
    """
    options = stored_options(ticket)
    check_format_allowed(options, kind)
    payer = ticket.holders
    filename = safe_name(file.filename, kind)
    for earlier_id in (each for each, name in ticket.sent_names.items() if name == filename):
        with limits.paid_by(payer):
            earlier = await ports.images.get(earlier_id)
        if earlier and earlier.sha256 == file.sha256:
            return Measured(width=earlier.width, height=earlier.height, pages=earlier.pages, duration=earlier.duration)
    with limits.paid_by(payer):
        await ports.tickets.reserve_upload(ticket.id, image_id, filename)
    try:
        measured = await measure_file(ports, limits, file.content, payer, Lane(str(payer)))
        options.check_large_enough(measured.width, measured.height)
    except Unavailable, InvalidParameter:
        with suppress(Unavailable, TicketExpired), limits.paid_by(payer):
            await ports.tickets.release_upload(ticket.id, image_id)
        raise
    return measured
