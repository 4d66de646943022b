"""The first stage of the sweep: compares the rows with the stored objects, and notes what doesn't match."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from dataclasses import dataclass, field
from uuid import UUID

from common.domain.images.entry import Entry
from common.domain.images.set_aside import parse_key
from common.domain.sources.variant import VariantId
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.usecases.mark_store import is_marker
from worker.upkeep.object_keys import (
    ID_LENGTH,
    INCOMING_KEY,
    KEYS,
    VARIANT_KEY,
    id_in,
    is_superfluous,
    needed_objects,
    upload_has_ended,
)

# The worker's pictures wait while it reads rows. So it reads few at a time, and pauses in between.
BATCH = 200
ROWS_PER_SECOND = 5_000
# A variant's record is only its id.
VARIANTS_AT_ONCE = 1000
# How many objects one run removes at most, which limits its memory.
MAX_FINDINGS = 100_000


@dataclass(slots=True)
class Findings:
    """What a sweep has found.

    `objects` counts all objects but variants and the files that were set aside,
    `unknown` those that no row names, and `foreign` those whose keys this
    service never uses. `variants` counts the variants' objects, and `variants_forgotten` records without an image.

    `is_doubtful`: nothing was removed, because the database may be wrong. `superfluous`: bucket and key of objects that
    no row names. `without_object`: ids of final rows that have lost an object, and `damaged_images` those of their
    images.

    `set_aside`: the keys among `superfluous` that are set aside instead of removed. `kept_aside`: how many files are
    set aside after the run, also by earlier runs. `put_back` and `expired` count the files that have left that folder.

    One run finds at most MAX_FINDINGS of each kind.
    """

    objects: int = 0
    unknown: int = 0
    foreign: int = 0
    variants: int = 0
    variants_forgotten: int = 0
    is_doubtful: bool = False
    keys_expired: int = 0
    superfluous: list[tuple[Bucket, str]] = field(default_factory=list)
    without_object: list[UUID] = field(default_factory=list)
    damaged_images: set[UUID] = field(default_factory=set)
    set_aside: set[str] = field(default_factory=set)
    kept_aside: int = 0
    put_back: int = 0
    expired: int = 0


@dataclass(slots=True)
class Suspects:
    """What seemed superfluous or lost during the survey.

    `objects`: the bucket and key of each object that no row names, except for variants. `variant_objects`: variants
    that lack a record or an image. `variant_records`: records that lack an image, in the order of the images' ids.
    `stray_originals`: the images whose original is deleted, but still stored.
    `without_object` and `damaged_images` are as in `Findings`.
    """

    objects: list[tuple[Bucket, str]] = field(default_factory=list)
    variant_objects: list[VariantId] = field(default_factory=list)
    variant_records: list[VariantId] = field(default_factory=list)
    stray_originals: list[UUID] = field(default_factory=list)
    without_object: list[UUID] = field(default_factory=list)
    damaged_images: set[UUID] = field(default_factory=set)

    @property
    def is_empty(self) -> bool:
        has_superfluous = self.objects or self.variant_objects or self.variant_records or self.stray_originals
        return not (has_superfluous or self.without_object)


@dataclass(slots=True)
class _Batch:
    """Some consecutive rows, and what the survey has seen in their range of ids.

    `last_id` ends the range. The final batch has no rows and no end, so it covers all remaining keys.
    `deletion_ids`: the unfinished deletions, whose objects are about to go anyway.
    `recorded_variants`: the keys of the rows' recorded variants. `stored`: the objects that belong to the rows.
    `unnamed`: objects that no row names, but that may still turn out to be retired results.
    """

    rows: dict[UUID, Entry]
    deletion_ids: set[UUID]
    last_id: UUID | None
    recorded_variants: set[str] = field(default_factory=set)
    stored: set[tuple[Bucket, str]] = field(default_factory=set)
    unnamed: list[tuple[Bucket, str]] = field(default_factory=list)


class Survey:
    """Compares the rows with the objects and the variants' records, and changes none of them.

    After `run`, `found` has the counts, and `suspects` has what must be checked again.
    """

    def __init__(self, ports: Ports) -> None:
        self.found = Findings()
        self.suspects = Suspects()
        self.oldest_row_id: UUID | None = None
        self._ports = ports
        self._record_keys = _Keys(_recorded_keys(ports))
        self._object_keys = {bucket: _Keys(ports.blobs.keys(bucket)) for bucket in Bucket}

    async def run(self) -> None:
        batch = await self._read_batch(after=None)
        self.oldest_row_id = min([*batch.rows, *batch.deletion_ids], default=None)
        while True:
            await self._check_variant_records(batch)
            await self._check_objects(batch)
            await self._check_rows(batch)
            if batch.last_id is None:
                return

            await asyncio.sleep(len(batch.rows) / ROWS_PER_SECOND)
            batch = await self._read_batch(after=batch.last_id)

    async def _read_batch(self, after: UUID | None) -> _Batch:
        # In this order, because a deletion may take a row's place in between.
        rows = {row.id: row for row in await self._ports.upkeep.scan(after, BATCH)}
        deletion_ids = set(await self._ports.upkeep.scan_deletions(after, BATCH))
        # Both scans are complete only up to the last of these.
        ids = sorted(rows.keys() | deletion_ids)[:BATCH]
        return _Batch(
            rows={each: rows[each] for each in ids if each not in deletion_ids},
            deletion_ids=deletion_ids.intersection(ids),
            last_id=max(ids, default=None),
        )

    async def _check_variant_records(self, batch: _Batch) -> None:
        """Notes the records whose image is gone."""
        async for key in self._record_keys.until(batch.last_id):
            if id_in(key) in batch.rows or id_in(key) in batch.deletion_ids:
                batch.recorded_variants.add(key)
            else:
                _note_variant(self.suspects.variant_records, key)

    async def _check_objects(self, batch: _Batch) -> None:
        """Counts the objects, and notes the ones that seem superfluous."""
        for bucket, keys in self._object_keys.items():
            async for key in keys.until(batch.last_id):
                if is_marker(bucket, key):
                    continue
                if bucket is Bucket.RAW and INCOMING_KEY.fullmatch(key):
                    await self._check_direct_upload(key)
                elif bucket is Bucket.RAW and parse_key(key):
                    self.found.kept_aside += 1
                elif bucket is Bucket.PROCESSED and VARIANT_KEY.fullmatch(key):
                    self._check_variant(batch, key)
                else:
                    self._check_original_or_result(batch, bucket, key)

                if len(batch.unnamed) >= BATCH:
                    await self._suspect_unless_retired(batch)
        if batch.unnamed:
            await self._suspect_unless_retired(batch)

    async def _check_direct_upload(self, key: str) -> None:
        # These files aren't counted, because they say nothing about whether the database is the right one.
        if len(self.suspects.objects) < MAX_FINDINGS and await upload_has_ended(self._ports, key):
            self.suspects.objects.append((Bucket.RAW, key))

    def _check_variant(self, batch: _Batch, key: str) -> None:
        self.found.variants += 1
        if key not in batch.recorded_variants:
            _note_variant(self.suspects.variant_objects, key)

    def _check_original_or_result(self, batch: _Batch, bucket: Bucket, key: str) -> None:
        self.found.objects += 1
        if not KEYS[bucket].fullmatch(key):
            self.found.foreign += 1
        elif bucket is Bucket.RAW and _has_deleted_original(batch.rows.get(id_in(key))):
            if len(self.suspects.stray_originals) < MAX_FINDINGS:
                self.suspects.stray_originals.append(id_in(key))
        elif id_in(key) not in batch.deletion_ids and is_superfluous(batch.rows.get(id_in(key)), bucket, key):
            batch.unnamed.append((bucket, key))
        else:
            batch.stored.add((bucket, key))

    async def _suspect_unless_retired(self, batch: _Batch) -> None:
        """Moves the batch's unnamed objects to the suspects, except for retired results, which one query finds."""
        retired = await self._ports.remakes.retired([key for _, key in batch.unnamed])
        self.found.unknown += len(batch.unnamed) - len(retired)
        self.suspects.objects += [(bucket, key) for bucket, key in batch.unnamed if key not in retired]
        del self.suspects.objects[MAX_FINDINGS:]
        batch.unnamed.clear()

    async def _check_rows(self, batch: _Batch) -> None:
        """Notes the final rows that lack an object."""
        lacking = [row for row in batch.rows.values() if _lacks_object(row, batch.stored)]
        row_ids = await _without_caches(self._ports, lacking)

        room = MAX_FINDINGS - len(self.suspects.without_object)
        for row_id in row_ids[:room]:
            self.suspects.without_object.append(row_id)
            self.suspects.damaged_images.add(batch.rows[row_id].original.id)


async def _recorded_keys(ports: Ports) -> AsyncGenerator[str]:
    after = None
    while variants := await ports.upkeep.scan_variants(after, VARIANTS_AT_ONCE):
        for variant in variants:
            yield variant.key
        after = variants[-1]


def _note_variant(variants: list[VariantId], key: str) -> None:
    if len(variants) < MAX_FINDINGS:
        variants.append(VariantId(id_in(key), key[ID_LENGTH + 1 :]))


class _Keys:
    """Reads keys once, in their order."""

    def __init__(self, keys: AsyncGenerator[str]) -> None:
        self._keys = keys
        self._next: str | None = None

    async def until(self, image_id: UUID | None) -> AsyncIterator[str]:
        """Yields the next keys, up to those of this image; None means all."""
        while (key := self._next or await anext(self._keys, None)) is not None:
            self._next = key
            if image_id is not None and key[:ID_LENGTH] > str(image_id):
                return
            self._next = None
            yield key


def _has_deleted_original(row: Entry | None) -> bool:
    return row is not None and row.is_image and not row.original.has_original


def _lacks_object(row: Entry, stored: set[tuple[Bucket, str]]) -> bool:
    return row.is_final and not needed_objects(row) <= stored


async def _without_caches(ports: Ports, rows: list[Entry]) -> list[UUID]:
    """Returns the rows' ids, but leaves out copies that aren't pinned, because their source still has the file.

    All of a folder's copies may lack an object.
    """
    copies = [row.id for row in rows if row.is_image and row.original.is_copy]
    caches = set(copies) - await ports.upkeep.pinned(copies) if copies else set()
    return [row.id for row in rows if row.id not in caches]
