"""Finds the image that a source's path shows: in memory, in the database, or at the origin.

That image is either an upload, or a *copy* of a file at the source's origin. A request passes up to three stages, and
concurrent requests share each stage:

1. The *lookup* reads which image has the path's key. That image is the path's *holder*.
2. The *admission* pays for a fetch from the source's budget, if the origin must be asked.
3. The *fetch* asks the origin. A fetch for a path that already has a copy is a *revalidation*.

A *version* is the part of a URL that changes with the file, such as `v=7`. A new version causes a revalidation.
A fetch is *overtaken* if a later fetch or a purge finishes first. The request then starts again with the lookup.
The *record* is what this gateway remembers of a path. records.py describes it, and lists the states of a path.
"""

import asyncio
import time
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import NamedTuple

from common.domain.accounts.payer import ANY_VISITOR, Party, Payer
from common.domain.sources.source import NO_PICTURE, SourcePath
from common.domain.visibility.viewers import Viewed
from common.domain.wrong_clock import is_far_ahead
from common.errors import (
    ImageNotFound,
    ImageProcessorError,
    OriginFailed,
    RateLimited,
    TooLarge,
    Unavailable,
    UnsupportedMedia,
)
from common.observability.telemetry import log
from common.observability.timings import Timings
from common.ports import Ports
from common.ports.path_store import PathState
from common.ports.work_limits import Client, WorkLimits
from common.runtime.coalescer import Coalescer
from gateway.client_wait import LONGEST_WAIT_SECONDS, WaitingClient, waiting_client
from gateway.images.copy_files import is_stored
from gateway.sources.fetch_copy import (
    NO_PICTURE_ERRORS,
    CopyFetcher,
    Fetch,
    Overtaken,
    belongs_at_path,
    is_purged,
    still_changing_error,
)
from gateway.sources.pace_lookups import note_lookup, wait_to_look_up
from gateway.sources.recent_failures import FAILURE_SECONDS, PathFailure, path_failure, unraised
from gateway.sources.records import PathImage, Records, with_version
from gateway.sources.resolve_path import PathResolver
from gateway.sources.unsigned_budget import Visitor, spending_on_fetch
from gateway.uploads.accept_upload import UploadPolicy

# How long requests wait for a revalidation. Then they get the copy, and the revalidation goes on.
REVALIDATION_SECONDS = 3.0
# After a failed or slow revalidation, the origin isn't asked again for this long, or for `max_age` if that is less.
PAUSE_SECONDS = 10
# How often a request looks its path up, if later fetches or purges keep overtaking its own fetch.
MAX_LOOKUPS = 4


class _PathRequest(NamedTuple):
    """A visitor's request for a path. `version` is empty if the URL has none."""

    path: SourcePath
    version: str
    visitor: Visitor


class _Candidate(NamedTuple):
    """One of the files that a path may mean, and its state at the lookup."""

    path: SourcePath
    state: PathState


@dataclass(frozen=True, slots=True)
class _SharedFetch:
    """A fetch that requests wait for. Requests share a fetch if these objects are equal.

    Attributes:
        version: The URL's version if it is new to this gateway, and else empty.
        purged_at: The path's last purge. A request that has seen a purge must not join a fetch from before it.
        state: What the lookup has read.
        restores_file: The copy's file is lost or damaged, so the origin must send it again.
    """

    path: SourcePath
    version: str
    purged_at: datetime | None
    state: PathState = field(compare=False)
    restores_file: bool = False

    @property
    def current_image(self) -> Viewed | None:
        """The path's holder, if the source may serve it. The fetch may still replace or withdraw this image."""
        holder = self.state.holder
        return holder if holder and belongs_at_path(self.path, holder) else None

    @property
    def stale_copy(self) -> Viewed | None:
        """The image to serve if the origin fails. A purged copy doesn't qualify, because its owner wants it gone."""
        current_image = self.current_image
        return current_image if current_image and not is_purged(current_image) else None

    @property
    def needs_file(self) -> bool:
        """Whether the origin must send the file even if it hasn't changed."""
        image = self.stale_copy
        has_usable_copy = image is not None and image.copy is not None
        return self.restores_file or not has_usable_copy


class _Admission(NamedTuple):
    """A fetch, and the visitor who pays for it.

    Requests share an admission only if their visitors are equal too. So a signed request, which needs no budget, never
    inherits the refusal of an unsigned request.
    """

    fetch: _SharedFetch
    visitor: Visitor


class PathImages:
    """Finds the images at sources' paths, and keeps the copies among them up to date."""

    def __init__(
        self,
        ports: Ports,
        limits: WorkLimits,
        records: Records,
        policy: UploadPolicy,
        fetch_seconds: float,
        stopping: asyncio.Event,
    ) -> None:
        """Sets up the lookups and fetches that requests share.

        `fetch_seconds`: the timeout of a fetch from an origin.
        """
        self._ports = ports
        self._limits = limits
        self._records = records
        self._stopping = stopping
        self._timeout_seconds = fetch_seconds + LONGEST_WAIT_SECONDS
        self._resolver = PathResolver(ports, limits, records)
        self.fetcher = CopyFetcher(ports, limits, policy)
        self._lookups = Coalescer(self._look_up, queues=[limits.path_lookups])
        self._admissions = Coalescer(
            self._admit, queues=[limits.renders, limits.signed_fetches, limits.unsigned_fetches]
        )
        self._fetches = Coalescer(self._fetch)
        # The database's clock is at least this far ahead of the gateway's.
        self._skew_seconds = 0.0

    async def find(self, client: Client, path: SourcePath, visitor: Visitor, version: str = "") -> PathImage:
        """Returns the image at a path. If the path may mean several files, the first one that exists counts.

        Raises ImageNotFound, UnsupportedMedia, TooLarge, OriginFailed, RateLimited and Unavailable.
        """
        if self._resolver.is_unambiguous(path, version):
            upload = self._cached_image(path, version)
            if upload:
                return PathImage(path, upload)

        request = _PathRequest(path, version, visitor)
        async with waiting_client(client, self._stopping, self._timeout_seconds) as waiting:
            for _ in range(MAX_LOOKUPS):
                candidates = await waiting.wait_for(self._lookups, request)
                with suppress(Overtaken):
                    return await self._first_image(waiting, client.timings, request, candidates)
            # Every attempt was overtaken. Stop fetching, and serve the copy that the other fetches have stored.
            candidates = await waiting.wait_for(self._lookups, request)
            return _first_servable_holder(candidates)

    async def restore_file(self, client: Client, path: SourcePath, upload: Viewed) -> bool:
        """Asks the origin for a copy's file that is lost or damaged, or that has changed in its folder.

        Returns False if the origin's file can't be used, but the store still has the copy's own file.
        Raises what `find` does.
        """
        path, state = await self._read_state(path, ANY_VISITOR)
        fetch = _SharedFetch(path, version="", purged_at=state.purged_at, state=state, restores_file=True)
        current_image = fetch.current_image
        if current_image is None or current_image.id != upload.id or current_image.copy is None:
            return True  # the path no longer shows this copy, so the next attempt finds another image
        try:
            await self._refetch_unless_recent(client, fetch)
        except UnsupportedMedia, TooLarge:
            if await is_stored(self._ports, upload):
                return False
            raise
        return True

    def note_damage(self, path: SourcePath) -> bool:
        """Notes that a copy can't be decoded, and returns whether to ask the origin for its file again.

        The first call returns False and starts a pause. The file may have been fetched just now, and fetching it again
        at once would only bring the same damaged bytes.
        """
        with self._records.changing_path(path) as record:
            if not record.no_refetch_until:
                record.no_refetch_until = time.monotonic() + FAILURE_SECONDS
        return time.monotonic() >= record.no_refetch_until

    # The lookup

    async def _look_up(self, request: _PathRequest) -> list[_Candidate]:
        """Returns the files that the path may mean, the likeliest first, with their states."""
        visitor = request.visitor
        if self._records.path(request.path).image is None:
            await wait_to_look_up(self._limits.path_lookups, visitor, self._limits.reads)

        candidates: list[_Candidate] = []
        for path in await self._resolver.candidates(request.path, request.version):
            upload = self._cached_image(path, request.version)
            if upload:
                return [*candidates, _Candidate(path, PathState(upload, self._database_time()))]
            candidates.append(await self._read_state(path, visitor.payer))
        if not any(each.state.holder for each in candidates):
            note_lookup(self._limits, visitor, is_stored=False)
        return candidates

    def _cached_image(self, path: SourcePath, version: str) -> Viewed | None:
        """Returns the path's image from memory, if neither the database nor the origin must be asked."""
        upload = self._records.path(path).fresh_image
        if upload is None:
            return None
        if path.source.names_later_upload(version, upload):
            return None  # the image in memory is outdated, although no notification has said so yet
        if not belongs_at_path(path, upload) or self._needs_revalidation(path, upload, version):
            return None
        return upload

    async def _read_state(self, path: SourcePath, payer: Payer) -> _Candidate:
        """Reads the path's state from the database, and updates the path's record.

        A path with a query or a special spelling has a copy under a key of its own. But an upload, a window or a
        takedown at the plain path holds in every spelling. Raises ImageNotFound if a takedown has blocked the path.
        """
        owner = path.source.owner
        async with self._limits.reads.slot(payer):
            state = await self._ports.paths.look_up(owner, path.plain.key)
            if state.holder and state.holder.is_copy and state.holder.standing.window.has_edges:
                path = path.plain
            if not (path.is_plain or state.has_upload or state.is_blocked):
                state = await self._ports.paths.look_up(owner, path.key)
        if state.is_blocked and not state.has_upload:
            self._records.set_image(path, None)
            raise ImageNotFound(NO_PICTURE)
        self._skew_seconds = state.now.timestamp() - time.time()
        if state.purged_at:
            self._records.note_purge(path, state.purged_at, state.holder, state.now)
        self._records.set_image(path, state.holder)
        return _Candidate(path, state)

    def _needs_revalidation(self, path: SourcePath, upload: Viewed, version: str) -> bool:
        """Whether the origin must be asked before this image is shown."""
        copy = upload.copy
        if copy is None:
            return False
        if is_purged(upload):
            return True
        record = self._records.path(path)
        if time.monotonic() < record.paused_until and not record.is_untried_version(version):
            return False
        now = self._database_time()
        is_too_old = (now - copy.checked_at).total_seconds() >= path.source.max_age_seconds
        return is_too_old or is_far_ahead(copy.checked_at, now) or record.is_new_version(version)

    def _database_time(self) -> datetime:
        """Estimates the database's clock, by which the times of copies and purges are recorded."""
        return datetime.fromtimestamp(time.time() + self._skew_seconds, UTC)

    # From a state to an image

    async def _first_image(
        self, waiting: WaitingClient, timings: Timings, request: _PathRequest, candidates: list[_Candidate]
    ) -> PathImage:
        """Returns the image of the first candidate that has one. Raises Overtaken, and what `find` does."""
        errors: list[Exception] = []
        for candidate in candidates:
            try:
                return await self._image_of(waiting, timings, request, candidate)
            except (ImageNotFound, OriginFailed, RateLimited) as error:
                errors.append(error)
        # Report a missing picture only if every candidate is missing. After another error, the picture may exist.
        failures = [each for each in errors if not isinstance(each, ImageNotFound)]
        raise failures[0] if failures else errors[0]

    async def _image_of(
        self, waiting: WaitingClient, timings: Timings, request: _PathRequest, candidate: _Candidate
    ) -> PathImage:
        """Returns a candidate's image, and asks the origin if need be. Raises Overtaken, and what `find` does."""
        path, state = candidate
        record = self._records.path(path)
        new_version = request.version if record.is_new_version(request.version) else ""
        fetch = _SharedFetch(path, new_version, state.purged_at, state)
        current_image = fetch.current_image
        if current_image and not self._needs_revalidation(path, current_image, request.version):
            return PathImage(path, current_image)
        if path.source.origin is None:
            raise ImageNotFound(NO_PICTURE)

        admission = _Admission(fetch, request.visitor)
        stale_copy = fetch.stale_copy
        if stale_copy:
            with timings.measure("fetch"):
                return await self._revalidate(admission, stale_copy)

        recent_error = record.current_error
        if recent_error and not record.is_untried_version(request.version):
            raise recent_error
        try:
            with timings.measure("fetch"):
                return await waiting.wait_for(self._admissions, admission)
        except RateLimited as refusal:
            # The budget doesn't allow a fetch for the new version, so the last fetch's error is the best answer.
            raise recent_error or refusal from None

    async def _revalidate(self, admission: _Admission, stale_copy: Viewed) -> PathImage:
        """Waits briefly for a revalidation. If it is slow or fails, returns the stale copy and starts a pause."""
        path = admission.fetch.path
        with self._admissions.join(admission) as task:
            await asyncio.wait([task], timeout=REVALIDATION_SECONDS)
        try:
            if task.done():
                return task.result()
        except Unavailable as error:
            log.warning("revalidation postponed", source=path.source.name, service=error.service, reason=error.reason)
        except OriginFailed:
            pass  # the fetch has logged it
        pause_seconds = max(1, min(PAUSE_SECONDS, path.source.max_age_seconds))
        self._note_outcome(admission.fetch, has_responded=False, pause_seconds=pause_seconds)
        return PathImage(path, stale_copy)

    # The admission

    async def _admit(self, admission: _Admission) -> PathImage:
        """Pays for a fetch, and waits for it. A revalidation is free unless it is for a new version."""
        fetch, visitor = admission
        current_image = fetch.current_image
        if current_image and not fetch.version:
            return await self._fetches.run(fetch)

        fetch_limit = self._limits.signed_fetches if visitor.is_signed else self._limits.unsigned_fetches
        # A first fetch is followed by a render, so take the render's slot now. If the workers are overloaded, the
        # request is then refused before it has stored a copy.
        render_slot = nullcontext() if current_image else self._limits.renders.slot(visitor.source_payer)
        try:
            async with (
                spending_on_fetch(self._ports, visitor),
                render_slot,
                fetch_limit.slot(Payer(visitor.source.name, Party.SOURCE)),
            ):
                return await self._fetches.run(fetch)
        except RateLimited:
            if current_image is None:
                raise
            if is_purged(current_image) and self._records.path(fetch.path).current_error:
                raise
        return await self._serve_ignoring_version(fetch, current_image)

    async def _serve_ignoring_version(self, fetch: _SharedFetch, current_image: Viewed) -> PathImage:
        """Serves a request as if its URL had no version, because the budget can't pay for the new version's fetch."""
        if self._needs_revalidation(fetch.path, current_image, version=""):
            return await self._fetches.run(replace(fetch, version=""))
        return PathImage(fetch.path, current_image)

    # The fetch

    async def _refetch_unless_recent(self, client: Client, fetch: _SharedFetch) -> None:
        """Fetches a copy's file again, unless the origin has just failed or has just sent it."""
        record = self._records.path(fetch.path)
        recent_error = record.current_error
        if recent_error:
            raise recent_error
        if time.monotonic() < record.no_refetch_until:
            return
        with suppress(Overtaken), client.timings.measure("fetch"):
            async with waiting_client(client, self._stopping, self._timeout_seconds) as waiting:
                await waiting.wait_for(self._fetches, fetch)

    async def _fetch(self, fetch: _SharedFetch) -> PathImage:
        """Asks the origin, and notes the outcome in the path's record. Raises Overtaken and NO_PICTURE_ERRORS."""
        path = fetch.path
        old_holder = fetch.state.holder
        if not fetch.version and self._records.path(path).fresh_image not in (None, old_holder):
            raise Overtaken  # another fetch has ended since the lookup

        holder = None
        try:
            fetched = await self.fetcher.fetch(Fetch(path, old_holder, fetch.state.now, fetch.needs_file))
            # If an upload has taken the key meanwhile, only a lookup tells what it hides.
            if fetched.holder and fetched.holder.is_copy:
                holder = Viewed.of(fetched.holder, first_processings=())
        except NO_PICTURE_ERRORS as error:
            if isinstance(error, OriginFailed) and fetch.stale_copy and not fetch.restores_file:
                raise  # `_revalidate` gives the requests the stale copy
            raise self._note_failure(fetch, error) from None
        finally:
            # After an error the record has no image, so the next request reads the database.
            self._records.set_image(path, holder)
        if holder is None or not belongs_at_path(path, holder) or is_purged(holder):
            raise Overtaken

        self._note_outcome(fetch, has_responded=True)
        if fetch.restores_file and old_holder and holder.id == old_holder.id:
            # Restoring a file is free for visitors, so a pause keeps them from making the gateway fetch it endlessly.
            with self._records.changing_path(path) as record:
                record.no_refetch_until = time.monotonic() + FAILURE_SECONDS
        return PathImage(path, holder, fetched.file)

    def _note_failure(self, fetch: _SharedFetch, error: ImageProcessorError) -> ImageProcessorError:
        """Remembers why the origin gave no picture, and returns the error that visitors get."""
        # A failed restore is remembered only briefly, because the file may be gone just while a folder is updated.
        failure = path_failure(fetch.path.source, error, is_brief=fetch.restores_file)
        self._note_outcome(fetch, has_responded=not isinstance(error, OriginFailed), failure=failure)
        return unraised(failure.reason)

    def _note_outcome(
        self, fetch: _SharedFetch, *, has_responded: bool, failure: PathFailure | None = None, pause_seconds: float = 0
    ) -> None:
        """Notes in the path's record how a fetch has ended.

        The failure and the pause are dropped if the record knows of a later fetch or purge, which is more up to date.
        """
        began = fetch.state.now
        with self._records.changing_path(fetch.path) as record:
            if has_responded:
                record.versions = with_version(record.versions, fetch.version)
            else:
                record.failed_versions = with_version(record.failed_versions, fetch.version)
            previous = record.last_outcome_at
            # A time far in the future comes from a wrong clock, and must not block every later outcome.
            if previous is None or previous <= began or is_far_ahead(previous, began):
                record.last_outcome_at = began
                record.failure = failure
                record.paused_until = time.monotonic() + pause_seconds


def _first_servable_holder(candidates: list[_Candidate]) -> PathImage:
    """Returns the first image that may be shown without asking the origin. Raises Unavailable if there is none."""
    for path, state in candidates:
        if state.holder and belongs_at_path(path, state.holder) and not is_purged(state.holder):
            return PathImage(path, state.holder)
    raise still_changing_error()
