"""Fetches a file from a source's origin, and records it as an image: the *copy*.

The image that has a path's key is the path's *holder*. A fetch for a path with a holder is a *revalidation*, which
asks whether the file has changed. A *validator*, such as an ETag, lets the origin answer without sending the file.

Every fetch ends by committing its *finding*, which says what the origin had. If several fetches overlap, the database
decides whose finding counts (see common/domain/sources/fetch.py).

A lost copy can be fetched again. So a new copy is stored without waiting for the disk, and a file from a local folder
isn't stored at all.
"""

from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import NamedTuple, cast

import structlog

from common.domain.accounts.payer import Party, Payer
from common.domain.images.image import Image, Original, OriginCopy, Priority, Upload
from common.domain.images.upload_options import UploadOptions
from common.domain.sources.fetch import Finding
from common.domain.sources.source import NO_PICTURE, SourcePath
from common.domain.visibility.shown_copies import belongs_at_path, is_purged, is_shown_at
from common.domain.visibility.viewers import Viewed
from common.errors import (
    FileHidden,
    FileWithheld,
    ImageNotFound,
    ImageProcessorError,
    KeyTaken,
    OriginFailed,
    OriginRefused,
    TooLarge,
    Unavailable,
    UnsupportedMedia,
)
from common.observability.telemetry import SOURCE_FETCHES, SOURCE_REVALIDATIONS, log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import WorkLimits
from gateway.dialects.protections import covers_of
from gateway.images.copy_files import announce_discarded
from gateway.images.get_image import wait_until_final
from gateway.images.new_files import NEW_FILES, NewFile, NewFiles
from gateway.sources.commit_copy import commit_new_copy
from gateway.sources.default_areas import hides_area
from gateway.sources.download_file import Download, Downloader
from gateway.sources.firewalls import Firewalls
from gateway.sources.opt_in_formats import measure_for_source
from gateway.sources.store_copy import CopyStorer
from gateway.uploads.accept_upload import UploadPolicy, accept_upload, check_upload, count_accepted
from gateway.uploads.store_upload import store_original
from gateway.uploads.upload_request import UploadRequest

# How long a fetch waits for a worker to decode a changed file.
CHECK_SECONDS = 60.0
# Takes the place of the origin's name for a copy's bytes, once the origin has sent an unreadable file instead of them.
OUTDATED = "(outdated)"
# The errors of a fetch that has found no picture.
NO_PICTURE_ERRORS = (ImageNotFound, UnsupportedMedia, TooLarge, OriginFailed)


def _is_outdated(path: SourcePath, copy: OriginCopy) -> bool:
    """Whether the last fetch has found an unreadable file in place of the copy's."""
    return copy.validator == path.fingerprint + OUTDATED


def still_changing_error() -> Unavailable:
    """Returns the error for a path whose image keeps being replaced while a request looks for it.

    The error is an outage and not a 404, because caches would keep a 404 although the path has a picture.
    """
    return Unavailable(
        "workers", "a path's image changed again", "The picture is changing; try again in a few seconds."
    )


class Fetch(NamedTuple):
    """One request to an origin.

    Attributes:
        holder: The copy that had the path's key when the fetch began.
        began: When the fetch began, by the database's clock.
        needs_file: No copy can be shown as it is, so the origin must send the file even if it hasn't changed.
    """

    path: SourcePath
    holder: Viewed | None
    began: datetime
    needs_file: bool


class Fetched(NamedTuple):
    """The path's holder after a fetch. `file` is a new copy's, if it can stay in memory for its first picture."""

    holder: Upload | None
    file: NewFile | None = None


class Overtaken(Exception):
    """A fetch's finding was discarded, because a later fetch or a purge was committed first."""


class CopyFetcher:
    """Asks sources' origins, and brings the copies in line with what they respond."""

    def __init__(self, ports: Ports, limits: WorkLimits, policy: UploadPolicy) -> None:
        self._ports = ports
        self._limits = limits
        self._policy = policy
        self._downloader = Downloader(ports, limits, policy)
        self._firewalls = Firewalls(ports, limits)
        self._for_first_pictures = NewFiles()
        self.storer = CopyStorer(ports, limits)

    async def fetch(self, fetch: Fetch) -> Fetched:
        """Adds, keeps, replaces or withdraws the path's copy.

        Raises Overtaken. Raises one of NO_PICTURE_ERRORS if the origin gives no picture and no old copy may stand in.
        """
        try:
            if fetch.holder is None:
                return await self._add(fetch)
            return await self._revalidate(fetch, fetch.holder)
        except NO_PICTURE_ERRORS as error:
            if isinstance(error, OriginFailed):  # Visitors don't get the reason, so log it for the operator.
                log.warning("origin failed", source=fetch.path.source.name, reason=error.reason)
            _count_in_metrics(fetch, _result_label(error))
            return await self._handle_no_picture(fetch, error)

    # A path without a copy

    async def _add(self, fetch: Fetch) -> Fetched:
        """Downloads the file, checks its header, and records it as the path's copy."""
        source = fetch.path.source
        async with self._downloader.download(fetch.path, in_place=source.is_folder) as downloaded:
            download = cast(Download, downloaded)  # without a validator, there is always a file
            request = self._upload_request(fetch, download)
            image = await check_upload(self._ports, self._limits, self._policy.renditions, request)
            pending_file = None if source.is_folder else await self._store_unless_in_memory(image, download)
            content = download.file.content  # a file on disk is discarded when the block ends
            in_memory = self._for_first_pictures.hold(image.id, content) if isinstance(content, bytes) else None

        if await commit_new_copy(self._ports, image):
            count_accepted(image)
            if pending_file:
                self.storer.store_later(image, pending_file)
            fetched = Fetched(image, in_memory)
        else:
            # Another image has taken the key meanwhile, or the source refuses the file.
            holder = await self._commit(fetch, sha256=image.sha256, validator=download.validator)
            if pending_file and holder:
                self._store_for_holder(image, holder, pending_file)
            fetched = Fetched(holder)
        _count_in_metrics(fetch, "stored")
        return fetched

    async def _store_unless_in_memory(self, image: Image, download: Download) -> NewFile | None:
        """Stores a downloaded file now and returns None, unless the file can wait in memory.

        A file in memory is returned instead, so that the caller can store it without delaying the visitor.
        """
        content = download.file.content
        held = NEW_FILES.hold(image.id, content) if isinstance(content, bytes) else None
        if held is None:
            async with self._limits.transfers.slot(Payer(image.owner, Party.FETCHES)):
                await store_original(self._ports, image, download.file, durable=False)
        return held

    def _store_for_holder(self, image: Image, holder: Upload, file: NewFile) -> None:
        """Stores `image`'s file for the holder, if another gateway has just added that copy with the same bytes.

        That gateway may not have stored the file yet, and this gateway's render needs the file now.
        """
        is_same_copy = holder.copy is not None and holder.sha256 == image.sha256
        if is_same_copy and holder.id not in NEW_FILES:
            NEW_FILES[holder.id] = NEW_FILES.pop(image.id)
            self.storer.store_later(holder, file)

    # A path with a copy

    async def _revalidate(self, fetch: Fetch, holder: Viewed) -> Fetched:
        """Asks whether the holder's file has changed, and keeps or replaces the holder."""
        sha256 = holder.sha256
        copy = cast(OriginCopy, holder.copy)
        validator = copy.validator
        replacement = None
        # Without a validator, the origin must send the file.
        known_validator = "" if fetch.needs_file or _is_outdated(fetch.path, copy) else validator
        async with self._downloader.download(fetch.path, known_validator) as download:
            if download:  # None means that the file is unchanged
                sha256 = download.file.sha256
                validator = download.validator
                if sha256 != holder.sha256:
                    replacement = await self._add_replacement(fetch, download)
                elif fetch.needs_file:
                    await self._store_again(fetch.path, holder, download.file.content)
        new_holder = await self._commit(fetch, sha256=sha256, validator=validator)

        if replacement and replacement.is_waiting:
            # The replacement only gets the key once a worker has decoded it. Commit again to learn the new holder.
            await self._wait_for_check(replacement)
            new_holder = await self._commit(fetch, sha256=sha256, validator=validator)
            # If the old copy still has the key, the worker couldn't decode the new bytes.
            if new_holder and new_holder.id == holder.id:
                raise UnsupportedMedia("The origin's file is damaged.")
        _count_in_metrics(fetch, "changed" if replacement else "unchanged")
        return Fetched(new_holder)

    async def _add_replacement(self, fetch: Fetch, download: Download) -> Image:
        """Adds the new bytes as an image, which takes the key once a worker has decoded it.

        Unlike a first copy, this image is stored durably. It inherits the labels that the owner has given to the old
        copy, and those can't be fetched again.

        Raises ImageNotFound if the source refuses the file, and FileWithheld if it would show what the old copy hides.
        """
        request = self._upload_request(fetch, download, replaces=True)
        try:
            accepted = await accept_upload(self._ports, self._limits, self._policy, request)
        except FileHidden:
            raise ImageNotFound(NO_PICTURE) from None
        except KeyTaken:
            log.warning(
                "changed file withheld",
                source=fetch.path.source.name,
                image_id=str(fetch.holder.id) if fetch.holder else None,
                reason="the old copy hides something. To show the new file, delete that copy or its name that hides",
            )
            raise FileWithheld(NO_PICTURE) from None
        return accepted.image

    async def _store_again(self, path: SourcePath, copy: Original, content: bytes | Path) -> None:
        """Repairs a copy's stored file. A folder's copy has one only if a link or the like has pinned the copy."""
        if not path.source.is_folder or await self._ports.keys.is_pinned(copy.id):
            with self._limits.paid_by(Payer(path.source.owner, Party.FETCHES)):
                await self._ports.blobs.put(Bucket.RAW, copy.raw_key, content, copy.content_type)

    async def _wait_for_check(self, replacement: Image) -> None:
        """Returns when the replacement has the key, or is deleted because it can't be decoded.

        Raises Unavailable after CHECK_SECONDS.
        """

        async def read() -> Image:
            image = await self._ports.images.get(replacement.id)
            if image is None:
                raise ImageNotFound
            return image

        with suppress(ImageNotFound):
            image = await wait_until_final(self._ports, read, replacement.id, CHECK_SECONDS)
            if not image.status.is_final:
                raise Unavailable("workers", "no worker has checked an origin's new bytes")

    # An origin that gives no picture

    async def _handle_no_picture(self, fetch: Fetch, error: ImageProcessorError) -> Fetched:
        """Decides what becomes of the path's copy. Returns the copy if it is still shown, and else raises an error."""
        holder = fetch.holder
        if isinstance(error, ImageNotFound):
            await self._commit_missing(fetch, is_withheld=isinstance(error, FileWithheld))
            raise error
        if holder is None or holder.copy is None:
            raise error

        if isinstance(error, OriginRefused):
            if await self._is_outage(fetch, holder):
                raise OriginFailed(error.reason) from None
            await self._commit_missing(fetch, is_withheld=True)
            raise FileWithheld(NO_PICTURE) from None

        if isinstance(error, OriginFailed):
            if error.empty_seconds is None or await self._firewalls.may_be_unmounted(
                fetch.path.source, error.empty_seconds
            ):
                raise error
            await self._commit_missing(fetch, is_withheld=True)
            raise FileWithheld(NO_PICTURE) from None
        return await self._handle_unusable_file(fetch, holder, error)

    async def _handle_unusable_file(self, fetch: Fetch, holder: Viewed, error: ImageProcessorError) -> Fetched:
        """Does what `_handle_no_picture` does, if the origin has a new file that is too large or unreadable.

        An unreadable file may be half written, so the old picture stays until the next fetch, but no longer.
        """
        path = fetch.path
        if is_purged(holder):
            await self._commit_missing(fetch)  # the owner has purged the old picture, so it must not stay
            raise error
        if not belongs_at_path(path, holder):
            raise error
        if isinstance(error, TooLarge) or _is_outdated(path, cast(OriginCopy, holder.copy)):
            await self._commit_missing(fetch, is_withheld=True)
            raise error

        old_copy = await self._commit(fetch, sha256=holder.sha256, validator=path.fingerprint + OUTDATED)
        if fetch.needs_file:
            raise error
        return Fetched(old_copy)

    async def _is_outage(self, fetch: Fetch, holder: Viewed) -> bool:
        """Whether a refusal is due to a firewall or the like, so that the old copy may still be served."""
        if not is_shown_at(fetch.path, holder):
            return False
        return await self._firewalls.is_outage(fetch.path, cast(OriginCopy, holder.copy), fetch.began)

    # Steps that every fetch has

    def _upload_request(self, fetch: Fetch, download: Download, *, replaces: bool = False) -> UploadRequest:
        """Returns the request that adds a downloaded file as the path's copy."""
        source = fetch.path.source
        options = UploadOptions(
            renditions={},
            priority=Priority.NORMAL,
            key=fetch.path.key,
            replace=replaces,
            copy=OriginCopy(validator=download.validator, checked_at=fetch.began),
            opt_ins=source.opt_ins,
            keeps_pixels=hides_area(covers_of(source)),
        )
        return UploadRequest(
            owner=source.owner,
            file=download.file,
            options=options,
            request_id=structlog.contextvars.get_contextvars()["request_id"],
            payer=Payer(source.owner, Party.FETCHES),
            measure=lambda _, kind: measure_for_source(self._ports, self._limits, source, download.file.content, kind),
        )

    async def _commit_missing(self, fetch: Fetch, *, is_withheld: bool = False) -> None:
        """Commits that the origin has no file, which withdraws the path's copy. Raises Overtaken.

        `is_withheld`: the origin hasn't reported the file as missing, so the copy is only retired.
        """
        await self._commit(fetch, sha256="", validator="", is_withheld=is_withheld)

    async def _commit(self, fetch: Fetch, *, sha256: str, validator: str, is_withheld: bool = False) -> Upload | None:
        """Commits the fetch's finding, and returns the path's holder afterwards.

        Raises Overtaken, and ImageNotFound for a file that the source refuses, which counts as a missing one.
        """
        finding = Finding(
            owner=fetch.path.source.owner,
            key=fetch.path.key,
            began=fetch.began,
            sha256=sha256,
            validator=validator,
            known_id=fetch.holder.id if fetch.holder else None,
            is_withheld=is_withheld,
        )
        committed = await self._ports.paths.commit(finding)
        if committed is None:
            raise Overtaken
        if committed.is_refused:
            raise ImageNotFound(NO_PICTURE)
        if committed.withdrawn:
            await announce_discarded(self._ports, committed.withdrawn)
        return committed.holder


def _count_in_metrics(fetch: Fetch, result: str) -> None:
    counter = SOURCE_REVALIDATIONS if fetch.holder else SOURCE_FETCHES
    counter.labels(fetch.path.source.name, result).inc()


def _result_label(error: Exception) -> str:
    """Returns the metrics' label for a fetch that has ended with this error."""
    if isinstance(error, OriginFailed):
        return "failed"
    return "missing" if isinstance(error, ImageNotFound) else "refused"
