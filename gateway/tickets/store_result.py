"""Check the file of a direct upload as a finished picture, and store it among the results."""

from contextlib import suppress
from functools import partial

from common.domain.accounts.payer import Payer
from common.domain.accounts.ticket import Ticket
from common.domain.images.image import KeyedOriginal
from common.domain.images.kept_results import result_key_of
from common.domain.images.rendition import Failure, Rendition, Result
from common.domain.jobs.job import Lane
from common.domain.processings.processing import parse
from common.errors import BlobNotFound, NotUploaded, Unavailable, UnsupportedMedia
from common.formats import OUTPUTS, Format
from common.formats.check_upload import file_format, inspect
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import ReceivedFile, WorkLimits
from gateway.images.call_worker import WorkerCall, render_on_worker
from gateway.tickets.direct_upload import fetched_file
from gateway.uploads.accept_upload import UploadPolicy

_CLEANING = parse("format:svg")


async def store_result(
    ports: Ports, limits: WorkLimits, policy: UploadPolicy, ticket: Ticket, rendition: Rendition
) -> Result:
    """Stores the upload's file as the picture of a rendition that has no row yet.

    Raises NotUploaded, UnsupportedMedia, TooLarge and Unavailable.
    """
    not_sent = NotUploaded(f"The upload {ticket.id} lacks its announced file. Send that to its upload.url first.")
    payer = Payer(ticket.owner)
    try:
        async with fetched_file(ports, limits, policy, ticket, None) as file:
            if (file.size_bytes, file.sha256) != (ticket.max_bytes, ticket.sha256):
                raise not_sent
            kind = await limits.in_thread(payer, partial(file_format, file.content))
            if kind not in OUTPUTS.values():
                formats = ", ".join(OUTPUTS)
                raise UnsupportedMedia(f"The picture of {rendition.processing} must have a result's format: {formats}.")
            if kind is Format.SVG:
                return await _store_cleaned(ports, limits, file, rendition)
            return await _store_unchanged(ports, limits, policy, file, rendition)
    except BlobNotFound:
        raise not_sent from None


async def _store_unchanged(
    ports: Ports, limits: WorkLimits, policy: UploadPolicy, file: ReceivedFile, rendition: Rendition
) -> Result:
    payer = Payer(rendition.owner)
    header = await limits.in_thread(payer, partial(inspect, file.content, policy.renditions.limits))
    width, height = header.upright_size
    key = result_key_of(rendition)
    with limits.paid_by(payer):
        await ports.blobs.put(Bucket.PROCESSED, key, file.content, header.kind.value)
    return Result(
        key=key,
        content_type=header.kind.value,
        size_bytes=file.size_bytes,
        sha256=file.sha256,
        width=width,
        height=height,
    )


async def _store_cleaned(ports: Ports, limits: WorkLimits, file: ReceivedFile, rendition: Rendition) -> Result:
    """Has a worker clean an SVG, because a result must run no code."""
    payer = Payer(rendition.owner)
    # The worker measures the file itself.
    original = KeyedOriginal(
        id=rendition.id,
        owner=rendition.owner,
        filename=rendition.filename,
        content_type=Format.SVG.value,
        size_bytes=file.size_bytes,
        sha256=file.sha256,
        width=1,
        height=1,
        request_id="",
    )
    call = WorkerCall(payer, Lane(rendition.owner))
    render = await render_on_worker(ports, limits, call, original, _CLEANING, None, content=file.content)
    if isinstance(render.reply, Failure):
        raise UnsupportedMedia(render.reply.detail)

    result = render.reply.rendered.stored_as(result_key_of(rendition))
    with limits.paid_by(payer):
        if render.reply.content is not None:
            await ports.blobs.put(Bucket.PROCESSED, result.key, render.reply.content, result.content_type)
            return result
        await ports.blobs.copy(Bucket.PROCESSED, render.key, result.key, result.content_type)
        with suppress(Unavailable):  # then the sweep removes it
            await ports.blobs.delete(Bucket.PROCESSED, render.key)
    return result
