"""Finds out which of an import's files the service has already, a hundred files at a time.

A key's *holder* is the stored image that has that key. Exported files without a key are looked up by their checksum
instead. Such files with the same bytes are *twins*, and `twins.py` matches each to a stored image.
"""

import asyncio
import re
from collections import Counter, defaultdict
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from weakref import WeakValueDictionary

from cli.moving.importing.entry import Entry, ImportSource
from cli.moving.importing.exports.twins import Twins
from common.domain.images.label_checks import checked_key
from common.errors import InvalidParameter
from image_processor_client import AsyncClient, LinkedImage

# The service takes this many keys in one request.
BATCH_SIZE = 100
_SHA256 = re.compile(r"[0-9a-f]{64}")


@dataclass(frozen=True, slots=True)
class Candidate:
    """A file to import, and what the service had of it at the lookup.

    Attributes:
        key: The entry's key with --key-prefix.
        lock: Files with the same key share the lock, and so do twins, so that they are stored one after the other.
        holder: The image that had the key.
        is_repeated: An earlier file of this run has the same key, so `holder` may be out of date.
        twins: For a file that gets no key, the stored images with the same bytes.
    """

    entry: Entry
    key: str
    lock: asyncio.Lock
    holder: LinkedImage | None
    is_repeated: bool
    twins: Twins | None


class StoredImages:
    """Looks up the images of a source's files. It asks by key and checksum, so the account's size doesn't matter.

    Args:
        link_steps: The steps of the links in the report.
        added_tags: The tags of --tag.
    """

    def __init__(self, client: AsyncClient, key_prefix: str, link_steps: str, added_tags: Sequence[str]) -> None:
        self._client = client
        self._key_prefix = key_prefix
        self._link_steps = link_steps
        self._added_tags = added_tags
        self._locks = WeakValueDictionary[str | Twins, asyncio.Lock]()
        # Both are indexed by checksum. To bound the memory, a checksum is dropped once all its files are candidates.
        self._twins_by_sha256: dict[str, Twins] = {}
        self._twin_entries_seen = Counter[str]()

    async def candidates(self, source: ImportSource) -> AsyncGenerator[Candidate]:
        """Yields a candidate for each entry, in order."""
        async with aclosing(_batches(source)) as batches:
            async for batch in batches:
                for candidate in await self._look_up(batch):
                    yield candidate

    async def holder(self, key: str) -> LinkedImage | None:
        """Returns the image that has this key now."""
        return (await self._holders([key])).get(key)

    async def _look_up(self, batch: Sequence[Entry]) -> list[Candidate]:
        """Asks the service about a batch of entries, and returns a candidate for each entry."""
        files = [entry for entry in batch if entry.has_file and not entry.error]
        keys = [self._key_prefix + entry.key for entry in files if not entry.is_keyless]
        # A key is in `_locks` only while an earlier file with that key is being imported. This check must precede
        # the request: that import may end during the request, leaving an outdated response and no lock to show it.
        repeated_keys = {key for key, count in Counter(keys).items() if count > 1 or key in self._locks}
        holders = await self._holders(keys)
        keyless_hashes = {entry.sha256 for entry in batch if entry.is_keyless}
        await self._find_twins(keyless_hashes - self._twins_by_sha256.keys())
        candidates = []
        for entry in batch:
            key = self._key_prefix + entry.key
            twins = self._take_twins(entry) if entry.is_keyless else None
            lock = self._locks.setdefault(twins or key, asyncio.Lock())
            candidates.append(
                Candidate(entry, key, lock, holder=holders.get(key), is_repeated=key in repeated_keys, twins=twins)
            )
        return candidates

    async def _holders(self, keys: Sequence[str]) -> dict[str | None, LinkedImage]:
        """Returns the images that have these keys, by key."""
        # An invalid key would fail the whole request, so it is left out. Its file fails later, at the upload, or is
        # skipped if it isn't a picture.
        valid_keys = list(filter(_is_valid_key, keys))
        return {
            linked["image"]["key"]: linked async for linked in self._client.links(self._link_steps, keys=valid_keys)
        }

    async def _find_twins(self, hashes: set[str]) -> None:
        """Looks up the images without a key that have these checksums."""
        stored = defaultdict(list)
        # A malformed checksum is left out of the request. Its file fails later, when the bytes are compared with it.
        async for linked in self._client.links(self._link_steps, sha256s=sorted(filter(_SHA256.fullmatch, hashes))):
            if not linked["image"]["key"]:
                stored[linked["image"]["sha256"]].append(linked)
        self._twins_by_sha256 |= {sha256: Twins(stored[sha256], self._added_tags) for sha256 in hashes}

    def _take_twins(self, entry: Entry) -> Twins:
        """Returns the twins of an entry, and forgets them after the last entry with this checksum."""
        self._twin_entries_seen[entry.sha256] += 1
        if self._twin_entries_seen[entry.sha256] < entry.twin_count:
            return self._twins_by_sha256[entry.sha256]
        del self._twin_entries_seen[entry.sha256]
        return self._twins_by_sha256.pop(entry.sha256)


async def _batches(source: ImportSource) -> AsyncGenerator[list[Entry]]:
    """Yields the source's entries in lists of BATCH_SIZE. The last list is shorter, and may be empty."""
    batch = []
    async with aclosing(source.entries()) as entries:
        async for entry in entries:
            batch.append(entry)
            if len(batch) == BATCH_SIZE:
                yield batch
                batch = []
    yield batch


def _is_valid_key(key: str) -> bool:
    try:
        return checked_key(key) is not None
    except InvalidParameter:
        return False
