"""Finds the image that a source's path shows: in memory, in the database, or at the origin.

That image is either an upload, or a *copy* of a file at the source's origin. A request passes up to three stages, and
concurrent requests share each stage:

1. The *lookup* reads which image has the path's key. That image is the path's *holder* (see look_up_path.py).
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
from datetime import datetime
from typing import NamedTuple

from common.domain.accounts.payer import ANY_VISITOR, Party, Payer
from common.domain.images.image import Upload
from common.domain.sources.source import NO_PICTURE, SourcePath
from common.domain.visibility.shown_copies import belongs_at_path, is_purged, is_shown_at
from common.domain.visibility.viewers import Standing, Viewed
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
from common.ports.work_limits import Client, WorkLimits
from common.runtime.coalescer import Coalescer
from gateway.client_wait import LONGEST_WAIT_SECONDS, WaitingClient, waiting_client
from gateway.images.copy_files import is_stored
from gateway.sources.fetch_copy import (
    NO_PICTURE_ERRORS,
    CopyFetcher,
    Fetch,
    Overtaken,
    still_changing_error,
)
from gateway.sources.look_up_path import Candidate, Lookup, PathLookups, PathRequest
from gateway.sources.pace_lookups import note_lookup
from gateway.sources.recent_failures import FAILURE_SECONDS, PathFailure, path_failure, unraised
from gateway.sources.records import PathImage, Records, with_version
from gateway.sources.unsigned_budget import Visitor, spending_on_fetch
from gateway.uploads.accept_upload import UploadPolicy

# How long requests wait for a revalidation. Then they get the copy, and the revalidation goes on.
REVALIDATION_SECONDS = 3.0
# After a failed or slow revalidation, the origin isn't asked again for this long, or for `max_age` if that is less.
PAUSE_SECONDS = 10
# How often a request looks its path up, if later fetches or purges keep overtaking its own fetch.
MAX_LOOKUPS = 4


@dataclass(frozen=True, slots=True)
class _SharedFetch:
    """A fetch that requests wait for. Requests share a fetch if these objects are equal.

    Attributes:
        version: The URL's version if it is new to this gateway, and else empty.
        purged_at: The path's last purge. A request that has seen a purge must not join a fetch from before it.
        candidate: What the lookup has read.
        restores_file: The copy's file is lost or damaged, so the origin must send it again.
    """

    path: SourcePath
    version: str
    purged_at: datetime | None
    candidate: Candidate = field(compare=False)
    restores_file: bool = False

    @property
    def current_image(self) -> Viewed | None:
        """The path's holder, if the source may serve it. The fetch may still replace or withdraw this image."""
        holder = self.candidate.holder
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
        lookups: PathLookups,
        policy: UploadPolicy,
        fetch_seconds: float,
        stopping: asyncio.Event,
    ) -> None:
        """Sets up the fetches that requests share.

        `fetch_seconds`: the timeout of a fetch from an origin.
        """
        self._ports = ports
        self._limits = limits
        self._records = records
        self._stopping = stopping
        self._timeout_seconds = fetch_seconds + LONGEST_WAIT_SECONDS
        self.fetcher = CopyFetcher(ports, limits, policy)
        self._lookups = lookups
        self._admissions = Coalescer(
            self._admit, queues=[limits.renders, limits.signed_fetches, limits.unsigned_fetches]
        )
        self._fetches = Coalescer(self._fetch)

    async def find(self, client: Client, path: SourcePath, visitor: Visitor, version: str = "") -> PathImage:
        """Returns the image at a path. If the path may mean several files, the first one that exists counts.

        Raises ImageNotFound, UnsupportedMedia, TooLarge, OriginFailed, RateLimited and Unavailable.
        """
        upload = self._lookups.in_memory(path, version)
        if upload:
            return PathImage(path, upload)

        request = PathRequest(path, version, visitor)
        async with waiting_client(client, self._stopping, self._timeout_seconds) as waiting:
            for _ in range(MAX_LOOKUPS):
                lookup = await waiting.wait_for(self._lookups.shared, request)
                with suppress(Overtaken):
                    image = await self._first_image(waiting, client.timings, request, lookup.candidates)
                    break
            else:
                # Every attempt was overtaken. Stop fetching, and serve the copy that the other fetches have stored.
                lookup = await waiting.wait_for(self._lookups.shared, request)
                image = _first_servable_holder(lookup.candidates)
        return await self._unless_remembered(image, lookup, visitor)

    async def restore_file(self, client: Client, path: SourcePath, upload: Viewed) -> bool:
        """Asks the origin for a copy's file that is lost or damaged, or that has changed in its folder.

        Returns False if the origin's file can't be used, but the store still has the copy's own file.
        Raises what `find` does.
        """
        candidate = await self._lookups.read(path, ANY_VISITOR)
        fetch = _SharedFetch(candidate.path, "", candidate.purged_at, candidate, restores_file=True)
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

    # From a lookup to an image

    async def _unless_remembered(self, image: PathImage, lookup: Lookup, visitor: Visitor) -> PathImage:
        """Returns the image. Raises ImageNotFound if a link leads to it from a path where its file was closed."""
        if lookup.remembering:
            refused = await self._lookups.refused_hashes(lookup.remembering, image.upload.size_bytes, visitor.payer)
            if image.upload.sha256 in refused:
                raise ImageNotFound(NO_PICTURE)
        return image

    async def _first_image(
        self, waiting: WaitingClient, timings: Timings, request: PathRequest, candidates: list[Candidate]
    ) -> PathImage:
        """Returns the image of the first candidate that has one. Raises Overtaken, and what `find` does."""
        if not any(each.holder for each in candidates):
            note_lookup(self._limits, request.visitor, is_stored=False)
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
        self, waiting: WaitingClient, timings: Timings, request: PathRequest, candidate: Candidate
    ) -> PathImage:
        """Returns a candidate's image, and asks the origin if need be. Raises Overtaken, and what `find` does."""
        path = candidate.path
        record = self._records.path(path)
        new_version = request.version if record.is_new_version(request.version) else ""
        fetch = _SharedFetch(path, new_version, candidate.purged_at, candidate)
        current_image = fetch.current_image
        if current_image and not self._lookups.needs_revalidation(path, current_image, request.version):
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
        if self._lookups.needs_revalidation(fetch.path, current_image, version=""):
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
        old_holder = fetch.candidate.holder
        if not fetch.version and self._records.path(path).fresh_image not in (None, old_holder):
            raise Overtaken  # another fetch has ended since the lookup

        holder = None
        try:
            fetched = await self.fetcher.fetch(Fetch(path, old_holder, fetch.candidate.read_at, fetch.needs_file))
            # If an upload has taken the key meanwhile, the request starts again.
            if fetched.holder and fetched.holder.is_copy:
                holder = await self._with_standing(fetched.holder)
        except NO_PICTURE_ERRORS as error:
            if isinstance(error, OriginFailed) and fetch.stale_copy and not fetch.restores_file:
                raise  # `_revalidate` gives the requests the stale copy
            raise self._note_failure(fetch, error) from None
        finally:
            # After an error the record has no image, so the next request reads the database.
            self._records.set_image(path, holder)
        if holder is None or not is_shown_at(path, holder):
            raise Overtaken

        self._note_outcome(fetch, has_responded=True)
        if fetch.restores_file and old_holder and holder.id == old_holder.id:
            # Restoring a file is free for visitors, so a pause keeps them from making the gateway fetch it endlessly.
            with self._records.changing_path(path) as record:
                record.no_refetch_until = time.monotonic() + FAILURE_SECONDS
        return PathImage(path, holder, fetched.file)

    async def _with_standing(self, copy: Upload) -> Viewed | None:
        """Returns a copy that a fetch has just committed, or None if it is gone by now."""
        if copy.names:
            with self._limits.paid_by(ANY_VISITOR):
                return await self._ports.images.viewed(copy.id)
        # The commit has checked that the file isn't refused, and only a name can make a copy hide something.
        return Viewed.of(copy, Standing.of(copy, bindings=(), is_refused=False))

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
        began = fetch.candidate.read_at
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


def _first_servable_holder(candidates: list[Candidate]) -> PathImage:
    """Returns the first image that may be shown without asking the origin. Raises Unavailable if there is none."""
    for each in candidates:
        if each.holder and is_shown_at(each.path, each.holder):
            return PathImage(each.path, each.holder)
    raise still_changing_error()
