"""Decides which file a path means if there are several ways to write it: by a link, a Unicode form or a plus sign."""

import asyncio
import time
from collections.abc import Collection
from contextlib import suppress
from urllib.parse import quote

from common.domain.image import Upload
from common.domain.labels import LONGEST_KEY
from common.domain.principal import VISITORS
from common.domain.source import NO_PICTURE, SourcePath, decoded_path
from common.errors import ImageNotFound, OriginFailed
from common.ports import Ports
from common.ports.status_cache import CACHED_SECONDS
from common.ports.work_limits import WorkLimits
from common.runtime.cache import Cache
from common.runtime.coalescer import Coalescer
from gateway.sources.recent_failures import MAX_PATHS

# How long a path's resolution is used, or for `max_age` if that is less. One that leads to another path is only used for
# CACHED_SECONDS, so that every gateway soon follows a link that was changed.
RESOLVED_SECONDS = 60
# A drive that hangs must not hold up the copies.
TIMEOUT_SECONDS = 3.0


class PathResolver:
    def __init__(self, ports: Ports, limits: WorkLimits) -> None:
        self._ports, self._limits = ports, limits
        # For a path and a version: the folder's own path of the file, and until when that counts.
        self._real: Cache[tuple[SourcePath, str], tuple[str, float]] = Cache(MAX_PATHS, RESOLVED_SECONDS)
        self._resolutions = Coalescer(self._resolve)
        self._holders = Coalescer(self._holder)

    async def candidates(self, asked: SourcePath, version: str) -> tuple[SourcePath, ...]:
        """Returns the files that the path may mean, the likeliest first. Raises ImageNotFound if it leads into a private source."""
        if asked.source.is_folder:
            return (await self._in_folder(asked, version),)
        if asked.written.replace("+", "%2B") != quote(asked.path):
            return (asked,)
        # The origin may read `+` as a space, while the file's name has a plus sign.
        literal = asked._replace(written="")
        holder = await self._holders.run(literal)
        return (literal, asked) if holder and _is_owners(holder) else (asked, literal)

    def forget(self, paths: Collection[SourcePath]) -> None:
        """Makes the next request for each of these paths ask the folder. The last result stays, in case that is unavailable."""
        for key in self._real.keys_if(lambda each: each[0].plain in paths):
            if known := self._real.get_stale(key):
                self._real.put(key, (known[0], 0))

    async def _in_folder(self, asked: SourcePath, version: str) -> SourcePath:
        source = asked.source
        real, until = self._real.get_stale((asked, version)) or (asked.path, 0)
        if time.monotonic() >= until:
            real = await self._resolutions.run((asked, version))
        if real == asked.path:
            return asked
        holder = await self._holders.run(asked)
        if source.hides(real) and (holder is None or holder.is_copy):
            raise ImageNotFound(NO_PICTURE)
        return asked if (holder and _is_owners(holder)) or not _is_usable(real, source.key_prefix) else SourcePath(source, real)

    async def _resolve(self, key: tuple[SourcePath, str]) -> str:
        """While the folder is unavailable, the last result stays."""
        source, path = key[0].source, key[0].path
        real, _ = self._real.get_stale(key) or (path, 0)
        seconds = RESOLVED_SECONDS
        with suppress(OriginFailed, TimeoutError):
            async with asyncio.timeout(TIMEOUT_SECONDS):
                real = await self._ports.origins[source.name].resolve(path)
            seconds = RESOLVED_SECONDS if real == path else CACHED_SECONDS
        self._real.put(key, (real, time.monotonic() + min(seconds, source.max_age_seconds)))
        return real

    async def _holder(self, source_path: SourcePath) -> Upload | None:
        async with self._limits.reads.slot(VISITORS):
            return await self._ports.keys.by_key(source_path.source.owner, source_path.key)


def _is_owners(holder: Upload) -> bool:
    """An upload, or a copy that the owner has labelled, keeps its path: its focus decides what a crop shows."""
    return not holder.is_copy or bool(holder.focus or holder.tags or holder.metadata)


def _is_usable(path: str, key_prefix: str) -> bool:
    """A link may lead to a name that no key can have."""
    try:
        return len(key_prefix + decoded_path(quote(path))) <= LONGEST_KEY
    except (ImageNotFound, UnicodeError):
        return False
