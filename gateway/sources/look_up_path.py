"""Looks up what a source's path holds, for pictures and for unchanged files alike.

The image that has a path's key is its *holder*: an upload, or a *copy* of the origin's file. The lookup takes it from
the path's *record* (see records.py), or else from the database. It never asks the origin for a file.
"""

import time
from datetime import UTC, datetime
from typing import NamedTuple

from common.domain.accounts.payer import Payer
from common.domain.sources.path_state import PathState
from common.domain.sources.source import NO_PICTURE, SourcePath
from common.domain.visibility.shown_copies import belongs_at_path, is_purged
from common.domain.visibility.viewers import Viewed
from common.domain.wrong_clock import is_far_ahead
from common.errors import ImageNotFound
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from common.runtime.coalescer import Coalescer
from gateway.sources.pace_lookups import wait_to_look_up
from gateway.sources.records import Records
from gateway.sources.resolve_path import PathResolver
from gateway.sources.unsigned_budget import Visitor


class PathRequest(NamedTuple):
    """A visitor's request for a path. `version` is empty if the URL has none."""

    path: SourcePath
    version: str
    visitor: Visitor


class Candidate(NamedTuple):
    """One of the files that a path may mean, and its holder. Times are by the database's clock."""

    path: SourcePath
    holder: Viewed | None
    read_at: datetime
    purged_at: datetime | None = None


class Lookup(NamedTuple):
    """The files that a path may mean, the likeliest first. `remembering` is as in `Resolved`."""

    candidates: list[Candidate]
    remembering: SourcePath | None


class PathLookups:
    """Looks paths up. Concurrent requests share a lookup through `shared`."""

    def __init__(self, ports: Ports, limits: WorkLimits, records: Records) -> None:
        self._ports = ports
        self._limits = limits
        self._records = records
        self._resolver = PathResolver(ports, limits, records)
        self.shared = Coalescer(self._look_up, queues=[limits.path_lookups])
        # The database's clock is at least this far ahead of the gateway's.
        self._skew_seconds = 0.0

    def in_memory(self, path: SourcePath, version: str) -> Viewed | None:
        """Returns the path's image, if neither the folder nor the database nor the origin must be asked."""
        return self._cached_image(path, version) if self._resolver.is_unambiguous(path, version) else None

    async def read(self, path: SourcePath, payer: Payer) -> Candidate:
        """Reads the path's state from the database, and updates the path's record.

        Raises ImageNotFound if a takedown has blocked the path.
        """
        async with self._limits.reads.slot(payer):
            path, state = await self._deciding_state(path)
        if state.is_blocked:
            self._records.set_image(path, None)
            raise ImageNotFound(NO_PICTURE)
        self._skew_seconds = state.now.timestamp() - time.time()
        if state.purged_at:
            self._records.note_purge(path, state.purged_at, state.holder, state.now)
        self._records.set_image(path, state.holder)
        return Candidate(path, state.holder, state.now, state.purged_at)

    async def refused_hashes(self, path: SourcePath, size_bytes: int | None, payer: Payer) -> set[str]:
        """Does what `PathStore.refused_hashes` does."""
        with self._limits.paid_by(payer):
            return await self._ports.paths.refused_hashes(path.source.owner, path.key, size_bytes)

    def needs_revalidation(self, path: SourcePath, upload: Viewed, version: str) -> bool:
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

    async def _look_up(self, request: PathRequest) -> Lookup:
        """Raises ImageNotFound if the path is blocked, or leads into a private source."""
        visitor = request.visitor
        if self._records.path(request.path).image is None:
            await wait_to_look_up(self._limits.path_lookups, visitor, self._limits.reads)

        resolved = await self._resolver.resolve(request.path, request.version)
        candidates: list[Candidate] = []
        for path in resolved.paths:
            upload = self._cached_image(path, request.version)
            if upload:
                return Lookup([*candidates, Candidate(path, upload, self._database_time())], resolved.remembering)
            candidates.append(await self.read(path, visitor.payer))
        return Lookup(candidates, resolved.remembering)

    async def _deciding_state(self, path: SourcePath) -> tuple[SourcePath, PathState]:
        """Returns the state that counts for a path, and the path at which its copy is fetched.

        A path with a query or a special spelling has a copy under a key of its own, unless the state of a usual
        spelling binds them all.
        """
        states = {}
        for spelling in dict.fromkeys((*path.usual_spellings, path)):
            state = states[spelling] = await self._ports.paths.look_up(path.source.owner, spelling.key)
            if state.binds_all_spellings:
                return (spelling if state.holder and state.holder.is_copy else path), state
        return path, states[path]

    def _cached_image(self, path: SourcePath, version: str) -> Viewed | None:
        """Returns the path's image from memory, if neither the database nor the origin must be asked."""
        upload = self._records.path(path).fresh_image
        if upload is None:
            return None
        if path.source.names_later_upload(version, upload):
            return None  # the image in memory is outdated, although no notification has said so yet
        if not belongs_at_path(path, upload) or self.needs_revalidation(path, upload, version):
            return None
        return upload

    def _database_time(self) -> datetime:
        """Estimates the database's clock, by which the times of copies and purges are recorded."""
        return datetime.fromtimestamp(time.time() + self._skew_seconds, UTC)
