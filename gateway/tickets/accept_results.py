"""Make an image without its original from finished pictures, as the import of an export does.

Each picture comes as the file of a direct upload. So it may be large, counts in the quota while it waits, and is swept
if nobody asks for the image. The pictures are stored first, and then one commit adds the whole image. That commit also
uses up the first picture's upload, by which a repeated request finds the image.
"""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from uuid import UUID

from common.domain.accounts.principal import Principal
from common.domain.accounts.ticket import Ticket
from common.domain.images.hidden_files import check_not_hidden_file
from common.domain.images.image import Image
from common.domain.images.kept_results import KeptResults
from common.domain.images.rendition import Rendition
from common.errors import ImageProcessorError, InvalidParameter, TicketExpired, Unavailable
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import WorkLimits
from common.runtime.overlap import overlap
from common.usecases.announce import announce_images
from common.usecases.publish_job import FIRST_DISPATCH
from gateway.images.get_image import get_image
from gateway.tickets.direct_upload import find_direct_upload, remove_incoming
from gateway.tickets.store_result import store_result
from gateway.uploads.accept_upload import UploadPolicy
from gateway.uploads.store_upload import check_not_closed

# Each picture takes a slot or a thread of the caller while it is checked.
PICTURES_AT_ONCE = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class ResultsRequest:
    """`upload_ids` has the direct upload of each picture, by its canonical steps."""

    results: KeptResults
    upload_ids: dict[str, UUID]
    respects_trash: bool


async def accept_results(
    ports: Ports, limits: WorkLimits, policy: UploadPolicy, caller: Principal, request: ResultsRequest
) -> Image:
    """Checks and stores the pictures, and returns their image, which is completed.

    Returns a stored image instead if that has the key, the same original and these renditions.

    Raises what `KeptResults.check`, `store_result` and `store_upload` do, and ImageNotFound for an unknown upload.
    """
    results = request.results
    results.check(policy.renditions.max_renditions, policy.renditions.max_pages)
    first_upload_id = request.upload_ids[results.processings[0]]
    if earlier := await _earlier_image(ports, limits, caller, first_upload_id, results):
        return earlier
    if request.respects_trash:
        await check_not_closed(ports, limits, caller.payer, results.upload)

    tickets = {steps: await _open_upload(ports, limits, caller, each) for steps, each in request.upload_ids.items()}
    try:
        image = await _store(ports, limits, policy, caller, results, tickets)
    except Unavailable:
        raise
    except ImageProcessorError:
        # The same request may have succeeded meanwhile, and removed the files.
        if earlier := await _earlier_image(ports, limits, caller, first_upload_id, results):
            return earlier
        raise
    await announce_images(ports, [image])
    log.info("results accepted", image_id=str(image.id), pictures=len(tickets))
    with suppress(Unavailable):  # then they expire
        await overlap(partial(_end_upload, ports, limits, caller), tickets.values(), PICTURES_AT_ONCE)
    return image


async def _earlier_image(
    ports: Ports, limits: WorkLimits, caller: Principal, upload_id: UUID, results: KeptResults
) -> Image | None:
    """Returns the image that the same request has made before."""
    ticket = await find_direct_upload(ports, limits, caller, upload_id)
    if not ticket.is_used_up:
        return None
    with limits.paid_by(caller.payer):
        image = await get_image(ports, caller, ticket.image_ids[0])
    return image if (image.owner, image.sha256) == (results.upload.owner, results.upload.sha256) else None


async def _open_upload(ports: Ports, limits: WorkLimits, caller: Principal, upload_id: UUID) -> Ticket:
    """Returns a direct upload whose file may become a picture of the caller's."""
    ticket = await find_direct_upload(ports, limits, caller, upload_id)
    if ticket.owner != caller.subject:
        raise InvalidParameter("pictures", f"the upload {upload_id} is another account's; announce the file yourself")
    if ticket.is_used_up:
        raise TicketExpired(f"The upload {upload_id} has become an image already. Announce its file again.")
    with limits.paid_by(caller.payer):
        check_not_hidden_file(await ports.hidden_files.of_file(ticket.owner, str(ticket.sha256)))
    return ticket


async def _store(
    ports: Ports,
    limits: WorkLimits,
    policy: UploadPolicy,
    caller: Principal,
    results: KeptResults,
    tickets: dict[str, Ticket],
) -> Image:
    """Stores the pictures, and then their rows. A refusal leaves no picture. After an outage, the sweep decides."""
    now = datetime.now(UTC)
    stored: list[Rendition] = []

    async def store(rendition: Rendition) -> Rendition:
        result = await store_result(ports, limits, policy, tickets[rendition.processing], rendition)
        finished = replace(rendition, result=results.with_placeholder(rendition, result))
        stored.append(finished)
        return finished

    try:
        image = results.image(await overlap(store, results.renditions(now), PICTURES_AT_ONCE), now)
        with limits.paid_by(caller.payer):
            quota = await ports.quotas.quota_of(image.owner, policy.renditions.max_stored_bytes)
        is_private_by_default = policy.renditions.private_uploads and image.private is None
        added = await ports.images.add(
            replace(image, private=True) if is_private_by_default else image,
            FIRST_DISPATCH,
            max_stored_bytes=quota,
            ticket_id=tickets[results.processings[0]].id,
            is_private_by_default=is_private_by_default,
        )
    except Unavailable:
        raise  # The commit may have succeeded, with only its response lost.
    except ImageProcessorError:
        await _remove_pictures(ports, stored)
        raise
    if added.image.id != image.id:
        await _remove_pictures(ports, stored)
    return added.image


async def _remove_pictures(ports: Ports, renditions: Iterable[Rendition]) -> None:
    keys = [each.result.key for each in renditions if each.result]
    with suppress(Unavailable):  # then the sweep removes them
        await overlap(partial(ports.blobs.delete, Bucket.PROCESSED), keys)


async def _end_upload(ports: Ports, limits: WorkLimits, caller: Principal, ticket: Ticket) -> None:
    """Ends a direct upload, so that its file no longer counts as announced."""
    with limits.paid_by(caller.payer):
        await ports.tickets.delete_ticket(ticket.id)
    await remove_incoming(ports, limits, ticket)
