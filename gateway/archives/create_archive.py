"""Keep a selection of images for a few minutes, under a secret by which anybody can download them."""

import hashlib
import json
import math
import secrets
import time
from collections import Counter, deque
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from uuid import UUID

from common.domain.accounts.erasure import ErasingAccounts
from common.domain.accounts.principal import Principal
from common.errors import ImageNotFound, RateLimited, Unavailable
from common.ports import Ports

ARCHIVE_SECONDS = 300
# One account's share of this process's budget in the selection store, and the least that the store charges for an
# entry.
ACCOUNT_BYTES = 4 * 1024 * 1024
MIN_BYTES = 16 * 1024
# How often a download checks that its API key still works.
RECHECK_SECONDS = 1.0
_ID_BYTES = 16
_EXPIRED = "This download has expired, or its address is wrong. Start the download again."


@dataclass(frozen=True, slots=True)
class ArchiveSelection:
    """Who has asked for which images.

    `find_archive` explains `folder` and `trashed_until`.

    `key_hash` tells the principal's API key from a later one with the same name.
    """

    principal: Principal
    ids: Sequence[UUID]
    folder: str | None
    key_hash: str | None = None
    trashed_until: float = math.inf


class Selections:
    """The selections are in the selection store, so every gateway finds them."""

    def __init__(self, ports: Ports, erasing: ErasingAccounts) -> None:
        self._ports = ports
        self._erasing = erasing
        # When each of this process's entries expires, whose it is, and its bytes. The oldest comes first.
        self._charges: deque[tuple[float, str, int]] = deque()
        self._used_bytes: Counter[str] = Counter()

    async def issue(self, selection: ArchiveSelection) -> tuple[str, datetime]:
        """Returns the secret, and when it expires.

        Raises RateLimited if the account has used its share, and Unavailable.
        """
        await self._ports.accounts.check_writer()
        # These are 43 characters, and the log leaves out a path's segment of that length.
        secret = secrets.token_urlsafe(32)
        content = _encoded(selection)
        expires_at = datetime.now(UTC) + timedelta(seconds=ARCHIVE_SECONDS)
        self._charge(selection.principal.subject, max(len(content), MIN_BYTES))
        if not await self._ports.selections.put(_key_of(secret), content, ARCHIVE_SECONDS):
            raise Unavailable(
                "cache", "the handover took no archive", "The download can't be prepared now; try again soon."
            )
        return secret, expires_at

    async def find(self, secret: str) -> ArchiveSelection:
        """Returns the selection that a secret stands for.

        Raises ImageNotFound if the secret is unknown or has expired, or the API key that asked for it no longer works.
        Raises Unavailable.
        """
        content = await self._ports.selections.read(_key_of(secret))
        if content is None:
            raise ImageNotFound(_EXPIRED)
        selection = _decoded(content)
        await self._check_key(selection)
        return selection

    async def while_key_works(self, selection: ArchiveSelection, chunks: AsyncIterator[bytes]) -> AsyncGenerator[bytes]:
        """Passes the chunks on.

        Raises ImageNotFound soon after the API key has stopped working, and Unavailable.
        """
        checked_at = -math.inf
        async for chunk in chunks:
            if (now := time.monotonic()) - checked_at >= RECHECK_SECONDS:
                await self._check_key(selection)
                checked_at = now
            yield chunk

    async def _check_key(self, selection: ArchiveSelection) -> None:
        if selection.principal.subject in self._erasing:
            raise ImageNotFound(_EXPIRED)
        if selection.principal.key_name is None:
            return
        keys = await self._ports.api_keys.all_api_keys()
        holders = (key.principal() for key in keys if key.secret_hash == selection.key_hash)
        if not any(holder == selection.principal and holder.expires_at > time.time() for holder in holders):
            raise ImageNotFound(_EXPIRED)

    def _charge(self, account: str, size_bytes: int) -> None:
        now = time.monotonic()
        while self._charges and self._charges[0][0] <= now:
            _, earlier, freed_bytes = self._charges.popleft()
            self._used_bytes[earlier] -= freed_bytes
            if not self._used_bytes[earlier]:
                del self._used_bytes[earlier]
        if self._used_bytes[account] + size_bytes > ACCOUNT_BYTES:
            ends = [end for end, whose, _ in self._charges if whose == account]
            raise RateLimited(len(ends), ARCHIVE_SECONDS, math.ceil(ends[0] - now))
        self._charges.append((now + ARCHIVE_SECONDS, account, size_bytes))
        self._used_bytes[account] += size_bytes


def _key_of(secret: str) -> str:
    return f"selection:{hashlib.sha256(secret.encode()).hexdigest()}"


def _encoded(selection: ArchiveSelection) -> bytes:
    """A line of JSON, and then the ids."""
    caller = selection.principal
    conditions = [selection.key_hash, selection.trashed_until]
    head = json.dumps([caller.subject, sorted(caller.roles), caller.key_name, selection.folder, *conditions])
    return b"".join([head.encode(), b"\n", *(each.bytes for each in selection.ids)])


def _decoded(content: bytes) -> ArchiveSelection:
    head, _, ids = content.partition(b"\n")
    subject, roles, key_name, folder, key_hash, trashed_until = json.loads(head)
    return ArchiveSelection(
        Principal(subject=subject, roles=frozenset(roles), key_name=key_name),
        [UUID(bytes=ids[start : start + _ID_BYTES]) for start in range(0, len(ids), _ID_BYTES)],
        folder,
        key_hash,
        trashed_until,
    )
