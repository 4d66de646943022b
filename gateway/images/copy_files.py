"""Find, keep and discard the file of a source's copy.

That file is a cache entry. A folder's file is read in place. Any other is stored without waiting for the disk, so a
power loss may have removed it or cut it short. It is made durable before the copy is pinned.
"""

import asyncio
import hashlib
import os
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, suppress
from io import FileIO
from pathlib import Path
from typing import cast
from uuid import UUID

from common.domain.images import key_moves
from common.domain.images.change import Change
from common.domain.images.image import Image, KeyedOriginal, Original, RawObject
from common.domain.images.key_state import Awaits
from common.domain.sources.source import DIGEST_MARK, SourcePath
from common.errors import BlobNotFound, FileLost, ImageNotFound, OriginFailed, SourceUnknown
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import CHUNK_BYTES, Blob, Bucket
from common.ports.origin import LocalOrigin
from common.usecases.announce import announce_images
from common.usecases.fetch_file import matches_checksum
from common.usecases.read_object import read_object
from gateway.images.new_files import NEW_FILES

_ADVICE = "Request the picture by its path, and use the image that then has its key."
LOST = f"This copy's file is gone or has changed. {_ADVICE}"
NO_SOURCE = f"This copy's file isn't stored, and no source in this program's settings has it. {_ADVICE}"


async def discard_copy(ports: Ports, image_id: UUID) -> None:
    """Deletes a copy, or retires it if it is pinned.

    The next request for its path fetches the file again.
    """
    if image := await ports.keys.discard_copy(image_id):
        await announce_discarded(ports, image)


async def announce_discarded(ports: Ports, copy: Image) -> None:
    log.info("image deleted" if copy.deleted else "copy hidden", image_id=str(copy.id), status=copy.status)
    await announce_images(ports, [copy])


async def needs_decode_check(ports: Ports, image: Image, change: Change) -> bool:
    """Returns whether the change would displace a source's copy with a file that no worker has read."""
    stays_out_of_trash = change.trashed is False or not (change.trashed or image.is_trashed)
    if not (change.may_change_key and stays_out_of_trash) or image.is_copy or key_moves.has_been_read(image):
        return False
    key = change.key if change.sets_key else image.own_key
    holder = await ports.keys.by_key(image.owner, key) if key and image.key_state != Awaits(key) else None
    return holder is not None and holder.is_copy and not await ports.keys.is_pinned(holder.id)


@asynccontextmanager
async def located_original(ports: Ports, upload: KeyedOriginal) -> AsyncIterator[bytes | Path | RawObject]:
    """Yields where an image's file is: in memory while it is being stored, in its folder, or else in the store.

    Raises FileLost if the folder's file is gone or has other bytes. Raises OriginFailed if the folder is unavailable,
    and also at the end of the block if the file has changed meanwhile. Raises OriginalDeleted.
    """
    if new := NEW_FILES.get(upload.id):
        yield new.content
        return
    source_path = ports.sources.path_of_copy(upload)
    if upload.copy is None or source_path is None or not source_path.source.is_folder:
        yield upload.raw_object
        return
    folder = cast(LocalOrigin, ports.origins[source_path.source.name])
    async with AsyncExitStack() as stack:
        try:
            file = await stack.enter_async_context(folder.in_place(source_path.path))
        except ImageNotFound:
            raise FileLost(LOST) from None
        except OriginFailed:
            if not await is_stored(ports, upload):
                raise
            file = None
        # The same bytes get another validator when the file is touched, or in each gateway's own copy of the folder.
        is_known = file is None or source_path.fingerprint + file.validator == upload.copy.validator
        if file and not is_known and await folder.sha256_of(file) != upload.sha256:
            raise FileLost(LOST)
        yield file.path if file else upload.raw_object


async def read_start(ports: Ports, upload: KeyedOriginal, count: int) -> bytes:
    """Returns the first bytes of an image's file.

    Raises FileLost, and what `located_original` does.
    """
    async with located_original(ports, upload) as file:
        if isinstance(file, bytes):
            return file[:count]
        if isinstance(file, Path):
            return await _in_thread(_start_of, file, count)
    with suppress(BlobNotFound):
        head = await ports.blobs.head(Bucket.RAW, file.key, count)
        if head.size_bytes == file.size_bytes:
            return head.content
    if not upload.is_copy:
        raise FileLost
    return (await _fetch_again(ports, upload))[:count]


async def prepare_download(ports: Ports, upload: KeyedOriginal) -> bool:
    """Returns whether the file is to be sent with `opened_in_folder`.

    Otherwise it is in the store afterwards.

    Raises what `keep_original` does.
    """
    if not upload.is_copy or await _is_whole(ports, upload):
        return False
    source_path = ports.sources.path_of_copy(upload)
    if source_path and source_path.source.is_folder and not await ports.keys.is_pinned(upload.id):
        async with _in_folder(ports, upload):
            return True
    await _fetch_again(ports, upload)
    return False


@asynccontextmanager
async def opened_in_folder(ports: Ports, copy: KeyedOriginal, part: range) -> AsyncIterator[Blob]:
    """Checks the hash of a folder's file, and opens a part of it.

    Raises what `keep_original` does.

    Somebody may write to the file while it is sent. So each chunk is checked again, and reading raises FileLost if it
    differs.
    """
    async with AsyncExitStack() as stack:
        async with _in_folder(ports, copy) as path:
            file = stack.enter_context(await _in_thread(FileIO, path))
            sha256, digests = await _in_thread(_digests_of, file, copy.size_bytes)
            if sha256 != copy.sha256:
                raise FileLost(LOST)

        async def chunks() -> AsyncGenerator[bytes]:
            for start in range(part.start - part.start % CHUNK_BYTES, part.stop, CHUNK_BYTES):
                chunk = await _in_thread(os.pread, file.fileno(), min(CHUNK_BYTES, copy.size_bytes - start), start)
                if hashlib.sha256(chunk).digest() != digests[start // CHUNK_BYTES]:
                    raise FileLost(LOST)
                yield chunk[max(0, part.start - start) : part.stop - start]

        yield Blob(size_bytes=len(part), chunks=await stack.enter_async_context(aclosing(chunks())))


@asynccontextmanager
async def _in_folder(ports: Ports, copy: KeyedOriginal) -> AsyncIterator[Path]:
    """Yields the file of a copy that isn't whole in the store.

    Discards the copy after FileLost, also from the block.
    """
    try:
        async with located_original(ports, copy) as file:
            if not isinstance(file, Path):
                raise OriginFailed("the folder is unavailable, and the stored copy is damaged")
            yield file
    except FileLost:
        await discard_copy(ports, copy.id)
        raise


async def keep_original(ports: Ports, upload: KeyedOriginal) -> None:
    """Makes a copy's original durable.

    Fetches it if the store lacks it. Makes no call for an upload.

    Raises Unavailable, OriginFailed and FileLost. A lost copy is discarded, so that its path fetches the file again.
    """
    if upload.is_copy:
        if not await _is_whole(ports, upload):
            await _fetch_again(ports, upload)
        try:
            await ports.blobs.sync(Bucket.RAW, upload.raw_key)
        except BlobNotFound:
            raise FileLost from None


async def is_stored(ports: Ports, upload: Original) -> bool:
    """Returns whether the store has the image's file in its full length.

    Waits if this process is still storing it.
    """
    if not upload.has_original:
        return False
    if (new := NEW_FILES.get(upload.id)) and new.storing:
        await asyncio.wait([new.storing])
    try:
        head = await read_object(ports.blobs, Bucket.RAW, lambda: ports.blobs.head(Bucket.RAW, upload.raw_key, 1))
    except BlobNotFound:
        return False
    return head.size_bytes == upload.size_bytes


async def _is_whole(ports: Ports, copy: KeyedOriginal) -> bool:
    """Reads the file only until pinning has made it durable.

    Before, a power loss may have left zeros anywhere.
    """
    if not await is_stored(ports, copy):
        return False
    return await ports.keys.is_pinned(copy.id) or await matches_checksum(ports, copy)


async def _fetch_again(ports: Ports, copy: KeyedOriginal) -> bytes:
    """Stores and returns the origin's file, if it still has the copy's bytes."""
    source_path = ports.sources.path_of_copy(copy)
    if source_path is None and DIGEST_MARK not in (copy.key or ""):
        # A command may run without the server's sources. It must not delete their copies.
        raise SourceUnknown(NO_SOURCE)
    content = await _read_at_origin(ports, source_path, copy.size_bytes) if source_path else b""
    if hashlib.sha256(content).hexdigest() != copy.sha256:
        log.warning("a copy has lost its file", image_id=str(copy.id))
        await discard_copy(ports, copy.id)
        raise FileLost(LOST)
    await ports.blobs.put(Bucket.RAW, copy.raw_key, content, copy.content_type)
    return content


async def _read_at_origin(ports: Ports, source_path: SourcePath, max_bytes: int) -> bytes:
    """Reads a file from the origin.

    Returns no bytes if the file is missing, or longer than `max_bytes`.
    """
    content = bytearray()
    with suppress(ImageNotFound):
        async with ports.origins[source_path.source.name].open(source_path.path) as file:
            while file and len(content) <= max_bytes and (chunk := await anext(file.chunks, None)) is not None:
                content += chunk
    return bytes(content) if len(content) <= max_bytes else b""


async def _in_thread[T](call: Callable[..., T], *arguments: object) -> T:
    try:
        return await asyncio.to_thread(call, *arguments)
    except OSError as error:
        raise OriginFailed(f"cannot read a folder's file: {error.strerror}") from error


def _digests_of(file: FileIO, size_bytes: int) -> tuple[str, list[bytes]]:
    """Returns the hexadecimal SHA-256 of the file's first bytes, and the digest of each chunk of them."""
    whole = hashlib.sha256()
    digests = []
    for start in range(0, size_bytes, CHUNK_BYTES):
        chunk = os.pread(file.fileno(), min(CHUNK_BYTES, size_bytes - start), start)
        whole.update(chunk)
        digests.append(hashlib.sha256(chunk).digest())
    return whole.hexdigest(), digests


def _start_of(path: Path, count: int) -> bytes:
    with path.open("rb") as file:
        return file.read(count)
