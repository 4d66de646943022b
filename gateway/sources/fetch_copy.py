"""Fetch a file from a source's origin and record it as an image, the *copy*. Later, ask the origin whether the file has changed.

A copy can be fetched again, so its first fetch never waits for the disk, and a folder's file isn't stored at all.
"""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple, cast

import structlog

from common.domain.image import Image, OriginCopy, Priority, Upload
from common.domain.source import SourcePath
from common.domain.upload_options import UploadOptions
from common.errors import ImageNotFound, OriginFailed, OriginRefused, TooLarge, Unavailable, UnsupportedMedia, too_large
from common.observability.telemetry import REPLAYED, SOURCE_FETCHES, SOURCE_REVALIDATIONS, log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.origin import LocalOrigin, OriginFile
from common.ports.work_limits import ReceivedFile, WorkLimits
from gateway.images.copy_files import discard_copy
from gateway.images.get_image import wait_until_final
from gateway.sources.pdf_policy import measure_for_source
from gateway.sources.recent_failures import was_purged
from gateway.sources.unsigned_budget import fetch_account
from gateway.uploads.accept_upload import StoredFile, UploadPolicy, accept_upload, check_upload, count_accepted, receive_file
from gateway.uploads.measure_pdf import Measure
from gateway.uploads.store_upload import remove_object, resolve_unknown, store_original

# While a worker checks new bytes, the gateway doesn't fetch them again for this long.
CHECK_SECONDS = 60.0
# A folder's smaller file is read faster into memory, with one call.
IN_PLACE_BYTES = 1024 * 1024
REFUSALS = (ImageNotFound, UnsupportedMedia, TooLarge, OriginFailed)


class _Download(NamedTuple):
    file: ReceivedFile | StoredFile
    options: UploadOptions
    measure: Measure


def is_shown(path: SourcePath, upload: Upload) -> bool:
    """Whether the path shows its key's holder. It shows no copy that is hidden, or that another origin has supplied."""
    return upload.copy is None or (path.source.origin is not None and upload.copy.validator.startswith(path.fingerprint))


def keeps_changing() -> Unavailable:
    """Returns the error for a path whose image was replaced again. Caches would keep a 404, although the path has a picture."""
    return Unavailable("workers", "a path's image changed again", "The picture is changing; try again in a few seconds.")


class CopyFetcher:
    """Fetches files from sources' origins as copies, and revalidates them."""

    def __init__(self, ports: Ports, limits: WorkLimits, policy: UploadPolicy) -> None:
        self._ports, self._limits, self._policy = ports, limits, policy

    async def fetch(self, path: SourcePath) -> Upload:
        """Adds a copy of the file, and returns the image that has the key afterwards. Raises one of REFUSALS."""
        source, account, began = path.source, fetch_account(path.source.owner), time.monotonic()
        try:
            async with self._download(path, "", in_place=source.is_folder) as download:
                file, options, measure = cast(_Download, download)
                rules = self._policy.renditions
                image = await check_upload(
                    self._ports, self._limits, rules, source.owner, file, options, _request_id(), account, measure
                )
                if not source.is_folder:
                    await store_original(self._ports, image, file.content, self._limits.transfers.slot(account), durable=False)
        except REFUSALS as error:
            SOURCE_FETCHES.labels(source.name, _label_of(path, error)).inc()
            raise
        holder = await self._add(image)
        SOURCE_FETCHES.labels(source.name, "stored").inc()
        return await self._unless_purged(path, holder, began) if holder is image else holder

    async def _unless_purged(self, path: SourcePath, upload: Upload, began: float) -> Upload:
        """Marks a copy as purged if a purge came after its origin was asked. Call it after each write of a fresh copy.

        A purge is recorded before it reads the path's copies. So either it finds this write, or this finds the purge."""
        if upload.copy and await was_purged(self._ports, upload.owner, path.key, began):
            await self._ports.keys.mark_checked(upload.id, purged := upload.copy.purged(datetime.now(UTC)))
            return replace(upload, copy=purged)
        return upload

    async def _add(self, image: Image) -> Upload:
        ports = self._ports
        if ports.check_free_space:
            ports.check_free_space()
        try:
            is_added = await ports.images.add_copy(image)
        except Unavailable:
            if not (is_added := await resolve_unknown(ports, image) is not None):
                raise
        except asyncio.CancelledError:
            await asyncio.shield(resolve_unknown(ports, image))
            raise
        if is_added:
            count_accepted(image)
            return image
        REPLAYED.inc()
        await remove_object(ports, image)
        if holder := await ports.keys.by_key(image.owner, image.key or ""):
            return holder
        raise keeps_changing()

    async def revalidate(self, path: SourcePath, upload: Upload, *, needs_file: bool = False) -> bool:
        """Keeps, replaces or withdraws the copy. Returns whether the origin has other bytes, which take the key if readable.

        `needs_file`: the copy can't be shown as it is, so the file is fetched without a condition, and the same bytes repair it.
        Raises ImageNotFound if it withdraws the copy, and OriginFailed. With `needs_file`, it raises any of REFUSALS."""
        ports, checked, new = self._ports, cast(OriginCopy, upload.copy), None
        began = time.monotonic()
        try:
            async with self._download(path, "" if needs_file else checked.validator) as download:
                if download and download.file.sha256 != upload.sha256:
                    # The old copy keeps its validator, so new bytes that can't be decoded are fetched again after `max_age`.
                    new = await self._add_replacement(path, download)
                elif download:
                    checked = cast(OriginCopy, download.options.copy)
                    if needs_file:
                        await self._store_again(path, upload, download.file.content)
            result = "changed" if new else "unchanged"
        except REFUSALS as error:
            result = _label_of(path, error)
            if needs_file or isinstance(error, ImageNotFound | OriginFailed):
                SOURCE_REVALIDATIONS.labels(path.source.name, result).inc()
                if isinstance(error, ImageNotFound):
                    await discard_copy(ports, upload.id)
                raise
        SOURCE_REVALIDATIONS.labels(path.source.name, result).inc()
        if not (new and needs_file):
            await ports.keys.mark_checked(
                upload.id, checked := OriginCopy(validator=checked.validator, checked_at=datetime.now(UTC))
            )
            await self._unless_purged(path, replace(upload, copy=checked), began)
        if new:
            await self._unless_purged(path, new, began)
            await self._wait_for_check(new)
        return new is not None

    async def _store_again(self, path: SourcePath, upload: Upload, content: bytes | Path) -> None:
        if not path.source.is_folder or await self._ports.keys.is_pinned(upload.id):
            async with self._limits.transfers.slot(fetch_account(path.source.owner)):
                await self._ports.blobs.put(Bucket.RAW, upload.raw_key, content, upload.content_type)

    async def _add_replacement(self, path: SourcePath, download: _Download) -> Image:
        """Adds the new bytes as an image, which takes the key once a worker has decoded it.

        It is stored durably, because it also takes the owner's labels."""
        owner, options, sender = path.source.owner, replace(download.options, replace=True), fetch_account(path.source.owner)
        return await accept_upload(
            self._ports,
            self._limits,
            self._policy,
            owner,
            download.file,
            options,
            None,
            _request_id(),
            sender=sender,
            measure=download.measure,
        )

    async def _wait_for_check(self, new: Image) -> None:
        """Returns when the new copy has the key, or is deleted because it can't be decoded. Raises Unavailable after too long."""

        async def read() -> Image:
            if (image := await self._ports.images.get(new.id)) is None:
                raise ImageNotFound
            return image

        with suppress(ImageNotFound):
            if not (await wait_until_final(self._ports, read, new.id, CHECK_SECONDS)).status.is_final:
                raise Unavailable("workers", "no worker has checked an origin's new bytes")

    @asynccontextmanager
    async def _download(self, path: SourcePath, validator: str, *, in_place: bool = False) -> AsyncIterator[_Download | None]:
        """Yields the origin's file, or None if it still has this validator. The file is discarded on exit.

        `in_place`: a folder's large file is only hashed, and not copied. It may change, so it must not be stored."""
        source, max_bytes, download = path.source, self._policy.max_file_bytes, None
        origin, condition = self._ports.origins[source.name], validator.removeprefix(path.fingerprint)
        async with self._limits.fetches.slot(source.name), AsyncExitStack() as stack:
            async with origin.open(path.path, condition, path.target) as opened:
                if opened is not None:
                    file: ReceivedFile | StoredFile
                    if (size_bytes := opened.size_bytes or 0) > max_bytes:
                        raise too_large("image", max_bytes)
                    if in_place and size_bytes > IN_PLACE_BYTES:
                        file = await stack.enter_async_context(_hashed_in_place(cast(LocalOrigin, origin), path, opened))
                    else:
                        spool = stack.enter_context(self._limits.spool(fetch_account(source.owner), opened.size_bytes))
                        file = await receive_file(spool, opened.chunks, path.path, max_bytes)
                    if not file.size_bytes:
                        raise OriginRefused("empty", "its file is empty")
                    download = _Download(
                        file,
                        _options(path, opened.validator),
                        lambda _: measure_for_source(self._ports, self._limits, source, file.content),
                    )
            if download is None and not validator:
                raise OriginFailed("it responds that the file is unchanged, to a request without a condition")
            yield download


@asynccontextmanager
async def _hashed_in_place(folder: LocalOrigin, path: SourcePath, opened: OriginFile) -> AsyncIterator[StoredFile]:
    async with folder.in_place(path.path) as local:
        if local.validator != opened.validator:
            raise OriginFailed("the file changed while it was read")
        sha256 = await folder.sha256_of(local)
        yield StoredFile(key="", content=local.path, filename=path.path, size_bytes=opened.size_bytes or 0, sha256=sha256)


def _options(path: SourcePath, validator: str) -> UploadOptions:
    copy = OriginCopy(validator=path.fingerprint + validator, checked_at=datetime.now(UTC))
    return UploadOptions(renditions={}, priority=Priority.NORMAL, key=path.key, copy=copy, lists_pdf=path.source.pdf)


def _request_id() -> str:
    return cast(str, structlog.contextvars.get_contextvars()["request_id"])


def _label_of(path: SourcePath, error: Exception) -> str:
    """Returns the metrics' label for an error. Logs a failure of the origin, whose reason visitors don't get."""
    if isinstance(error, OriginFailed):
        log.warning("origin failed", source=path.source.name, reason=error.reason)
        return "failed"
    return "missing" if isinstance(error, ImageNotFound) else "refused"
