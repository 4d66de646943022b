"""Keep the originals that the database doesn't know, until the operator has had time to get them back.

After a restore, they are the only copies of the later uploads. A file that was set aside ends in one of three ways:

- It is put back, if the database knows its image again.
- It is removed at once, if its image was deleted or its account erased.
- It expires, after as long as the trash keeps an image.

A move is a durable copy and then a deletion. If it is cut short, the file exists twice, and the next run goes on.
"""

from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from uuid import UUID

from common.domain.accounts.audit import Action
from common.domain.accounts.audit_filter import AuditFilter
from common.domain.confirmed_reads import confirmed_reads
from common.domain.ids import time_of
from common.domain.images.set_aside import SetAsideFile, set_aside_key
from common.errors import Archived, BlobNotFound, Full, Unreadable
from common.formats.sniffing import sniff
from common.observability.telemetry import SWEPT, log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.overlap import overlap
from common.usecases.finish_deletion import is_deleted
from common.usecases.list_set_aside import list_set_aside
from common.usecases.read_object import read_object

# No index finds an image's events, so each query asks about many images.
FILES_AT_ONCE = 1000
SNIFFED_BYTES = 4096
AUDIT_ENTRIES = 100
# The row has an original's content type, and a file that was set aside has its extension.
_ANY_TYPE = "application/octet-stream"


async def deleted_originals(ports: Ports, image_ids: list[UUID]) -> set[UUID]:
    """Returns which of these unknown originals belong to an image that was deleted, or to an erased account."""

    async def owner_hash(image_id: UUID) -> str:
        with suppress(Archived, BlobNotFound, Unreadable):
            return await read_object(
                ports.blobs, Bucket.RAW, partial(ports.blobs.owner_hash, Bucket.RAW, str(image_id))
            )
        return ""

    deleted: set[UUID] = set()
    for start in range(0, len(image_ids), FILES_AT_ONCE):
        batch = image_ids[start : start + FILES_AT_ONCE]
        owners = dict(zip(batch, await overlap(owner_hash, batch), strict=True))
        deleted |= await _deleted_or_erased(ports, owners)
    return deleted


async def set_aside(ports: Ports, image_id: UUID, now: datetime) -> bool:
    """Moves an original to its owner's folder, and returns whether it did.

    A file that can't be copied stays where it is. Raises Unavailable.
    """
    blobs = ports.blobs
    key = str(image_id)
    try:
        head = await read_object(blobs, Bucket.RAW, partial(blobs.head, Bucket.RAW, key, SNIFFED_BYTES))
        new_key = set_aside_key(await blobs.owner_hash(Bucket.RAW, key), now, key + _extension(head.content))
        await blobs.copy(Bucket.RAW, key, new_key, _ANY_TYPE)
    except BlobNotFound:
        return False  # another sweep was faster
    except (Archived, Full, Unreadable) as error:
        log.warning("unknown original left in place", key=key, error=type(error).__name__)
        return False
    await blobs.delete(Bucket.RAW, key)
    log.warning("unknown original set aside", key=new_key)
    return True


async def review_set_aside(ports: Ports) -> int:
    """Puts back the files whose images the database knows again, and returns how many.

    Also removes the files of deleted images and erased accounts. Raises Unavailable.
    """
    # A copy would put back what its original has set aside, or has deleted since.
    if await ports.blobs.is_shared():
        return 0

    count = 0
    async for files in _batches(ports):
        known = await ports.upkeep.known_images([file.image_id for file in files])
        count += sum(await overlap(partial(_put_back, ports), [file for file in files if file.image_id in known]))

        unknown = [file for file in files if file.image_id not in known]
        with confirmed_reads():
            deleted = await _deleted_or_erased(ports, {file.image_id: file.owner_hash for file in unknown})
        await overlap(partial(_remove, ports), [file for file in unknown if file.image_id in deleted])
    return count


async def expire_set_aside(ports: Ports, age: timedelta) -> int:
    """Removes the files that were set aside longer than `age` ago, and returns how many. Raises Unavailable."""
    # By the database's clock and by this process's, so that one wrong clock deletes nothing.
    now = min(await ports.upkeep.now(), datetime.now(UTC))
    clock = await ports.upkeep.retention_clock()
    if clock and clock.pause_reason(now):
        return 0

    count = 0
    async for files in _batches(ports):
        old = [file for file in files if file.set_aside_at < now - age]
        # A full disk may have kept a file from being put back.
        known = await ports.upkeep.known_images([file.image_id for file in old])
        expired = [file for file in old if file.image_id not in known]
        await overlap(partial(_remove, ports), expired)
        count += len(expired)
    return count


async def _batches(ports: Ports) -> AsyncIterator[list[SetAsideFile]]:
    batch: list[SetAsideFile] = []
    async for file in list_set_aside(ports.blobs):
        batch.append(file)
        if len(batch) == FILES_AT_ONCE:
            yield batch
            batch = []
    if batch:
        yield batch


async def _deleted_or_erased(ports: Ports, owner_hashes: Mapping[UUID, str]) -> set[UUID]:
    """Returns which of the images were deleted, or were uploaded before their account was erased."""
    gone = await ports.upkeep.deleted_images(list(owner_hashes))
    erasures = {each: await _last_erasure(ports, each) for each in set(owner_hashes.values()) if each}
    for image_id, owner_hash in owner_hashes.items():
        erased_at = erasures.get(owner_hash)
        if erased_at and time_of(image_id) < erased_at.timestamp():
            gone.add(image_id)
    return gone


async def _last_erasure(ports: Ports, owner_hash: str) -> datetime | None:
    """The audit trail names an erased account by the same hash."""
    entries = await ports.audit.list_entries(AuditFilter(accounts=frozenset({owner_hash})), None, AUDIT_ENTRIES)
    return next((entry.at for entry in entries if entry.action == Action.ACCOUNT_ERASE), None)


async def _put_back(ports: Ports, file: SetAsideFile) -> bool:
    """Returns whether the image lacked its original, and has it now."""
    key = str(file.image_id)
    try:
        is_missing = await _is_missing(ports, key)
        if is_missing:
            await ports.blobs.copy(Bucket.RAW, file.key, key, _ANY_TYPE, owner_hash=file.owner_hash)
    except BlobNotFound:
        return False  # another worker was faster
    except (Archived, Full) as error:
        log.warning("original not put back", key=file.key, error=type(error).__name__)
        return False

    if is_missing:
        log.warning("original put back", image_id=key)
        # A deletion marks the row before it removes the object. So it removes this copy, or this check sees the mark.
        if await is_deleted(ports, file.image_id):
            await ports.blobs.delete(Bucket.RAW, key)
    await ports.blobs.delete(Bucket.RAW, file.key)
    return is_missing


async def _is_missing(ports: Ports, key: str) -> bool:
    try:
        await ports.blobs.head(Bucket.RAW, key, 1)
    except BlobNotFound:
        return True
    return False


async def _remove(ports: Ports, file: SetAsideFile) -> None:
    await ports.blobs.delete(Bucket.RAW, file.key)
    SWEPT.labels(Bucket.RAW).inc()
    log.info("superfluous object removed", bucket=Bucket.RAW, key=file.key)


def _extension(head: bytes) -> str:
    """Returns the usual ending of the format's file names, so that the operator's viewer opens the file."""
    kind = sniff(head)
    return f".{kind.traits.extensions[0]}" if kind and kind.traits.extensions else ""
