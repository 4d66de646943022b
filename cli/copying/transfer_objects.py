"""Brings a data folder's objects into the full stack's object store, for `transfer`.

An object is a stored file: an original picture, a result, or a variant. A variant is a cached picture that the service
has made for a URL, and can make again. The snapshot is a copy of the folder's database, which lists them all.

Each object is read back from the store, and compared with the hash in the database. A second run skips the objects that
are there already. If the server kept its pictures in a bucket, nothing is copied, and the objects are only checked.
"""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from itertools import chain, islice
from pathlib import Path

from cli.copying.folder import uses_bucket
from cli.copying.progress import Progress
from cli.messages import RequestFailed, counted, printable
from cli.one_process.served_folder import BLOBS
from common.adapters.sql.schema.snapshot import Snapshot
from common.adapters.sql.schema.snapshot_objects import (
    StoredObject,
    count_objects,
    has_object,
    list_objects,
    list_variants,
)
from common.domain.sources.variant import VariantId
from common.errors import BlobNotFound, Unavailable
from common.ports.blob_store import BlobStore, Bucket
from worker.upkeep.object_keys import KEYS

CONCURRENT_OBJECTS = 8
BATCH_SIZE = 200

# The database has no hash for a variant. So a variant is listed by its id, and its file is hashed just before the copy.
Item = StoredObject | VariantId


async def transfer_objects(blobs: BlobStore, data: Path, snapshot: Snapshot, *, skip_damaged: bool) -> None:
    """Makes sure that the store has each object that the snapshot names.

    Raises RequestFailed if objects are lost or damaged, unless `skip_damaged` is set.
    """
    server_used_bucket = uses_bucket(data)
    items: Iterator[Item] = list_objects(snapshot)
    total = count_objects(snapshot)
    if not server_used_bucket:
        await _check_no_foreign_pictures(blobs, snapshot)
        # Variants on the disk are copied to keep the cache warm. Those in a bucket need no copy, and no check either,
        # because the service makes a lost variant again.
        items = chain(items, list_variants(snapshot))
        total += snapshot.count_rows("variants")
    progress = Progress("files", total)

    async def transfer(item: Item) -> None:
        stored = await _stored_object(item, data)
        if stored is not None:
            is_stored = await _is_intact_in_store(blobs, stored)
            if not is_stored and not server_used_bucket:
                is_stored = await _upload(blobs, stored, data)
            if not is_stored and stored.is_required:  # A cached object isn't required.
                progress.note_lost(str(stored), is_remakable=stored.is_remakable)
        progress.advance()

    while batch := list(islice(items, BATCH_SIZE)):
        await _run_concurrently(batch, transfer)
    progress.warn_of_lost_results()
    if progress.problems and not skip_damaged:
        raise _lost_files_error(progress.problems, server_used_bucket=server_used_bucket)


async def _run_concurrently(batch: list[Item], work: Callable[[Item], Awaitable[None]]) -> None:
    """Does the work for each item, for CONCURRENT_OBJECTS items at a time."""
    remaining = iter(batch)

    # The tasks share one iterator, so each item goes to the first task that is free.
    async def work_on_remaining() -> None:
        for item in remaining:
            await work(item)

    # All tasks end before an error is raised, so that no write is left running.
    errors = await asyncio.gather(*(work_on_remaining() for _ in range(CONCURRENT_OBJECTS)), return_exceptions=True)
    for error in errors:
        if error is not None:
            raise error


def _lost_files_error(count: int, *, server_used_bucket: bool) -> RequestFailed:
    files = counted(count, "file")
    if server_used_bucket:
        advice = (
            f"The object store lacks {files}. "
            "Give the stack the server's bucket, or first copy the bucket to the stack's store"
        )
    else:
        advice = f"The server has lost or damaged {files}. Put them back from a backup"
    return RequestFailed(f"{advice}. To do without them, use --skip-damaged. No row was transferred.")


async def _stored_object(item: Item, data: Path) -> StoredObject | None:
    """Returns the item's key and hash, or None for a variant whose file is gone."""
    if isinstance(item, VariantId):
        return await asyncio.to_thread(_object_of_variant, item, data)
    return item


def _object_of_variant(variant: VariantId, data: Path) -> StoredObject | None:
    """Describes a variant by hashing its file. Returns None if the file is gone.

    A damaged file is therefore copied as it is. That is harmless: a gateway notices the damage when it reads the file.
    """
    with suppress(FileNotFoundError):
        sha256 = sha256_of(data / BLOBS / Bucket.PROCESSED / variant.key)
        return StoredObject(Bucket.PROCESSED, variant.key, None, sha256, "application/octet-stream", is_cache=True)
    return None


async def _check_no_foreign_pictures(blobs: BlobStore, snapshot: Snapshot) -> None:
    """Refuses a store that has originals which the snapshot doesn't list.

    They may be another installation's, and the workers' regular cleanup would remove them as belonging to no image.
    """
    async for key in blobs.keys(Bucket.RAW):
        looks_like_original = KEYS[Bucket.RAW].fullmatch(key)
        if looks_like_original and not has_object(snapshot, Bucket.RAW, key):
            raise RequestFailed(
                f"The object store has other pictures, such as {Bucket.RAW}/{printable(key)}. "
                "Use other buckets, or S3_PREFIX. "
                "If they are left from an earlier transfer, remove them: image-processor sweep --however-many --grace 0"
            )


async def _is_intact_in_store(blobs: BlobStore, stored: StoredObject) -> bool:
    """Downloads the object, and returns whether it exists and has the expected hash."""
    digest = hashlib.sha256()
    try:
        async with blobs.open(stored.bucket, stored.key) as blob:
            async for chunk in blob.chunks:
                digest.update(chunk)
    except BlobNotFound:
        return False
    return digest.hexdigest() == stored.sha256


async def _upload(blobs: BlobStore, stored: StoredObject, data: Path) -> bool:
    """Copies an object to the store. Returns False if the folder's file is missing, or lacks the expected hash."""
    path = data / BLOBS / str(stored)
    try:
        if await asyncio.to_thread(sha256_of, path) != stored.sha256:
            return False
    except FileNotFoundError:
        return False
    await blobs.put(stored.bucket, stored.key, path, stored.content_type)
    if not await _is_intact_in_store(blobs, stored):
        raise Unavailable("object store", f"it returns other bytes for {stored} than it got")
    return True


def sha256_of(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
