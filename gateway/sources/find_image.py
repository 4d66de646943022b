"""Finds the image that a source's path shows: in a cache, by its key, or at the origin. Concurrent requests share each step."""

import asyncio
import time
from collections import OrderedDict
from collections.abc import Collection
from contextlib import nullcontext, suppress
from dataclasses import replace
from datetime import datetime
from uuid import UUID

from common.domain.cloudinary import is_overwritten
from common.domain.image import Upload
from common.domain.principal import VISITORS
from common.domain.sentinels import purged_at
from common.domain.source import NO_PICTURE, SourcePath
from common.errors import ImageNotFound, OriginFailed, RateLimited, TooLarge, Unavailable, UnsupportedMedia
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.status_cache import CACHED_SECONDS
from common.ports.work_limits import Client, WorkLimits
from common.runtime.cache import Cache
from common.runtime.coalescer import Coalescer
from gateway.client_wait import LONGEST_WAIT_SECONDS, waiting_client
from gateway.images.copy_files import discard_copy, is_stored
from gateway.sources.fetch_copy import REFUSALS, CopyFetcher, is_shown, keeps_changing
from gateway.sources.recent_failures import FAILURE_SECONDS, MAX_PATHS, RecentFailures
from gateway.sources.resolve_path import PathResolver
from gateway.sources.unsigned_budget import Visitor, spending_on_fetch, wait_on_own_budget
from gateway.uploads.accept_upload import UploadPolicy

# How long requests wait for a revalidation. Then they get the copy, and the revalidation goes on.
REVALIDATION_SECONDS = 3.0
# After a revalidation that failed or is slow, the copy is shown without asking for this long, or for `max_age` if that is less.
PAUSE_SECONDS = 10
# How many versions of paths the gateway remembers, at about 100 bytes each. A forgotten one costs a revalidation.
MAX_VERSIONS = 100_000


class PathImages:
    def __init__(
        self, ports: Ports, limits: WorkLimits, policy: UploadPolicy, fetch_seconds: float, stopping: asyncio.Event
    ) -> None:
        """`fetch_seconds`: the timeout of a fetch from an origin."""
        self._ports, self._limits, self._stopping = ports, limits, stopping
        self._timeout_seconds = fetch_seconds + LONGEST_WAIT_SECONDS
        # The holders of the paths' keys, also those that aren't shown.
        self._uploads: Cache[SourcePath, Upload] = Cache(MAX_PATHS, CACHED_SECONDS)
        # By the path and its copy's last purge, so that a purge ends the pause on every gateway.
        self._paused_until: Cache[tuple[SourcePath, datetime | None], float] = Cache(MAX_PATHS, PAUSE_SECONDS)
        self._failures = RecentFailures(ports, limits)
        # The copies whose files were fetched again just now. No budget pays for that, so it isn't repeated at once.
        self._refetched: Cache[UUID, bool] = Cache(MAX_PATHS, FAILURE_SECONDS)
        # The hashes of the paths and versions for which the origin was asked, oldest first.
        self._versions: OrderedDict[int, None] = OrderedDict()
        self._resolver, self._fetcher = PathResolver(ports, limits), CopyFetcher(ports, limits, policy)
        self._lookups = Coalescer(self._look_up)
        self._fetches = Coalescer(self._fetch)
        self._revalidations = Coalescer(self._revalidate)

    async def find(self, client: Client, asked: SourcePath, visitor: Visitor, version: str = "") -> tuple[SourcePath, Upload]:
        """Returns the first file that the path may mean and that is there, and its image.

        A `version` that is new to this gateway asks the origin again, within the budget.
        Raises ImageNotFound, UnsupportedMedia, TooLarge, OriginFailed, RateLimited and Unavailable."""
        errors: list[Exception] = []
        for source_path in await self._resolver.candidates(asked, version):
            upload = self._uploads.get(source_path)
            if upload and source_path.source.cloud and is_overwritten(upload, version):
                upload = None  # another gateway's notification may still be on its way
            if upload and is_shown(source_path, upload) and not self._is_due(source_path, upload, version):
                return source_path, upload
            try:
                async with waiting_client(client, self._stopping, self._timeout_seconds) as waiting:
                    # Signed requests have their own task, so they don't share the refusal of an unsigned one.
                    key = source_path, visitor, version
                    return source_path, await wait_on_own_budget(waiting, visitor, self._lookups, key)
            except (ImageNotFound, OriginFailed, RateLimited) as error:
                errors.append(error)
        # The picture is missing only if every candidate is.
        raise next((error for error in errors if not isinstance(error, ImageNotFound)), errors[0])

    async def _look_up(self, key: tuple[SourcePath, Visitor, str]) -> Upload:
        upload = await self._look_up_once(*key)
        # A purge came while the origin was responding, and a request that followed it may have joined this task.
        return await self._look_up_once(*key) if purged_at(upload) and self._is_due(key[0], upload, "") else upload

    async def _look_up_once(self, source_path: SourcePath, visitor: Visitor, version: str) -> Upload:
        upload = await self._query(source_path, visitor.account)
        if upload and is_shown(source_path, upload) and self._is_due(source_path, upload, version):
            upload = await self._refresh(source_path, upload, visitor, version)
        if upload and is_shown(source_path, upload):
            return upload
        if source_path.source.origin is None:
            raise ImageNotFound(NO_PICTURE)
        # A new version says that the file has changed, but not that a failing origin is back.
        failure = await self._failures.of(source_path, visitor.account)
        if failure and (isinstance(failure, OriginFailed) or not self.is_new(source_path, version)):
            raise failure
        slot = nullcontext() if visitor.is_signed else self._limits.unsigned_fetches.slot(visitor.source.name)
        try:
            async with spending_on_fetch(self._ports, visitor), slot:
                upload = await self._fetches.run((source_path, None))
        except RateLimited as error:
            raise failure or error from None
        except (ImageNotFound, UnsupportedMedia, TooLarge):
            self._note_version(source_path, version)
            raise
        self._failures.forget(source_path)
        self._note_version(source_path, version)
        return upload

    async def _query(self, source_path: SourcePath, account: str = VISITORS) -> Upload | None:
        source = source_path.source
        async with self._limits.reads.slot(account):
            upload = await self._ports.keys.by_key(source.owner, source_path.plain.key)
            # An upload under the plain key wins over a copy by query or by spelling.
            if source_path.target and (upload is None or upload.copy):
                upload = await self._ports.keys.by_key(source.owner, source_path.key)
        if upload is None:
            self._uploads.discard(source_path)
            return None
        return self._remember(source_path, upload)

    def _remember(self, source_path: SourcePath, upload: Upload) -> Upload:
        """Drops names and labels, which can take 100 kilobytes."""
        upload = replace(upload, names={}, tags=(), metadata={})
        self._uploads.put(source_path, upload, self._ports.notifier.subscribe(upload.id))
        return upload

    async def _fetch(self, key: tuple[SourcePath, Upload | None]) -> Upload:
        """Fetches the file for a new copy, for a hidden one, or for the one in the key, which has lost its file."""
        (source_path, lost), began = key, time.monotonic()
        try:
            # Another fetch may have ended since the query.
            upload = lost or self._uploads.get(source_path) or self._remember(source_path, await self._fetcher.fetch(source_path))
            if is_shown(source_path, upload) and not lost:
                return upload
            has_changed = await self._fetcher.revalidate(source_path, upload, needs_file=True)
            holder = await self._query(source_path)
            if holder and holder.id == upload.id and has_changed:
                raise UnsupportedMedia("The origin's file is damaged.")
            if lost:
                self._refetched.put(lost.id, True)
            if holder and is_shown(source_path, holder):
                return holder
            raise keeps_changing()
        except REFUSALS as error:
            # A fresh copy's file may be gone only for a moment, while a folder is being updated.
            raise self._failures.remember(source_path, error, began, is_brief=lost is not None) from None

    async def refetch(self, client: Client, source_path: SourcePath, upload: Upload) -> bool:
        """Asks the origin for a file that the store has lost, or that has changed in its folder. Raises what `find` does.

        Returns False if the new bytes can't be used, but the store has the copy's own."""
        holder = await self._query(source_path)
        if holder is None or holder.id != upload.id or holder.copy is None or not is_shown(source_path, holder):
            return True
        try:
            if failure := await self._failures.of(source_path, VISITORS):
                raise failure
            if not self._refetched.get(upload.id):
                async with waiting_client(client, self._stopping, self._timeout_seconds) as waiting:
                    await waiting.wait_for(self._fetches, (source_path, holder))
        except (UnsupportedMedia, TooLarge):
            if not await is_stored(self._ports, holder):
                raise
            return False
        return True

    async def drop_corrupt(self, source_path: SourcePath, upload: Upload, error: UnsupportedMedia) -> None:
        """Withdraws a copy that a worker couldn't decode, so that its file is fetched again. Leaves an upload alone."""
        if upload.copy:
            self._failures.remember(source_path, error, time.monotonic())
            await discard_copy(self._ports, upload.id)
            self._uploads.discard(source_path)

    def forget(self, paths: Collection[SourcePath]) -> None:
        """Drops what is in memory of these plain paths, in any spelling and with any query."""
        self._uploads.discard_if(lambda each: each.plain in paths)
        self._failures.forget_all(paths)
        self._resolver.forget(paths)

    def is_new(self, source_path: SourcePath, version: str) -> bool:
        """Whether the origin hasn't been asked for this version of the path."""
        return bool(version) and hash((source_path, version)) not in self._versions

    def _note_version(self, source_path: SourcePath, version: str) -> None:
        if version:
            self._versions[hash((source_path, version))] = None
            if len(self._versions) > MAX_VERSIONS:
                self._versions.popitem(last=False)

    def _is_due(self, source_path: SourcePath, upload: Upload, version: str) -> bool:
        """Whether this is a copy that needs a revalidation now."""
        if upload.copy is None:
            return False
        is_stale = time.time() >= upload.copy.checked_at.timestamp() + source_path.source.max_age_seconds
        if not (is_stale or self.is_new(source_path, version)):
            return False
        return time.monotonic() >= (self._paused_until.get((source_path, purged_at(upload))) or 0)

    async def _refresh(self, source_path: SourcePath, upload: Upload, visitor: Visitor, version: str) -> Upload | None:
        """Returns the key's holder after a revalidation. Over the budget, a new version counts as none."""
        if self.is_new(source_path, version):
            with suppress(RateLimited):
                async with spending_on_fetch(self._ports, visitor):
                    return await self._wait_for_revalidation(source_path, upload, version)
        return await self._wait_for_revalidation(source_path, upload, "") if self._is_due(source_path, upload, "") else upload

    async def _wait_for_revalidation(self, source_path: SourcePath, upload: Upload, version: str) -> Upload | None:
        # A new version has its own task, because one that is running may have asked before the file changed.
        with self._revalidations.join((source_path, version)) as task:
            await asyncio.wait([task], timeout=REVALIDATION_SECONDS)
        if not task.done():
            self._pause(source_path, upload)
            return upload
        task.result()
        return await self._query(source_path)

    async def _revalidate(self, key: tuple[SourcePath, str]) -> None:
        (source_path, version), began = key, time.monotonic()
        upload = self._uploads.get_stale(source_path)
        if upload is None or upload.copy is None or not is_shown(source_path, upload):
            return
        try:
            # The owner has asked that a purged picture goes, so it doesn't stand in for a file that can't be used.
            is_purged = purged_at(upload) is not None
            if await self._fetcher.revalidate(source_path, upload, needs_file=is_purged) and is_purged:
                holder = await self._query(source_path)
                if holder and holder.id == upload.id:
                    raise UnsupportedMedia("The origin's file is damaged.")
            self._note_version(source_path, version)
        except (UnsupportedMedia, TooLarge) as error:
            await discard_copy(self._ports, upload.id)
            raise self._failures.remember(source_path, error, began) from None
        except ImageNotFound as error:
            self._failures.remember(source_path, error, began)
            self._note_version(source_path, version)
            raise
        except OriginFailed:
            self._pause(source_path, upload)
        except Unavailable as error:
            log.warning("revalidation postponed", source=source_path.source.name, service=error.service, reason=error.reason)
            self._pause(source_path, upload)
        finally:
            self._uploads.discard(source_path)

    def _pause(self, source_path: SourcePath, upload: Upload) -> None:
        self._paused_until.put((source_path, purged_at(upload)), time.monotonic() + max(1, source_path.source.max_age_seconds))
