"""Accept an upload.

Once this returns, the image ends as completed or failed, whatever crashes or is unavailable meanwhile.
"""

import asyncio
import hashlib
import json
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, nullcontext
from datetime import timedelta
from pathlib import Path
from uuid import UUID

from common.domain.confirmed_reads import confirmed_reads
from common.domain.image import IdempotencyKey, Image
from common.domain.job import JobState, jobs_of
from common.domain.principal import Actor
from common.domain.processing import DEFAULT
from common.domain.sentinels import asks_to_replace
from common.errors import AccountErasing, ImageProcessorError, Unavailable
from common.observability.telemetry import REPLAYED, log
from common.observability.tracing import span
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.image_store import AddedImage
from common.usecases.announce import announce, announce_images
from common.usecases.publish_job import FIRST_DISPATCH, publish
from common.usecases.record_action import record_replacement
from gateway.uploads.restore_original import NewSlot, restore_original, write_original

# Longer than the database can go on executing a statement whose caller has given up.
LONGEST_STATEMENT = timedelta(minutes=10)


async def store_upload(
    ports: Ports,
    image: Image,
    source: Path | bytes | str,
    stale_after: timedelta,
    idempotency_key: str | None = None,
    max_stored_bytes: int | None = None,
    new_slot: NewSlot = nullcontext,
    ticket_id: UUID | None = None,
    *,
    actor: Actor | None = None,
    is_default: bool = False,
    working: Callable[[], AbstractContextManager[None]] = nullcontext,
) -> Image:
    """Stores a new image with its renditions, whose file was checked, and returns it as `uploaded`.

    Order: object, rows, message. Each transfer holds a `new_slot`. An image without renditions is `completed`, and
    needs no message.

    `ticket_id`: the image counts against this ticket, which raises TicketExpired if it is used up. `source`: the file,
    or the key of an object to copy, which raises BlobNotFound if it is gone. `is_default`: as in UploadOptions.
    `working` wraps the writing of the object and the rows, but not the wait for the broker.
    `actor`: who is recorded if the image will replace another. A source's copy has none.

    If the owner has used the idempotency key for the same upload, this returns that upload's image, after
    `restore_original`. The same goes for `image.key` and the same bytes; with other bytes, this raises KeyTaken. For a
    source's copy, and for an image that may replace another, see `ImageStore.add`.

    Raises IdempotencyMismatch if the key was used for a different upload, QuotaExceeded beyond the owner's own quota or
    else `max_stored_bytes`, and Unavailable if the object store or the database is unavailable. Then nothing is left
    behind, with one exception: if the connection to the database breaks during the commit, and the database can't be
    reached afterwards either, the image may exist. A client that repeats the upload with the same key gets that image.
    """
    key = (
        IdempotencyKey(text=idempotency_key, fingerprint=_fingerprint(image, is_default=is_default))
        if idempotency_key
        else None
    )
    with working():
        await store_original(ports, image, source, new_slot())
        with span("commit row", image_id=str(image.id)):
            added = await _add(ports, image, key, max_stored_bytes, ticket_id)
    accepted = added.image
    if actor and accepted.id == image.id and accepted.replaces:
        await record_replacement(ports, actor, accepted, accepted.replaces)
    await announce_images(ports, added.displaced)
    if accepted.id != image.id:
        REPLAYED.inc()
        await asyncio.shield(remove_object(ports, image))
        if image.is_copy:  # the holder of its key may have other bytes
            return accepted
        return await restore_original(ports, accepted, source, stale_after, new_slot) or accepted
    first = jobs_of(accepted)[0]
    if first.state is JobState.COMPLETED:
        await announce(ports, first)
    else:
        await publish(ports, first, stale_after, is_new_image=True)
    return accepted


async def store_original(
    ports: Ports,
    image: Image,
    source: Path | bytes | str,
    slot: AbstractAsyncContextManager[None] | None,
    *,
    durable: bool = True,
) -> None:
    """Stores the file of a new image.

    Leaves no object if it fails.
    """
    async with slot or nullcontext():
        try:
            with span("store original", size_bytes=image.size_bytes):
                await write_original(ports, image, source, durable=durable)
        except (ImageProcessorError, asyncio.CancelledError):
            await asyncio.shield(remove_object(ports, image))
            raise


def _fingerprint(image: Image, *, is_default: bool) -> str:
    """The same for two uploads if the client sent the same bytes and fields."""
    # DEFAULT stands for no field, as in earlier releases. So a retry matches on every gateway, whatever its
    # DEFAULT_PROCESSING.
    parts = [image.sha256, image.filename, DEFAULT if is_default else image.processing, image.priority]
    if image.names:
        parts.append(json.dumps(image.names))
    if image.tags or image.metadata or image.key:
        parts.append(json.dumps([sorted(image.tags), image.metadata, image.key], sort_keys=True))
    if image.key and asks_to_replace(image):
        parts.append("replace")
    if image.focus:
        parts.append(f"focus {image.focus[0]} {image.focus[1]}")
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()


async def _add(
    ports: Ports, image: Image, key: IdempotencyKey | None, max_stored_bytes: int | None, ticket_id: UUID | None
) -> AddedImage:
    try:
        quota = None if image.copy else await ports.quotas.quota_of(image.owner, max_stored_bytes)
        return await ports.images.add(image, FIRST_DISPATCH, key, quota, ticket_id)
    except Unavailable:
        # The database may have committed the row all the same.
        if stored := await resolve_unknown(ports, image):
            # Only the store knows whether it has replaced anything.
            return AddedImage(stored if asks_to_replace(image) or stored.replaces else image, [])
        raise
    except asyncio.CancelledError:
        await asyncio.shield(resolve_unknown(ports, image))
        raise
    except ImageProcessorError:
        await remove_object(ports, image)
        raise


async def add_copy(ports: Ports, image: Image) -> bool:
    """Adds a source's new copy.

    Returns False, and removes its file from the store, if it isn't added.
    """
    ports.blobs.check_free_space()
    try:
        is_added = await ports.images.add_copy(image)
    except Unavailable:
        if not (is_added := await resolve_unknown(ports, image) is not None):
            raise
    except asyncio.CancelledError:
        await asyncio.shield(resolve_unknown(ports, image))
        raise
    if not is_added:
        REPLAYED.inc()
        await remove_object(ports, image)
    return is_added


async def resolve_unknown(ports: Ports, image: Image) -> Image | None:
    """For an insert that got no response.

    Returns the image if its row is there. If not, it never will be, so this removes the object.
    """
    try:
        with confirmed_reads():
            if stored := await ports.images.resolve_add(image, LONGEST_STATEMENT):
                return stored
    except AccountErasing:
        pass  # the erasure removes the row, if there is one
    except Unavailable as error:
        log.warning(
            "unknown whether the upload was stored", image_id=str(image.id), service=error.service, reason=error.reason
        )
        return None
    await remove_object(ports, image)
    return None


async def remove_object(ports: Ports, image: Image) -> None:
    try:
        await ports.blobs.delete(Bucket.RAW, image.raw_key)
    except Unavailable as error:
        log.warning("object left for the sweeper", image_id=str(image.id), service=error.service, reason=error.reason)
