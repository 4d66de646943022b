"""Store a checked upload: first the object, then the row, then the message.

The row is what counts. Once it is committed, the image ends as completed or failed, whatever crashes or is unavailable
meanwhile. An object without a row is removed, here or by the sweep.

A clean-up is shielded if the request may have been cancelled already, or if the upload has succeeded as a repeat.
The others follow a refusal or an outage. If a cancellation interrupts one, the sweep removes any object without a row.
"""

import asyncio
import hashlib
import json
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial

from common.domain.accounts.payer import Payer
from common.domain.confirmed_reads import confirmed_reads
from common.domain.images.added_image import AddedImage
from common.domain.images.image import IdempotencyKey, Image, Upload
from common.domain.images.upload_options import UploadOptions
from common.domain.jobs.job import jobs_of
from common.domain.processings.processing import DEFAULT
from common.errors import AccountErasing, FileTrashed, ImageProcessorError, Unavailable
from common.observability.telemetry import REPLAYED, log
from common.observability.tracing import span
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import ReceivedFile, WorkLimits
from common.usecases.announce import announce_images
from common.usecases.publish_job import FIRST_DISPATCH, publish
from common.usecases.record_action import record_replacement
from gateway.images.add_rendition import RenditionPolicy
from gateway.uploads.restore_original import asks_for_original, restore_original, undelete_original, write_original
from gateway.uploads.upload_request import StoredFile, UploadRequest

# Longer than the database can go on executing a statement whose caller has given up.
LONGEST_STATEMENT = timedelta(minutes=10)


@dataclass(frozen=True, slots=True)
class AcceptedUpload:
    """The image of an upload. It isn't new if the upload repeats an earlier one."""

    image: Image
    is_new: bool


async def store_upload(
    ports: Ports, limits: WorkLimits, rules: RenditionPolicy, request: UploadRequest, image: Image
) -> AcceptedUpload:
    """Stores the image that `check_upload` has made of the request, and queues its renditions.

    An upload repeats an earlier one if it has the same idempotency key, or the same `image.key` and bytes, and no
    steps that the earlier one lacks.

    A failed upload leaves nothing behind, with one exception: if the connection breaks during the commit, and the
    database can't be reached afterwards either, the image may exist. Repeating the upload then returns that image.

    Raises:
        IdempotencyMismatch: The idempotency key was used for a different upload.
        KeyTaken: An image with other bytes or steps has `image.key`, or one that hides more.
        FileHidden: The upload could show an area again that was hidden.
        FileTrashed: The upload respects the trash, and its owner has closed its file.
        QuotaExceeded: The owner has no room for the image.
        TicketExpired: The request's ticket is used up.
        BlobNotFound: The request's `StoredFile` is gone.
        Unavailable: The object store or the database is down.
    """
    idempotency_key = _idempotency_key(request, image)
    if request.options.respects_trash:
        await check_not_closed(ports, limits, request.payer, image)

    with limits.uploads.working():  # The limit on uploads counts these steps as load, but not the wait for the broker.
        async with limits.transfers.slot(request.payer):
            await store_original(ports, image, request.file)
        added = await _commit_row(ports, rules, request, image, idempotency_key)

    is_new = added.image.id == image.id
    if is_new:
        await _record_if_replacement(ports, request, added.image)
    await announce_images(ports, added.displaced)

    if not is_new:
        if request.options.replace and image.stated_labels():
            await announce_images(ports, [added.image])  # It has this upload's labels now.
        earlier = await _use_earlier_image(ports, limits, rules, request, repeat=image, earlier=added.image)
        return AcceptedUpload(earlier, is_new=False)

    await _publish_message(ports, rules, added.image)
    return AcceptedUpload(added.image, is_new=True)


async def check_not_closed(ports: Ports, limits: WorkLimits, payer: Payer, image: Upload) -> None:
    """Raises FileTrashed if the owner has closed the image's file."""
    with limits.paid_by(payer):
        if await ports.paths.is_closed(image.owner, image.key, image.sha256):
            raise FileTrashed(
                "This file was trashed, or it left this key while it was private, had a window or hid something. "
                "Restore its image, or upload it without respect_trash."
            )


async def store_original(ports: Ports, image: Image, file: ReceivedFile | StoredFile, *, durable: bool = True) -> None:
    """Stores the file of a new image, and leaves no object if that fails."""
    try:
        with span("store original", size_bytes=image.size_bytes):
            await write_original(ports, image, file, durable=durable)
    except ImageProcessorError, asyncio.CancelledError:
        await asyncio.shield(remove_object(ports, image))
        raise


async def _commit_row(
    ports: Ports, rules: RenditionPolicy, request: UploadRequest, image: Image, idempotency_key: IdempotencyKey | None
) -> AddedImage:
    """Adds the image and its jobs to the database, or removes the object if the database refuses them."""
    is_private_by_default = rules.private_uploads and image.private is None and not image.is_copy
    if is_private_by_default:
        image = replace(image, private=True)

    with span("commit row", image_id=str(image.id)):
        try:
            quota = None if image.copy else await ports.quotas.quota_of(image.owner, rules.max_stored_bytes)
            return await ports.images.add(
                image,
                FIRST_DISPATCH,
                idempotency_key,
                quota,
                request.ticket_id,
                asks_to_replace=request.options.replace,
                has_default_steps=request.options.is_default,
                uncovers=request.options.uncovers,
                is_private_by_default=is_private_by_default,
            )
        except asyncio.CancelledError:
            await asyncio.shield(find_row_or_remove_object(ports, image))
            raise
        except Unavailable:
            # The commit may have succeeded, with only its response lost.
            stored = await find_row_or_remove_object(ports, image)
            if stored is None:
                raise
            if request.options.replace or stored.replaces:
                # Only the row says which image was replaced, if any.
                return AddedImage(stored, displaced=[])
            return AddedImage(image, displaced=[])
        except ImageProcessorError:
            await remove_object(ports, image)
            raise


async def _publish_message(ports: Ports, rules: RenditionPolicy, image: Image) -> None:
    """Wakes a worker for the image's first job, with which it claims the others."""
    if jobs := jobs_of(image):
        await publish(ports, jobs[0], rules.stale_after, is_new_image=True)
    else:  # It is completed, and needs no worker.
        await announce_images(ports, [image])


# ---- Replacements and repeated uploads


async def _record_if_replacement(ports: Ports, request: UploadRequest, image: Image) -> None:
    """Records who has replaced an image, if the new one does that."""
    if request.actor and image.replaces:
        await record_replacement(ports, request.actor, image, image.replaces)


async def _use_earlier_image(
    ports: Ports, limits: WorkLimits, rules: RenditionPolicy, request: UploadRequest, *, repeat: Image, earlier: Image
) -> Image:
    """Discards a repeated upload, but uses its file if the earlier image has lost or deleted its own."""
    REPLAYED.inc()
    await asyncio.shield(remove_object(ports, repeat))

    if repeat.is_copy:
        # The image that has this key may be another file, so this upload can't restore it.
        return earlier
    transfer_slot = partial(limits.transfers.slot, request.payer)
    if asks_for_original(request.options, earlier):
        restored = await undelete_original(ports, earlier, request.file, rules, request.actor, transfer_slot)
    else:
        restored = await restore_original(ports, earlier, request.file, rules.stale_after, transfer_slot())
    return restored or earlier


def _idempotency_key(request: UploadRequest, image: Image) -> IdempotencyKey | None:
    if not request.idempotency_key:
        return None
    fingerprint = _fingerprint(image, request.options)
    return IdempotencyKey(text=request.idempotency_key, fingerprint=fingerprint)


def _fingerprint(image: Image, options: UploadOptions) -> str:
    """Returns a hash that two uploads share if the client sent the same bytes and fields.

    Gateways of different releases must agree on it, so an optional field counts only if the client sent it.
    """
    # Gateways may differ in DEFAULT_PROCESSING, so a constant stands in if the client named no processing.
    parts = [image.sha256, image.filename, DEFAULT if options.is_default else image.processing, image.priority]
    if image.names and not options.is_default:
        parts.append(json.dumps(image.names))
    if image.followers and not options.is_default:
        parts.append(json.dumps({"followers": image.followers}))
    if image.tags or image.metadata or image.key:
        parts.append(json.dumps([sorted(image.tags), image.metadata, image.key], sort_keys=True))
    if image.key and options.replace:
        parts.append("replace")
    if options.original_size:
        parts.append(f"size {image.width}x{image.height}")
    if image.focus:
        parts.append(f"focus {image.focus[0]} {image.focus[1]}")
    # The three labels above keep their released form. Any label that is added later counts here.
    for name, value in sorted(image.given_labels().items()):
        if name not in ("tags", "metadata", "focus"):
            parts.append(json.dumps({name: value}, sort_keys=True, default=str))
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()


# ---- After a failure


async def find_row_or_remove_object(ports: Ports, image: Image) -> Image | None:
    """Returns the stored image if an interrupted commit has succeeded all the same.

    Returns None in two cases, in both of which the upload fails:

    - The row is absent. This makes sure that it can't appear later, and removes the object.
    - The database can't be reached, so the row may exist. The object is kept.
    """
    try:
        with confirmed_reads():
            stored = await ports.images.resolve_add(image, LONGEST_STATEMENT)
    except AccountErasing:
        stored = None  # The account's erasure removes the row, if there is one.
    except Unavailable as error:
        # The row may exist, so its object has to stay.
        log.warning(
            "unknown whether the upload was stored", image_id=str(image.id), service=error.service, reason=error.reason
        )
        return None

    if stored is None:
        await remove_object(ports, image)
    return stored


async def remove_object(ports: Ports, image: Image) -> None:
    """Deletes the file of an image that has no row. After an outage, the sweep deletes it."""
    try:
        await ports.blobs.delete(Bucket.RAW, image.raw_key)
    except Unavailable as error:
        log.warning("object left for the sweeper", image_id=str(image.id), service=error.service, reason=error.reason)
