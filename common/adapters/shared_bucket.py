"""Keeps a database from deleting in an object store that another one may use.

A clone of a database deletes nothing until it claims the store. From then on, its original deletes nothing. A snapshot
is in the same place as its original, so only the sign of life tells them apart: see common/domain/sign_of_life.py.

Every deletion of an image's object passes through here. Writes need no guard: new originals and results get new keys,
a repair stores an original only with its recorded checksum, and a variant is made again if its bytes differ.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any

from common.domain.sign_of_life import (
    Hold,
    Sign,
    SignRecord,
    after_signing,
    after_watching,
    hold_of,
    is_renewal_due,
    may_take_over,
)
from common.errors import BlobNotFound
from common.ports.blob_store import CLAIM_BYTES, CLAIM_KEY, SIGN_BYTES, BlobStore, Bucket, sign_key
from common.ports.store_slots import SlottedStore, transfers

if TYPE_CHECKING:
    from common.adapters.sql.ownership import Ownership

# `doctor` removes what it has stored there.
_PROBES = "doctor/"


@dataclass(frozen=True, slots=True, kw_only=True)
class _Reading:
    """The store's sign, the database's record and instance, and what follows from them."""

    found: Sign | None
    record: SignRecord | None
    instance: str
    hold: Hold | None


class GuardedBlobStore(SlottedStore):
    """Passes every call on, but deletes nothing while there is a `Hold`."""

    def __init__(
        self,
        blobs: BlobStore,
        ownership: Ownership,
        now: Callable[[], Awaitable[datetime]],
        is_clone: Callable[[], Awaitable[bool]],
    ) -> None:
        self._blobs = blobs
        self._ownership = ownership
        self._now = now
        self._is_clone = is_clone
        self._may_delete = False
        self._followed: str | None = None

    @transfers
    async def delete(self, bucket: Bucket, key: str) -> None:
        if key.startswith(_PROBES) or not await self.is_shared():
            await self._blobs.delete(bucket, key)

    @transfers
    async def is_shared(self, *, refresh: bool = False) -> bool:
        # A clone asks each time, so that a claim needs no restart.
        if refresh or not self._may_delete:
            return await self.deletion_hold() is not None
        return False

    @transfers
    async def deletion_hold(self) -> Hold | None:
        reading = await self._read()
        return reading.hold if reading else Hold.UNCLAIMED

    @transfers
    async def renew_sign(self) -> Hold | None:
        reading = await self._read()
        if reading is None:
            return Hold.UNCLAIMED
        now = await self._now()

        if reading.hold is None:
            if is_renewal_due(reading.found, reading.record, reading.instance, now):
                await self._sign(reading, after_signing(reading.found, reading.record, now))
        elif reading.hold is Hold.WATCHING and reading.found:
            record = after_watching(reading.found, reading.record, now)
            if may_take_over(reading.found, record):
                await self._sign(reading, after_signing(reading.found, record, now))
                return await self.deletion_hold()
            await self._ownership.replace_sign_record(reading.record, record)
        return reading.hold

    async def _sign(self, reading: _Reading, record: SignRecord) -> None:
        """Writes the record's sign, unless another program of this database was quicker."""
        if await self._ownership.replace_sign_record(reading.record, record):
            content = str(Sign(reading.instance, record.number)).encode()
            await self._blobs.put(Bucket.RAW, sign_key(await self._ownership.database_id()), content, "text/plain")
            self._followed = reading.instance

    async def _read(self) -> _Reading | None:
        """Finds out whether the database may delete. Returns None if it has to claim the store, whatever the sign."""
        if await self._is_clone() or await self._is_claimed_by_another():
            self._may_delete = False
            return None
        # The store comes first, because a sign is recorded before it is written.
        content = await self._content(sign_key(await self._ownership.database_id()), SIGN_BYTES)
        found = None if content is None else Sign.parse(content)
        record = await self._ownership.sign_record()
        instance = await self._ownership.instance()

        hold = hold_of(found, record, instance, self._followed)
        self._may_delete = hold is None
        if hold is None and found:
            self._followed = found.instance
        return _Reading(found=found, record=record, instance=instance, hold=hold)

    async def _is_claimed_by_another(self) -> bool:
        token = await self._content(CLAIM_KEY, CLAIM_BYTES)
        return token is not None and not await self._ownership.has_claim(token)

    async def _content(self, key: str, max_bytes: int) -> bytes | None:
        try:
            return await self._blobs.read(Bucket.RAW, key, max_bytes)
        except BlobNotFound:
            return None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._blobs, name)
