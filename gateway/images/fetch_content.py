"""Find a processed picture or an original, and open it for streaming.

Finding needs no request to the object store, so HEAD and conditional requests are cheap. Opening checks the object's
size, and reading a whole processed picture checks its SHA-256. A missing or damaged object raises an error that says
what was lost, so that the caller can have it made again.
"""

import hashlib
from collections.abc import AsyncGenerator, AsyncIterator, Iterator
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from typing import cast
from uuid import UUID

from common.domain.accounts.payer import Payer
from common.domain.accounts.principal import Principal
from common.domain.images.image import Image, Upload
from common.domain.images.page_names import is_page
from common.domain.images.rendition import FailureCode, Rendition
from common.errors import (
    Archived,
    BlobNotFound,
    FileLost,
    ImageNotFound,
    NoSuchRendition,
    OriginalDeleted,
    ProcessingFailed,
    ResultLost,
    ResultNotReady,
    StoreFault,
    Unavailable,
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
from gateway.images.get_image import get_current_image, get_image

# How much to ask the object store for at a time. It fits into a socket's send buffer, which on most Linux machines
# holds 416 KiB (twice net.core.wmem_max).
PART_BYTES = 256 * 1024


@dataclass(frozen=True, slots=True, kw_only=True)
class Content:
    """A file that can be downloaded: what its headers need, and where its bytes are.

    It doesn't refer to the `Image`, which can take half a megabyte and would stay in memory during the download.

    It is one of three kinds: an original (`is_original`), a rendition's picture (`is_rendition`) or a variant
    (`is_variant`).

    Attributes:
        belongs_to: The id of the image or rendition that the file belongs to. None for a variant.
        is_variant: It is a picture that was rendered on request and cached. Its object may be evicted at any time,
            and holds a trailer after the picture's `size_bytes`.
        is_disposable: It was stored without waiting for the disk. If it is deleted, a request renders it again.
        in_folder: The image, if its file is read from a source's folder and not from the object store.
            It comes without tags and metadata, so it is small.
    """

    owner: str
    filename: str
    content_type: str
    size_bytes: int
    sha256: str
    bucket: Bucket
    key: str
    belongs_to: UUID | None = None
    is_variant: bool = False
    is_disposable: bool = False
    in_folder: Upload | None = None

    @property
    def is_original(self) -> bool:
        """Whether this is the file as it was uploaded, and not a processed picture."""
        return self.bucket is Bucket.RAW

    @property
    def is_rendition(self) -> bool:
        """Whether this is the picture that a rendition's job stored."""
        return self.bucket is Bucket.PROCESSED and not self.is_variant

    @property
    def is_attachment(self) -> bool:
        """Whether this is an original, such as an SVG, that a browser must not open."""
        return self.is_original and Format(self.content_type).traits.is_attachment


async def find_content(ports: Ports, principal: Principal, image_id: UUID) -> Content:
    """Finds the processed picture.

    Raises ImageNotFound, ResultNotReady or ProcessingFailed.
    """

    # Only a final status is taken from the cache: a caller who has just seen `completed` must get the picture.
    def is_final(image: Image) -> bool:
        return first_of(image).status.is_final

    image = await get_image(ports, principal, image_id, is_enough=is_final)
    return content_of(first_of(image))


async def find_rendition(ports: Ports, principal: Principal, image_id: UUID, name: str) -> Rendition:
    """Returns the rendition with this name.

    Raises ImageNotFound, which is a NoSuchRendition if only the name is missing.
    """

    def is_final(image: Image) -> bool:
        rendition = image.named().get(name)
        return rendition is not None and rendition.status.is_final

    if page := await _find_page(ports, principal, image_id, name):
        return page
    image = await get_image(ports, principal, image_id, is_enough=is_final)
    rendition = image.named().get(name)
    if rendition is None:
        raise NoSuchRendition(
            "The image has no rendition with this name. Choose one of its `renditions`, or make it with PUT."
        )
    return rendition


async def _find_page(ports: Ports, principal: Principal, image_id: UUID, name: str) -> Rendition | None:
    """Returns a document's page without reading its other pages, so that to fetch them all takes linear time.

    Returns None if it takes the whole image to tell.
    """
    if upload := await find_document(ports, principal, image_id, name):
        with suppress(Unavailable):  # the cache may have the image
            return await ports.renditions.rendition(image_id, upload.names[name])
    return None


async def find_document(ports: Ports, principal: Principal, image_id: UUID, name: str) -> Upload | None:
    """Returns the upload without its renditions, if the name is one of its pages and the caller may see it."""
    _, dash, number = name.rpartition("-")
    if not (dash and number.isdigit()):
        return None
    with suppress(Unavailable):  # the cache may have the image
        upload = await ports.images.upload(image_id)
        if upload and principal.may_see(upload.owner) and is_page(name, upload.names.get(name, "")):
            return upload
    return None


async def reread_rendition(
    ports: Ports, limits: WorkLimits, caller: Principal, rendition: Rendition, name: str
) -> Rendition:
    """Returns a rendition that the caller may see, as it is now. If another has taken its place, it returns that one.

    Raises ImageNotFound.
    """
    with limits.paid_by(caller.payer):
        found = await ports.images.job(rendition.id)
    return found.rendition if found else await reread_by_name(ports, limits, caller, rendition.image_id, name)


async def reread_by_name(
    ports: Ports, limits: WorkLimits, caller: Principal, image_id: UUID, name: str | None
) -> Rendition:
    """Returns the rendition that has this name now, or without a name the image's first one.

    It reads the database, because a rendition that is made again may pass its name to a new one. Raises ImageNotFound.
    """
    with limits.paid_by(caller.payer):
        image = await get_current_image(ports, caller, image_id)
    rendition = first_of(image) if name is None else image.named().get(name)
    if rendition is None:
        raise NoSuchRendition
    return rendition


def first_of(image: Image) -> Rendition:
    """Returns the first rendition that the upload asked for.

    Raises ImageNotFound if there is none.
    """
    if image.first is None:
        raise ImageNotFound("The upload asked for no rendition. Fetch its original, or make a rendition with PUT.")
    return image.first


@contextmanager
def deleted_original_as_missing() -> Iterator[None]:
    """Gives a visitor without a token a 404 in place of OriginalDeleted. No cache keeps it: the file may come back."""
    try:
        yield
    except OriginalDeleted:
        raise FileLost("There is no picture at this address.") from None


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
        belongs_to=rendition.id,
    )


async def find_original(ports: Ports, principal: Principal, image_id: UUID) -> Content:
    """Finds the file as it was uploaded.

    Raises ImageNotFound, and what `original_of` does.
    """
    image = await get_image(ports, principal, image_id)
    return await original_of(ports, image)


async def original_of(ports: Ports, image: Upload) -> Content:
    """Finds the file of an image that the caller may see.

    Raises OriginalDeleted, and what `prepare_download` does.
    """
    is_in_folder = await prepare_download(ports, image)
    return Content(
        owner=image.owner,
        filename=image.filename,
        content_type=image.content_type,
        size_bytes=image.size_bytes,
        sha256=image.sha256,
        bucket=Bucket.RAW,
        key=image.raw_object.key,
        belongs_to=image.id,
        in_folder=image if is_in_folder else None,
    )


@asynccontextmanager
async def opened_in_parts(
    ports: Ports, content: Content, client_range: range | None, read_bytes: int = CHUNK_BYTES
) -> AsyncIterator[Blob]:
    """Opens the file, or a range of it, for a client that may read slowly.

    The object store is asked for one part of it at a time. Asked for more than fits into the system's buffers, MinIO
    would wait for the client, and couldn't delete the object meanwhile.

    Opening and reading raise what `opened` does. A wrong checksum shows only after the last chunk.
    """
    wanted = client_range or range(content.size_bytes)
    if content.in_folder:
        async with opened_in_folder(ports, content.in_folder, wanted) as blob:
            yield blob
        return

    is_one_part = len(wanted) <= PART_BYTES
    first_part = client_range if is_one_part else wanted[:PART_BYTES]

    # The first part is opened now, so that a missing object shows before the response begins.
    # `_read_parts` closes it after reading it. This block closes it only if the reading never starts.
    async with AsyncExitStack() as first_request:
        first_blob = await first_request.enter_async_context(opened(ports, content, first_part, read_bytes))

        async with aclosing(_read_parts(ports, content, wanted, read_bytes, first_blob, first_request)) as chunks:
            if is_one_part and len(wanted) <= read_bytes:
                # One read gets it all, so a wrong checksum can show before the response begins, too.
                checked_chunks = [chunk async for chunk in chunks]
                yield Blob(size_bytes=len(wanted), chunks=_replay(checked_chunks))
            else:
                yield Blob(size_bytes=len(wanted), chunks=chunks)


async def _read_parts(
    ports: Ports, content: Content, wanted: range, read_bytes: int, first_blob: Blob, first_request: AsyncExitStack
) -> AsyncGenerator[bytes]:
    """Yields the wanted bytes, and at the end of a whole processed picture compares its checksum.

    The caller has opened the first part as `first_blob`, and leaving `first_request` closes it. Each part is read
    inside its own block, so that `opened` translates errors from reading it and closes it before the next is opened.
    """
    is_whole_picture = not content.is_original and len(wanted) == content.size_bytes
    digest = hashlib.sha256() if is_whole_picture else None

    async with first_request:
        async for chunk in first_blob.chunks:
            if digest:
                digest.update(chunk)
            yield chunk

    part_bytes = max(PART_BYTES, read_bytes)
    for start in range(PART_BYTES, len(wanted), part_bytes):
        part = wanted[start : start + part_bytes]
        async with opened(ports, content, part, read_bytes) as blob:
            async for chunk in blob.chunks:
                if digest:
                    digest.update(chunk)
                yield chunk

    if digest and digest.hexdigest() != content.sha256:
        if content.is_variant:
            raise await damaged_variant(ports, content)
        raise await _error_for_lost(ports, content)


@asynccontextmanager
async def opened(
    ports: Ports, content: Content, part: range | None = None, read_bytes: int = CHUNK_BYTES
) -> AsyncIterator[Blob]:
    """Opens the object, or a range of it, with one request to the object store.

    Raises:
        VariantLost: A variant is missing or damaged.
        ResultLost: A rendition's picture is missing or damaged.
        FileLost, Unreadable: An original is missing or damaged.
        OriginalDeleted: An original has just been deleted.
        ImageNotFound: An original is missing because its image has just been deleted.
    """
    if content.is_variant:
        part = part or range(content.size_bytes)  # leaves out the trailer

    try:
        async with ports.blobs.open(content.bucket, content.key, part, read_bytes) as blob:
            if _has_wrong_size(content, blob, part):
                raise await _error_for_lost(ports, content)
            yield blob
    except BlobNotFound:
        raise await _error_for_lost(ports, content) from None
    except Archived as error:
        if content.is_original:
            raise FileLost(error.detail) from None
        raise
    except StoreFault:
        await _check_readable(ports, content, part)
        raise


def _has_wrong_size(content: Content, blob: Blob, part: range | None) -> bool:
    if content.is_variant:
        return False  # its object is longer by the trailer
    stored_bytes = blob.whole_bytes if part else blob.size_bytes
    return stored_bytes is not None and stored_bytes != content.size_bytes


async def _check_readable(ports: Ports, content: Content, part: range | None) -> None:
    """Reads the object again after a fault, and raises if this object is broken and not the whole store."""
    try:
        await stored_sha256(ports, content.bucket, content.key, part)
    except Unreadable as error:
        log.warning("a file is unreadable", key=content.key, reason=error.reason)
        if content.is_original:
            raise error from None
        raise await _error_for_lost(ports, content) from None


async def _error_for_lost(ports: Ports, content: Content) -> Exception:
    """Returns the error for an object that is missing or damaged."""
    if content.is_variant:
        # Not a 404, which caches would keep although the next request renders the variant again.
        return VariantLost("object store", "a variant was evicted just now")

    belongs_to = cast(UUID, content.belongs_to)  # only a variant has none
    if content.is_rendition:
        return ResultLost(belongs_to, content.key)
    upload = await ports.images.upload(belongs_to)
    if upload is None:
        return ImageNotFound()
    return FileLost() if upload.has_original else OriginalDeleted()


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


async def read_in_slots(chunks: AsyncIterator[bytes], limit: Slots, payer: Payer) -> AsyncGenerator[bytes]:
    """Holds a slot while a chunk is read, and not while it is sent."""
    while True:
        async with limit.slot(payer):
            chunk = await anext(chunks, b"")
        if not chunk:
            return
        yield chunk
