"""Finds the image that a source's path shows: in a cache, by its key, or at the origin. Concurrent requests share each step."""

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import cast

from common.domain.cloudinary import is_overwritten
from common.domain.image import Upload
from common.domain.principal import VISITORS
from common.domain.source import NO_PICTURE, SourcePath
from common.errors import ImageNotFound, ImageProcessorError, OriginFailed, RateLimited, TooLarge, Unavailable, UnsupportedMedia
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.work_limits import Client, WorkLimits
from common.runtime.coalescer import Coalescer
from gateway.client_wait import LONGEST_WAIT_SECONDS, waiting_client
from gateway.images.copy_files import discard_copy, is_stored
from gateway.sources.fetch_copy import REFUSALS, CopyFetcher, is_shown, keeps_changing
from gateway.sources.recent_failures import FAILURE_SECONDS, path_failure, unraised
from gateway.sources.records import PathImage, Records, with_version
from gateway.sources.resolve_path import PathResolver, holder_of
from gateway.sources.unsigned_budget import Visitor, spending_on_fetch, wait_on_own_budget
from gateway.uploads.accept_upload import UploadPolicy

# How long requests wait for a revalidation. Then they get the copy, and the revalidation goes on.
REVALIDATION_SECONDS = 3.0
# After a revalidation that failed or is slow, the copy is shown without asking for this long, or for `max_age` if that is less.
PAUSE_SECONDS = 10


class PathImages:
    """Moves paths between the states in records.py."""

    def __init__(
        self,
        ports: Ports,
        limits: WorkLimits,
        records: Records,
        policy: UploadPolicy,
        fetch_seconds: float,
        stopping: asyncio.Event,
    ) -> None:
        """`fetch_seconds`: the timeout of a fetch from an origin."""
        self._ports, self._limits, self._records, self._stopping = ports, limits, records, stopping
        self._timeout_seconds = fetch_seconds + LONGEST_WAIT_SECONDS
        self._resolver, self._fetcher = PathResolver(ports, limits, records), CopyFetcher(ports, limits, policy)
        self._lookups, self._revalidations = Coalescer(self._look_up), Coalescer(self._revalidate)
        self._fetches, self._refetches = Coalescer(self._fetch), Coalescer(self._refetch)

    async def find(self, client: Client, asked: SourcePath, visitor: Visitor, version: str = "") -> PathImage:
        """Returns the first file that the path may mean and that is there, with its image.

        A `version` that is new to this gateway asks the origin again, within the budget.
        Raises ImageNotFound, UnsupportedMedia, TooLarge, OriginFailed, RateLimited and Unavailable."""
        if self._resolver.is_unambiguous(asked, version) and (upload := self._cached(asked, version)):
            return PathImage(asked, upload)
        async with waiting_client(client, self._stopping, self._timeout_seconds) as waiting:
            # Signed requests have their own task, so they don't share the refusal of an unsigned one.
            return await wait_on_own_budget(waiting, visitor, self._lookups, (asked, visitor, version))

    async def refetch(self, client: Client, path: SourcePath, upload: Upload) -> bool:
        """Asks the origin for a file that the store has lost, or that has changed in its folder. Raises what `find` does.

        Returns False if the new bytes can't be used, but the store has the copy's own."""
        holder = await self._query(path)
        if holder is None or holder.id != upload.id or holder.copy is None or not is_shown(path, holder):
            return True
        try:
            if failure := await self._failure_of(path, VISITORS):
                raise failure
            if time.monotonic() >= self._records.path(path).refetched_until:
                async with waiting_client(client, self._stopping, self._timeout_seconds) as waiting:
                    await waiting.wait_for(self._refetches, PathImage(path, holder))
        except (UnsupportedMedia, TooLarge):
            if not await is_stored(self._ports, holder):
                raise
            return False
        return True

    async def drop_corrupt(self, path: SourcePath, upload: Upload, error: UnsupportedMedia) -> None:
        """Discards a copy that a worker couldn't decode, so that its file is fetched again. Leaves an upload alone."""
        if upload.copy:
            self._remember_failure(path, error, time.monotonic())
            await discard_copy(self._ports, upload.id)
            self._records.set_image(path, None)

    def _cached(self, path: SourcePath, version: str) -> Upload | None:
        upload = self._records.path(path).fresh_image
        if upload is None or (path.source.cloud and is_overwritten(upload, version)):
            return None  # another gateway's notification of an overwrite may still be on its way
        return upload if is_shown(path, upload) and not self._is_due(path, upload, version) else None

    async def _look_up(self, key: tuple[SourcePath, Visitor, str]) -> PathImage:
        asked, visitor, version = key
        errors: list[Exception] = []
        for path in await self._resolver.candidates(asked, version):
            try:
                upload = self._cached(path, version) or await self._find_at(path, visitor, version)
                # A purge came while the origin was responding, and a request that followed it may have joined this task.
                if upload.copy and upload.copy.purged_at and self._is_due(path, upload, ""):
                    upload = await self._find_at(path, visitor, version)
                return PathImage(path, upload)
            except (ImageNotFound, OriginFailed, RateLimited) as error:
                errors.append(error)
        # The picture is missing only if every candidate is.
        raise next((error for error in errors if not isinstance(error, ImageNotFound)), errors[0])

    async def _find_at(self, path: SourcePath, visitor: Visitor, version: str) -> Upload:
        upload = await self._query(path, visitor.account)
        if upload and is_shown(path, upload) and self._is_due(path, upload, version):
            upload = await self._refresh(path, upload, visitor, version)
        if upload and is_shown(path, upload):
            return upload
        if path.source.origin is None:
            raise ImageNotFound(NO_PICTURE)
        # A new version says that the file has changed, but not that a failing origin is back.
        failure = await self._failure_of(path, visitor.account)
        if failure and (isinstance(failure, OriginFailed) or not self._records.path(path).is_new(version)):
            raise failure
        slot = nullcontext() if visitor.is_signed else self._limits.unsigned_fetches.slot(visitor.source.name)
        try:
            async with spending_on_fetch(self._ports, visitor), slot:
                upload = await self._fetches.run(path)
        except RateLimited as error:
            raise failure or error from None
        except (ImageNotFound, UnsupportedMedia, TooLarge):
            self._note_version(path, version)
            raise
        with self._records.changing_path(path) as record:
            record.failure, record.versions = None, with_version(record.versions, version)
        return upload

    async def _query(self, path: SourcePath, account: str = VISITORS) -> Upload | None:
        async with self._limits.reads.slot(account):
            return self._records.set_image(path, await holder_of(self._ports, path))

    async def _fetch(self, path: SourcePath) -> Upload:
        """Gives an unknown or hidden path its picture."""
        # Another fetch may have ended since the query.
        if (upload := self._records.path(path).fresh_image) is None:
            with self._remembering_failure(path):
                upload = cast(Upload, self._records.set_image(path, await self._fetcher.fetch(path)))
        return upload if is_shown(path, upload) else await self._refetch(PathImage(path, upload))

    async def _refetch(self, copy: PathImage) -> Upload:
        """Fetches the file of a copy that is hidden or has lost it. Returns the image that has the key afterwards."""
        path, upload = copy
        # A fresh copy's file may be gone only for a moment, while a folder is being updated.
        with self._remembering_failure(path, is_brief=(is_lost := is_shown(path, upload))):
            holder = await self._fetch_unconditionally(path, upload)
        if is_lost and holder and holder.id == upload.id:
            with self._records.changing_path(path) as record:
                record.refetched_until = time.monotonic() + FAILURE_SECONDS  # no budget pays for it, so it isn't repeated at once
        if holder and is_shown(path, holder):
            return holder
        raise keeps_changing()

    async def _fetch_unconditionally(self, path: SourcePath, upload: Upload) -> Upload | None:
        """Returns the key's holder afterwards. Raises UnsupportedMedia if the origin has other bytes that can't be decoded."""
        has_changed = await self._fetcher.revalidate(path, upload, needs_file=True)
        holder = await self._query(path)
        if has_changed and holder and holder.id == upload.id:
            raise UnsupportedMedia("The origin's file is damaged.")
        return holder

    def _is_due(self, path: SourcePath, upload: Upload, version: str) -> bool:
        """Whether this is a copy that needs a revalidation now."""
        copy, record = upload.copy, self._records.path(path)
        if copy is None or (time.monotonic() < record.paused_until and record.paused_after == copy.purged_at):
            return False
        is_stale = time.time() >= copy.checked_at.timestamp() + path.source.max_age_seconds
        return is_stale or copy.purged_at is not None or record.is_new(version)

    async def _refresh(self, path: SourcePath, upload: Upload, visitor: Visitor, version: str) -> Upload | None:
        """Returns the key's holder after a revalidation. Over the budget, a new version counts as none."""
        if self._records.path(path).is_new(version):
            with suppress(RateLimited):
                async with spending_on_fetch(self._ports, visitor):
                    return await self._wait_for_revalidation(path, upload, version)
        return await self._wait_for_revalidation(path, upload, "") if self._is_due(path, upload, "") else upload

    async def _wait_for_revalidation(self, path: SourcePath, upload: Upload, version: str) -> Upload | None:
        # A new version has its own task, because one that is running may have asked before the file changed.
        with self._revalidations.join((path, version)) as task:
            await asyncio.wait([task], timeout=REVALIDATION_SECONDS)
        if not task.done():
            self._pause(path, upload)
            return upload
        task.result()
        return await self._query(path)

    async def _revalidate(self, key: tuple[SourcePath, str]) -> None:
        (path, version), began = key, time.monotonic()
        upload = cached.upload if (cached := self._records.path(path).image) else None
        if upload is None or upload.copy is None or not is_shown(path, upload):
            return
        try:
            # The owner has asked that a purged picture goes, so it isn't shown in place of a file that can't be used.
            await (self._fetch_unconditionally if upload.copy.purged_at else self._fetcher.revalidate)(path, upload)
            self._note_version(path, version)
        except (UnsupportedMedia, TooLarge) as error:
            await discard_copy(self._ports, upload.id)
            raise self._remember_failure(path, error, began) from None
        except ImageNotFound as error:
            self._remember_failure(path, error, began)
            self._note_version(path, version)
            raise
        except OriginFailed:
            self._pause(path, upload)
        except Unavailable as error:
            log.warning("revalidation postponed", source=path.source.name, service=error.service, reason=error.reason)
            self._pause(path, upload)
        finally:
            self._records.set_image(path, None)

    def _pause(self, path: SourcePath, upload: Upload) -> None:
        with self._records.changing_path(path) as record:
            record.paused_until = time.monotonic() + max(1, min(PAUSE_SECONDS, path.source.max_age_seconds))
            record.paused_after = upload.copy.purged_at if upload.copy else None

    def _note_version(self, path: SourcePath, version: str) -> None:
        with self._records.changing_path(path) as record:
            record.versions = with_version(record.versions, version)

    async def _failure_of(self, path: SourcePath, account: str) -> ImageProcessorError | None:
        failure = self._records.path(path).failure
        if failure and await failure.still_holds(self._ports, self._limits, path.source.owner, path.key, account):
            return unraised(failure.reason)
        return None

    def _remember_failure(
        self, path: SourcePath, error: ImageProcessorError, since: float, *, is_brief: bool = False
    ) -> ImageProcessorError:
        """Returns the error that visitors get."""
        with self._records.changing_path(path) as record:
            record.failure = failure = path_failure(path.source, error, since, is_brief=is_brief)
        return unraised(failure.reason)

    @contextmanager
    def _remembering_failure(self, path: SourcePath, *, is_brief: bool = False) -> Iterator[None]:
        began = time.monotonic()
        try:
            yield
        except REFUSALS as error:
            raise self._remember_failure(path, error, began, is_brief=is_brief) from None
