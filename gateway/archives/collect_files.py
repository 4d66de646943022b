"""Find the images of an archive, by their ids or by a list's filters, and read their files."""

import hashlib
from collections.abc import AsyncGenerator, Sequence
from contextlib import AsyncExitStack, aclosing
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import NamedTuple
from uuid import UUID

from common.domain.accounts.principal import Principal
from common.domain.images.image import Upload
from common.domain.images.key_state import InTrash
from common.domain.images.list_filter import ListFilter
from common.errors import BlobNotFound, FileLost, ImageNotFound, OriginalDeleted, TooLarge
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import WorkLimits
from common.runtime.overlap import results_ahead
from gateway.archives.name_files import ArchiveNames, common_folder, folder_of, portable_name
from gateway.images.fetch_content import PART_BYTES, Content, opened_in_parts, original_of, read_in_slots
from gateway.images.list_images import list_images

MAX_IMAGES = 10_000
# How many images are read at once. Each may have kilobytes of metadata.
BATCH = 200
# A ZIP whose client stops reading keeps this many parts in memory: 2 MiB.
PARTS_AHEAD = 8


class ArchivedFile(NamedTuple):
    """One file of an archive.

    `raw_key` is None for a source's copy, whose file may not be in the store.
    """

    image_id: UUID
    path: str
    size_bytes: int
    created_at: datetime
    raw_key: str | None

    @property
    def parts(self) -> list[range]:
        return [
            range(start, min(start + PART_BYTES, self.size_bytes)) for start in range(0, self.size_bytes, PART_BYTES)
        ]


@dataclass(frozen=True, slots=True)
class Archive:
    """The contents of a ZIP.

    `name`: of the download, without an extension. `trashed_until`: when the last of its images was trashed; 0 if none
    is.
    """

    name: str
    files: list[ArchivedFile]
    trashed_until: float


class _Found(NamedTuple):
    image_id: UUID
    folder: str
    filename: str
    content_type: str
    size_bytes: int
    created_at: datetime
    trashed_time: float
    raw_key: str | None


async def listed_ids(ports: Ports, limits: WorkLimits, principal: Principal, wanted: ListFilter) -> list[UUID]:
    """Returns the ids of a whole list.

    Raises TooLarge, and ImageNotFound if the list is empty.
    """
    ids: list[UUID] = []
    after = None
    while True:
        with limits.paid_by(principal.payer):
            page = await list_images(ports, principal, wanted, after=after, limit=BATCH)
        ids += [image.id for image in page.items]
        if len(ids) > MAX_IMAGES:
            raise TooLarge(f"One ZIP holds up to {MAX_IMAGES:,} images, and these are more. Download them in parts.")
        if (after := page.last) is None:
            break
    if not ids:
        raise ImageNotFound("There are no images here to download. Choose another folder, or other filters.")
    return ids


async def find_archive(
    ports: Ports,
    limits: WorkLimits,
    principal: Principal,
    ids: Sequence[UUID],
    folder: str | None,
    trashed_until: float,
) -> Archive:
    """Returns the files, oldest first.

    Raises ImageNotFound for an id that is unknown or somebody else's, and for an image that was trashed after
    `trashed_until`, in seconds since 1970. Raises OriginalDeleted, because a ZIP must not lack a file unnoticed.

    `folder`: what paths are relative to. None means the deepest folder that has all the images.
    """
    found: list[_Found] = []
    wanted = sorted(set(ids))
    for start in range(0, len(wanted), BATCH):
        some = wanted[start : start + BATCH]
        with limits.paid_by(principal.payer):
            stored = {upload.id: (upload, at) for upload, at in await ports.catalog.uploads_by_id(some)}
        for image_id in some:
            if image_id not in stored or not principal.may_see(stored[image_id][0].owner):
                raise ImageNotFound(
                    f"There is no image with the id {image_id}. It may be deleted; download the others without it."
                )
            upload, created_at = stored[image_id]
            if _trashed_time(upload) > trashed_until:
                raise ImageNotFound(f"The image {image_id} is in the trash now. Start the download again.")
            if not upload.has_original:
                raise OriginalDeleted(
                    f"The original of {upload.filename} ({image_id}) was deleted. Download the others without it."
                )
            found.append(_found(upload, created_at))
    return await limits.in_thread(principal.payer, partial(_named, found, folder))


def _trashed_time(upload: Upload) -> float:
    """Returns when the image was trashed, in seconds since 1970, or 0 if it isn't in the trash."""
    return upload.key_state.at.timestamp() if isinstance(upload.key_state, InTrash) else 0.0


def _found(upload: Upload, created_at: datetime) -> _Found:
    folder = folder_of(upload.own_key)
    trashed_time = _trashed_time(upload)
    raw_key = None if upload.is_copy else upload.raw_object.key
    return _Found(
        upload.id, folder, upload.filename, upload.content_type, upload.size_bytes, created_at, trashed_time, raw_key
    )


def _named(found: Sequence[_Found], folder: str | None) -> Archive:
    top = common_folder([each.folder for each in found]) if folder is None else folder
    names = ArchiveNames()
    files = []
    for each in found:
        path = names.add(each.folder.removeprefix(top), each.filename, each.content_type)
        files.append(ArchivedFile(each.image_id, path, each.size_bytes, each.created_at, each.raw_key))
    name = portable_name(top.rstrip("/").rpartition("/")[2] or "pictures")
    return Archive(name, files, max(each.trashed_time for each in found))


class ArchiveReader:
    """Reads an archive's files, and asks the store for the next parts meanwhile.

    `find_archive` explains `trashed_until`.
    """

    def __init__(
        self, ports: Ports, limits: WorkLimits, principal: Principal, archive: Archive, trashed_until: float
    ) -> None:
        self._ports = ports
        self._limits = limits
        self._principal = principal
        self._files = archive.files
        self._trashed_until = trashed_until
        parts = ((file.raw_key, part, file.size_bytes) for file in archive.files if file.raw_key for part in file.parts)
        self._parts = results_ahead(lambda each: self._read_part(*each), parts, PARTS_AHEAD)

    async def aclose(self) -> None:
        await self._parts.aclose()

    async def read(self, index: int) -> AsyncGenerator[bytes]:
        """Yields a file.

        Read each one whole, and in order. Raises Unavailable, and FileLost, at the latest at the file's end.

        It checks the file's hash, because the ZIP's own checksums are made from these bytes, and would vouch for a
        damaged file.
        """
        file = self._files[index]
        digest = hashlib.sha256()
        lost = (
            f"The file of the image {file.image_id} is deleted, trashed, lost or damaged. "
            "Download the others without it."
        )
        try:
            # Not done ahead: the image may be trashed or deleted while its parts wait for a slow client.
            content = await self._find(file.image_id)
            async with aclosing(self._take_parts(file) if file.raw_key else self._read_copy(content)) as chunks:
                async for chunk in chunks:
                    digest.update(chunk)
                    yield chunk
        except ImageNotFound, BlobNotFound, FileLost, OriginalDeleted:
            raise FileLost(lost) from None
        if digest.hexdigest() != content.sha256:
            raise FileLost(lost)

    async def _find(self, image_id: UUID) -> Content:
        async with self._limits.reads.slot(self._principal.payer):
            # Few of an archive's images are cached, and none is read twice.
            upload = await self._ports.images.upload(image_id)
            if not upload or not self._principal.may_see(upload.owner) or _trashed_time(upload) > self._trashed_until:
                raise ImageNotFound
            return await original_of(self._ports, upload)

    async def _take_parts(self, file: ArchivedFile) -> AsyncGenerator[bytes]:
        for _ in file.parts:
            yield await anext(self._parts)

    async def _read_part(self, raw_key: str, part: range, file_bytes: int) -> bytes:
        """Reads the part whole, so that no slot and no connection waits for the client."""
        with self._limits.paid_by(self._principal.payer):
            async with self._ports.blobs.open(
                Bucket.RAW, raw_key, part if len(part) < file_bytes else None, PART_BYTES
            ) as blob:
                if blob.size_bytes != len(part):
                    raise FileLost
                return b"".join([chunk async for chunk in blob.chunks])

    async def _read_copy(self, content: Content) -> AsyncGenerator[bytes]:
        transfers = self._limits.transfers
        payer = self._principal.payer
        async with AsyncExitStack() as opening:
            async with transfers.slot(payer):
                blob = await opening.enter_async_context(opened_in_parts(self._ports, content, None, PART_BYTES))
            async for chunk in await opening.enter_async_context(
                aclosing(read_in_slots(blob.chunks, transfers, payer))
            ):
                yield chunk
