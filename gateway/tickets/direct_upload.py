"""Complete a direct upload, and take its file where clients can't reach the object store.

The client can write only to the upload's incoming key, and the image gets a copy. So an address that is used again
can't change an image, or bring a deleted one back.
"""

from collections.abc import AsyncIterable, AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from uuid import UUID

from common.domain.accounts.payer import Payer
from common.domain.accounts.principal import Actor, Principal
from common.domain.accounts.ticket import Ticket
from common.domain.images.image import Image
from common.domain.images.upload_options import stored_options
from common.errors import (
    AccountErasing,
    BadRequest,
    BlobNotFound,
    ImageNotFound,
    InvalidProcessing,
    NotUploaded,
    QuotaExceeded,
    TicketExpired,
    TooLarge,
    Unavailable,
    UnsupportedMedia,
)
from common.formats import Format
from common.formats.sniffing import sniff
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import ReceivedFile, WorkLimits
from gateway.images.get_image import get_image
from gateway.rate_limit import check_rate
from gateway.tickets.check_ticket import upload_slot, valid_ticket
from gateway.uploads.accept_upload import UploadPolicy, accept_upload, receive_file
from gateway.uploads.restore_original import asks_for_original, restore_original, undelete_original
from gateway.uploads.upload_request import StoredFile, UploadRequest
from gateway.watch_erasures import admit_writer

# The checks of a JPEG end where its pixels begin. That is within the first of these, unless it has much metadata.
HEAD_BYTES = 96 * 1024
LONG_HEAD_BYTES = 1024 * 1024
READ_BYTES = 256 * 1024
OpenBody = Callable[[], AbstractAsyncContextManager[AsyncIterable[bytes]]]


async def complete_direct_upload(
    ports: Ports,
    limits: WorkLimits,
    policy: UploadPolicy,
    caller: Principal,
    upload_id: UUID,
    idempotency_key: str | None,
    request_id: str,
) -> Image:
    """Returns the upload's image, the same each time.

    Raises ImageNotFound, NotUploaded, TicketExpired if it was deleted, and what `accept_upload` does.
    """
    ticket = await find_direct_upload(ports, limits, caller, upload_id)
    if ticket.is_used_up:
        image = await _image_of(ports, limits, caller, ticket)
        return await _complete_again(ports, limits, policy, ticket, image, caller.actor)
    try:
        image = await _accept(ports, limits, policy, ticket, idempotency_key, request_id, caller.actor)
    except UnsupportedMedia, TooLarge, InvalidProcessing:
        await remove_incoming(ports, limits, ticket)
        raise
    except (BlobNotFound, TicketExpired, QuotaExceeded) as error:
        # Another request may have completed it meanwhile.
        if (ticket := await find_direct_upload(ports, limits, caller, upload_id)).is_used_up:
            image = await _image_of(ports, limits, caller, ticket)
            if isinstance(error, QuotaExceeded) and not image.has_original:
                raise  # the ticket was used for the image whose original has no room
            return image
        if isinstance(error, BlobNotFound):
            raise NotUploaded("The file isn't there. Send it to upload.url, and then complete the upload.") from None
        raise
    await remove_incoming(ports, limits, ticket)
    return image


async def find_direct_upload(ports: Ports, limits: WorkLimits, caller: Principal, upload_id: UUID) -> Ticket:
    """Returns a direct upload that is open or completed. Raises ImageNotFound and TicketExpired."""
    with limits.paid_by(caller.payer):
        ticket = await ports.tickets.ticket(upload_id)
    if ticket and ticket.is_direct and caller.may_see(ticket.owner):
        if ticket.is_used_up or not ticket.has_ended(datetime.now(UTC)):
            return ticket
        if ticket.is_deleted:
            raise TicketExpired("This upload has been ended. Announce the file again.")
    raise ImageNotFound(
        "There is no upload with this id, it wasn't completed within an hour, "
        "or the API key that announced it no longer works. Announce the file again."
    )


async def _image_of(ports: Ports, limits: WorkLimits, caller: Principal, ticket: Ticket) -> Image:
    with limits.paid_by(caller.payer):
        return await get_image(ports, caller, ticket.image_ids[0])


async def _complete_again(
    ports: Ports, limits: WorkLimits, policy: UploadPolicy, ticket: Ticket, image: Image, actor: Actor
) -> Image:
    """If the incoming file is still there, an earlier request may have ended before it had restored the original."""
    with suppress(BlobNotFound, TooLarge):
        async with fetched_file(ports, limits, policy, ticket, None) as file:
            if file.sha256 == image.sha256:
                transfer_slot = partial(limits.transfers.slot, Payer(ticket.owner))
                rules = policy.renditions
                if asks_for_original(stored_options(ticket), image):
                    restored = await undelete_original(ports, image, file, rules, actor, transfer_slot)
                else:
                    restored = await restore_original(ports, image, file, rules.stale_after, transfer_slot())
                image = restored or image
        await remove_incoming(ports, limits, ticket)
    return image


async def _accept(
    ports: Ports,
    limits: WorkLimits,
    policy: UploadPolicy,
    ticket: Ticket,
    idempotency_key: str | None,
    request_id: str,
    actor: Actor,
) -> Image:
    key = ticket.incoming_key
    size_bytes = ticket.max_bytes
    sha256 = str(ticket.sha256)

    async def accept(file: ReceivedFile | StoredFile) -> Image:
        upload = UploadRequest(
            owner=ticket.owner,
            payer=Payer(ticket.owner),
            file=file,
            options=stored_options(ticket),
            request_id=request_id,
            actor=actor,
            idempotency_key=idempotency_key,
            ticket_id=ticket.id,
        )
        accepted = await accept_upload(ports, limits, policy, upload)
        return accepted.image

    def stored(head: bytes | Path) -> StoredFile:
        return StoredFile(key=key, content=head, filename=ticket.filename, size_bytes=size_bytes, sha256=sha256)

    came_to_gateway = ticket.secret_hash is not None
    with limits.paid_by(Payer(ticket.owner)):
        head = await ports.blobs.head(Bucket.RAW, key, HEAD_BYTES, with_sha256=not came_to_gateway)
    # Whether the gateway or the store has checked the file when it arrived. Some stores ignore checksums.
    is_verified = head.size_bytes == size_bytes and (came_to_gateway or head.sha256 == sha256)
    if is_verified and len(head.content) == size_bytes:
        return await accept(stored(head.content))
    if is_verified and sniff(head.content) is Format.JPEG:
        with suppress(UnsupportedMedia):  # perhaps only because the head is too short
            return await accept(stored(head.content))
        if size_bytes > LONG_HEAD_BYTES:
            async with fetched_file(ports, limits, policy, ticket, range(LONG_HEAD_BYTES)) as file:
                with suppress(UnsupportedMedia):
                    return await accept(stored(file.content))
    async with fetched_file(ports, limits, policy, ticket, None) as file:
        if (file.size_bytes, file.sha256) != (size_bytes, sha256):
            raise NotUploaded(
                "The file that was sent isn't the announced one. Send that one, and then complete the upload."
            )
        return await accept(stored(file.content) if is_verified else file)


@asynccontextmanager
async def fetched_file(
    ports: Ports, limits: WorkLimits, policy: UploadPolicy, ticket: Ticket, part: range | None
) -> AsyncIterator[ReceivedFile]:
    """Reads a direct upload's file, or a part of it, into a spool. Raises BlobNotFound and TooLarge."""
    payer = Payer(ticket.owner)
    max_bytes = policy.max_file_bytes
    with limits.spool(payer, len(part) if part else ticket.max_bytes) as spool:
        with limits.paid_by(payer):
            async with ports.blobs.open(Bucket.RAW, ticket.incoming_key, part, READ_BYTES) as blob:
                file = await receive_file(spool, blob.chunks, ticket.filename, max_bytes)
        yield file


async def remove_incoming(ports: Ports, limits: WorkLimits, ticket: Ticket) -> None:
    with suppress(Unavailable), limits.paid_by(Payer(ticket.owner)):  # then the sweep removes it
        await ports.blobs.delete(Bucket.RAW, ticket.incoming_key)


async def store_announced_file(
    ports: Ports, limits: WorkLimits, secret: str, open_body: OpenBody, declared_length: str | None
) -> Ticket:
    """Stores the file under the ticket's incoming key.

    `declared_length`: its size as the client has written it, if at all.

    Raises InvalidTicket, TicketExpired, RateLimited, and BadRequest if it isn't the announced file.
    """
    ticket = await valid_ticket(ports, limits, secret, is_direct=True)
    await admit_writer(ports, limits, ticket.owner)
    payer = ticket.holders
    size_bytes = ticket.max_bytes
    await check_rate(ports, limits, ticket.payer)
    wrong = BadRequest(
        f"This isn't the announced file. Send its {size_bytes} bytes as the body, without a form around them."
    )
    if declared_length not in (None, str(size_bytes)):
        raise wrong
    async with upload_slot(limits, ticket):
        with limits.spool(payer, size_bytes) as spool:
            try:
                async with open_body() as chunks:
                    file = await receive_file(spool, chunks, None, size_bytes)
            except TooLarge:
                raise wrong from None
            if (file.size_bytes, file.sha256) != (size_bytes, ticket.sha256):
                raise wrong
            if not ticket.is_used_up:
                with limits.paid_by(payer):
                    await ports.blobs.put(Bucket.RAW, ticket.incoming_key, file.content, "application/octet-stream")
    try:
        await ports.accounts.check_writer()
    except AccountErasing:
        await remove_incoming(ports, limits, ticket)
        raise
    return ticket
