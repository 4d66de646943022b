"""Take the file of a direct upload, where clients can't reach the object store."""

from collections.abc import AsyncIterable, Callable
from contextlib import AbstractAsyncContextManager

from common.domain.ticket import Ticket
from common.errors import BadRequest, TooLarge
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import WorkLimits
from gateway.rate_limit import check_rate
from gateway.tickets.check_ticket import holders_of, own_account, upload_slot, valid_ticket
from gateway.uploads.accept_upload import receive_file

OpenBody = Callable[[], AbstractAsyncContextManager[AsyncIterable[bytes]]]


async def store_announced_file(
    ports: Ports, limits: WorkLimits, secret: str, open_body: OpenBody, declared_length: str | None
) -> Ticket:
    """Stores the file under the ticket's incoming key. `declared_length`: its size as the client has written it, if at all.

    Raises InvalidTicket, TicketExpired, RateLimited, and BadRequest if it isn't the announced file."""
    ticket = await valid_ticket(ports, limits, secret, is_direct=True)
    sender, size_bytes = holders_of(ticket.owner), ticket.max_bytes
    await check_rate(ports, limits, own_account(ticket))
    wrong = BadRequest(f"This isn't the announced file. Send its {size_bytes} bytes as the body, without a form around them.")
    if declared_length not in (None, str(size_bytes)):
        raise wrong
    async with upload_slot(limits, ticket):
        with limits.spool(sender, size_bytes) as spool:
            try:
                async with open_body() as chunks:
                    file = await receive_file(spool, chunks, None, size_bytes)
            except TooLarge:
                raise wrong from None
            if (file.size_bytes, file.sha256) != (size_bytes, ticket.sha256):
                raise wrong
            if not ticket.is_used_up:
                async with limits.transfers.slot(sender):
                    await ports.blobs.put(Bucket.RAW, ticket.incoming_key, file.content, "application/octet-stream")
    return ticket
