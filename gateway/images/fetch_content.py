"""Find the processed picture or the original upload, and open it for streaming."""

import hashlib
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import AsyncExitStack, aclosing, asynccontextmanager
from dataclasses import dataclass
from uuid import UUID

from common.domain.image import Image, Upload
from common.domain.principal import Principal
from common.domain.rendition import FailureCode, Rendition
from common.errors import (
    Archived,
    BlobNotFound,
    FileLost,
    ImageNotFound,
    NoSuchRendition,
    ProcessingFailed,
    ResultLost,
    ResultNotReady,
    StoreFault,
    Unreadable,
    VariantLost,
)
from common.formats import Format
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import CHUNK_BYTES, Blob, Bucket
from common.ports.work_limits import Slots, WorkLimits
from common.usecases.fetch_file import stored_sha256
from gateway.images.copy_files import opened_in_folder, prepare_download
from gateway.images.get_image import get_image

# Fits into a socket's send buffer. Linux allows twice net.core.wmem_max for that, which is 416 KiB on most machines.
PART_BYTES = 256 * 1024


@dataclass(frozen=True, slots=True, kw_only=True)
class Content:
    """Describes an object without asking the object store.

    It leaves out the image, which can take half a megabyte.

    `job_id`: of the row that names the object. A variant has none.
    `is_variant`: the object may go at any time, and has a trailer after these bytes.
    `is_disposable`: it was stored without waiting for the disk, and is made again if it is deleted.
    `in_folder`: there is no object, and this copy's file is read from its source's folder. Such a copy has no labels.
    """

    owner: str
    filename: str
    content_type: str
    size_bytes: int
    sha256: str
    bucket: Bucket
    key: str
    job_id: UUID | None = None
    is_variant: bool = False
    is_disposable: bool = False
    in_folder: Upload | None = None

    @property
    def is_attachment(self) -> bool:
        """Whether this is an original, such as an SVG, that a browser must not open."""
        return self.bucket is Bucket.RAW and Format(self.content_type).traits.is_attachment


async def find_content(ports: Ports, principal: Principal, image_id: UUID) -> Content:
    """Finds the processed picture.

    Raises ImageNotFound, ResultNotReady or ProcessingFailed.
    """
    # A caller who has just seen the status `completed` must get the picture.
    image = await get_image(ports, principal, image_id, lambda image: first_of(image).status.is_final)
    return content_of(first_of(image))


async def find_rendition(ports: Ports, principal: Principal, image_id: UUID, name: str) -> Rendition:
    """Returns the rendition with this name.

    Raises ImageNotFound.
    """

    def is_final(image: Image) -> bool:
        rendition = image.named().get(name)
        return rendition is not None and rendition.status.is_final

    rendition = (await get_image(ports, principal, image_id, is_final)).named().get(name)
    if rendition is None:
        raise ImageNotFound(
            "The image has no rendition with this name. Choose one of its `renditions`, or make it with PUT."
        )
    return rendition


async def reread_rendition(ports: Ports, limits: WorkLimits, caller: Principal, rendition: Rendition) -> Rendition:
    """Returns a rendition that the caller may see, as it is now.

    Raises ImageNotFound.
    """
    async with limits.reads.slot(caller.subject):
        found = await ports.images.job(rendition.id)
    if found is None:
        raise ImageNotFound
    return found.rendition


async def reread_by_name(
    ports: Ports, limits: WorkLimits, caller: Principal, image_id: UUID, name: str | None
) -> Rendition:
    """Reads the rows, because a remake may have given the name to another rendition.

    None: the first one. Raises ImageNotFound.
    """
    async with limits.reads.slot(caller.subject):
        image = await get_image(ports, caller, image_id, lambda _: False)
    if (rendition := first_of(image) if name is None else image.named().get(name)) is None:
        raise NoSuchRendition
    return rendition


def first_of(image: Image) -> Rendition:
    """Returns the first rendition that the upload asked for.

    Raises ImageNotFound if there is none.
    """
    if image.first is None:
        raise ImageNotFound("The upload asked for no rendition. Fetch its original, or make a rendition with PUT.")
    return image.first


def processing_failed(code: FailureCode, detail: str) -> ProcessingFailed:
    return ProcessingFailed(f"Processing failed ({code}): {detail}")


def content_of(rendition: Rendition) -> Content:
    """Finds the picture of a rendition.

    Raises ResultNotReady or ProcessingFailed.
    """
    if rendition.failure is not None:
        raise processing_failed(rendition.failure.code, rendition.failure.detail)
    result = rendition.result
    if result is None:
        raise ResultNotReady(f"The image is {rendition.status}; ask again in a second.")
    return Content(
        owner=rendition.owner,
        filename=rendition.filename,
        content_type=result.content_type,
        size_bytes=result.size_bytes,
        sha256=result.sha256,
        bucket=Bucket.PROCESSED,
        key=result.key,
        job_id=rendition.id,
    )


async def find_original(ports: Ports, principal: Principal, image_id: UUID) -> Content:
    """Finds the file as it was uploaded.

    Raises ImageNotFound, and what `prepare_download` does.
    """
    return await original_of(ports, await get_image(ports, principal, image_id))


async def original_of(ports: Ports, image: Image) -> Content:
    """Finds the file of an image that the caller may see.

    Raises what `prepare_download` does.
    """
    return Content(
        owner=image.owner,
        filename=image.filename,
        content_type=image.content_type,
        size_bytes=image.size_bytes,
        sha256=image.sha256,
        bucket=Bucket.RAW,
        key=image.raw_key,
        job_id=image.id,
        in_folder=image if await prepare_download(ports, image) else None,
    )


async def _loss_of(ports: Ports, content: Content) -> Exception:
    if content.job_id is None:  # caches would keep a 404
        return VariantLost("object store", "a variant was evicted just now")
    if content.bucket is Bucket.PROCESSED:
        return ResultLost(content.job_id, content.key)
    return FileLost() if await ports.images.job(content.job_id) else ImageNotFound()


@asynccontextmanager
async def opened(
    ports: Ports, content: Content, part: range | None = None, read_bytes: int = CHUNK_BYTES
) -> AsyncIterator[Blob]:
    """Opens the object, or the given part of it.

    If it is missing or damaged, raises VariantLost, ResultLost, or for an original FileLost, Unreadable or
    ImageNotFound.
    """
    if content.is_variant:
        part = part or range(content.size_bytes)
    try:
        async with ports.blobs.open(content.bucket, content.key, part, read_bytes) as blob:
            if not content.is_variant and (blob.whole_bytes if part else blob.size_bytes) not in (
                None,
                content.size_bytes,
            ):
                raise await _loss_of(ports, content)
            yield blob
    except BlobNotFound:
        raise await _loss_of(ports, content) from None
    except Archived as error:
        if content.bucket is Bucket.RAW:
            raise FileLost(error.detail) from None
        raise
    except StoreFault:
        try:
            await stored_sha256(ports, content.bucket, content.key, part)
        except Unreadable as error:
            log.warning("a file is unreadable", key=content.key, reason=error.reason)
            raise (error if content.bucket is Bucket.RAW else await _loss_of(ports, content)) from None
        raise


@asynccontextmanager
async def opened_in_parts(
    ports: Ports, content: Content, part: range | None, read_bytes: int = CHUNK_BYTES
) -> AsyncIterator[Blob]:
    """Does what `opened` does, but asks the store for only one large read, or a few small ones, at a time.

    Reading raises the same errors, also at the end of a whole variant or result with a wrong checksum.

    All that the store is asked for waits in the system's buffers while the client doesn't read. If it doesn't fit
    there, MinIO waits, too, and can't delete the object.
    """
    part_bytes = max(PART_BYTES, read_bytes)
    whole = part or range(content.size_bytes)
    if content.in_folder:
        async with opened_in_folder(ports, content.in_folder, whole) as blob:
            yield blob
        return
    async with AsyncExitStack() as current:
        is_small = len(whole) <= PART_BYTES
        is_hashed = content.bucket is Bucket.PROCESSED and len(whole) == content.size_bytes
        # The first part is small, because the client may not read it for a long time.
        first = await current.enter_async_context(
            opened(ports, content, part if is_small else whole[:PART_BYTES], read_bytes)
        )

        async def chunks() -> AsyncGenerator[bytes, None]:
            blob = first
            digest = hashlib.sha256() if is_hashed else None
            for start in (0, *range(PART_BYTES, len(whole), part_bytes)):
                if start:
                    blob = await current.enter_async_context(
                        opened(ports, content, whole[start : start + part_bytes], read_bytes)
                    )
                async with current:  # so that `opened` sees an error in the body
                    async for chunk in blob.chunks:
                        if digest:
                            digest.update(chunk)
                        yield chunk
            if digest and digest.hexdigest() != content.sha256:
                raise await (damaged_variant if content.is_variant else _loss_of)(ports, content)

        async with aclosing(chunks()) as all_chunks:
            if is_small and len(whole) <= read_bytes:
                # One read has it all, so damage can show before the response begins.
                yield Blob(size_bytes=len(whole), chunks=_replay([chunk async for chunk in all_chunks]))
            else:
                yield Blob(size_bytes=len(whole), chunks=all_chunks)


async def _replay(chunks: list[bytes]) -> AsyncIterator[bytes]:
    while chunks:
        yield chunks.pop(0)


async def damaged_variant(ports: Ports, content: Content) -> VariantLost:
    """Returns the error for a variant with a wrong hash.

    Deletes its object, if a request can make it again.
    """
    if content.is_disposable:
        await ports.blobs.delete(content.bucket, content.key)
    return VariantLost("object store", f"the object {content.key} is damaged")


async def read_in_slots(chunks: AsyncIterator[bytes], limit: Slots, account: str) -> AsyncGenerator[bytes, None]:
    """Holds a slot while a chunk is read, and not while it is sent."""
    while True:
        async with limit.slot(account):
            chunk = await anext(chunks, b"")
        if not chunk:
            return
        yield chunk
