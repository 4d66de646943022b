"""Decides which file a path means, if there are several ways to write it.

In a folder, a path may lead through symbolic links, or have another Unicode form than the file's name. The file's own
path is then its *target*, as `2027/a.jpg` may be for `latest.jpg`. At a web server, `a+b.jpg` may mean `a b.jpg`.

Resolving these lets all spellings share one *copy*, the image that was fetched from the origin. A path's *holder* is
the image that has the path's key: a copy, or an upload.
"""

import asyncio
import time
from typing import NamedTuple
from urllib.parse import quote

from common.domain.accounts.payer import ANY_VISITOR
from common.domain.images.label_checks import LONGEST_KEY
from common.domain.sources.path_state import PathState
from common.domain.sources.source import NO_PICTURE, SourcePath, decoded_path
from common.errors import ImageNotFound, OriginFailed
from common.ports import Ports
from common.ports.status_cache import CACHED_SECONDS
from common.ports.work_limits import WorkLimits
from gateway.sources.records import Records, with_version

# How long to remember that a path has no symbolic link. The target of a link is only remembered for CACHED_SECONDS,
# so that every gateway soon follows a changed link. The source's `max_age` caps both times.
RESOLVED_SECONDS = 60
# Resolving gives up after this long, so that cached pictures are still served while a drive hangs.
TIMEOUT_SECONDS = 3.0


class Resolved(NamedTuple):
    """The files that a path may mean, the likeliest first.

    `remembering`: the requested path, if it leads elsewhere and remembers closed files. Those stay closed.
    """

    paths: tuple[SourcePath, ...]
    remembering: SourcePath | None = None


class PathResolver:
    """Finds the files that paths mean, and remembers their targets in the records."""

    def __init__(self, ports: Ports, limits: WorkLimits, records: Records) -> None:
        self._ports = ports
        self._limits = limits
        self._records = records

    def is_unambiguous(self, requested: SourcePath, version: str) -> bool:
        """Whether the path is known to mean only the file that it spells.

        A web server may treat `a+b.jpg` and `a%2Bb.jpg` as different files, so `resolve` tries both.
        """
        if requested.source.is_folder:
            return self._known_target(requested, version) == requested.path
        return not requested.has_ambiguous_plus

    async def resolve(self, requested: SourcePath, version: str) -> Resolved:
        """Returns the files that the path may mean. Raises ImageNotFound if it leads into a private source."""
        if self.is_unambiguous(requested, version):
            return Resolved((requested,))
        if requested.source.is_folder:
            return await self._resolve_in_folder(requested, version)
        # The origin may read `+` as a space although the file's name has a plus sign, so `%2B` is tried too.
        with_encoded_plus = requested._replace(special_spelling="")
        if _takes_precedence(await self._state_of(with_encoded_plus)):
            return Resolved((with_encoded_plus, requested))
        return Resolved((requested, with_encoded_plus))

    async def _resolve_in_folder(self, requested: SourcePath, version: str) -> Resolved:
        """Returns the path whose image a folder's path shows. That is usually its target."""
        source = requested.source
        target = self._known_target(requested, version) or await self._ask_folder(requested, version)
        if target == requested.path:
            return Resolved((requested,))
        state = await self._state_of(requested)
        # A link must not expose a private source's file. An upload at the link's own path isn't that file, so it stays.
        if source.is_private_path(target) and not state.has_upload:
            raise ImageNotFound(NO_PICTURE)
        if _takes_precedence(state) or not _can_be_key(target, source.key_prefix):
            return Resolved((requested,))
        # The target may be closed too, so a record at the link adds to the target's rules, and doesn't replace them.
        return Resolved((SourcePath(source, target),), remembering=requested if state.remembers_files else None)

    def _known_target(self, requested: SourcePath, version: str) -> str:
        """Returns the path's target from its record, or "" if the folder must be asked."""
        record = self._records.path(requested)
        if time.monotonic() >= record.target_until:
            return ""
        if version and hash(version) not in record.target_versions:
            return ""
        return record.target

    async def _ask_folder(self, requested: SourcePath, version: str) -> str:
        """Asks the folder for the path's target, and remembers it."""
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                target = await self._ports.origins[requested.source.name].resolve(requested.path)
        except OriginFailed, TimeoutError:
            target = await self._last_target(requested)
        seconds = RESOLVED_SECONDS if target == requested.path else CACHED_SECONDS
        with self._records.changing_path(requested) as record:
            record.target = target
            record.target_until = time.monotonic() + min(seconds, requested.source.max_age_seconds)
            record.target_versions = with_version(record.target_versions, version)
        return target

    async def _last_target(self, requested: SourcePath) -> str:
        """Returns the path's last known target, for use while the folder is unavailable.

        A purged path gets no target. The gateway that purged the path may not have known the target, so the target's
        copy may still hold the picture that the owner wanted gone.
        """
        target = self._records.path(requested).target or requested.path
        if target == requested.path:
            return target
        state = await self._state_of(requested)
        return requested.path if state.purged_at else target

    async def _state_of(self, path: SourcePath) -> PathState:
        with self._limits.paid_by(ANY_VISITOR):
            return await self._ports.paths.look_up(path.source.owner, path.key)


def _takes_precedence(state: PathState) -> bool:
    """Whether a path's own state decides what it shows, even if the path could be resolved to another file.

    That is also so for a copy that the owner has labelled, as with a focus that decides what crops show.
    """
    return state.binds_all_spellings or state.has_labels


def _can_be_key(path: str, key_prefix: str) -> bool:
    """Whether an image key can have this path. A link may lead to a name that is too long or has control codes."""
    try:
        return len(key_prefix + decoded_path(quote(path))) <= LONGEST_KEY
    except ImageNotFound, UnicodeError:
        return False
