"""Removes what nothing refers to.

That is expired idempotency keys, objects that no row names, and the files of ended direct uploads.

A sweep has three stages:

1. The survey reads the rows and the keys in both buckets side by side, in the order of their ids, so memory stays
   small. It notes the suspects: everything that seems superfluous or lost.
2. The sweep waits for a grace period, which is longer than an upload takes from storing its object to committing its
   row. The wait uses a monotonic clock, so a wrong clock deletes nothing.
3. It checks each suspect again, and only then removes or reports it.

An object is superfluous if it has no row, or if its row is final and names another object. A retired result (one that a
remake has replaced) is never superfluous: common/usecases/free_results.py deletes it.

A variant's object is superfluous if its image is gone or it isn't recorded, and its record is superfluous if its image
is gone. Variants say nothing about whether the database is the right one, so they count neither for it nor against it.

This never removes an image. If a final image has lost an object, that is counted and logged, because a wrong mount or
an empty disk looks the same. What a source can make again isn't counted. This removes nothing if the database doesn't
know a large part of the objects, or a picture from before its oldest row: it may be the wrong database, or an old copy.
"""

import asyncio
import re
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from itertools import groupby
from uuid import UUID

from common.domain.accounts.ticket import INCOMING
from common.domain.confirmed_reads import confirmed_reads
from common.domain.jobs.job import Job
from common.domain.sources.variant import NAME_PATTERN, VariantId
from common.errors import Archived, BlobNotFound, Unreadable
from common.observability.telemetry import KEYS_EXPIRED, SWEPT, about, log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.overlap import overlap, results_ahead
from common.usecases.read_object import read_object

# The worker's pictures wait while it reads rows. So it reads few at a time, and pauses in between.
BATCH = 200
ROWS_PER_SECOND = 5_000
# A variant's record is only its id.
VARIANTS_AT_ONCE = 1000
# How many objects one run removes at most, which limits its memory.
MAX_FINDINGS = 100_000
# If the unknown objects exceed both limits, another installation may use the same store, and nothing is removed.
FEW = 100
LARGE_PART = 0.1
# A failed upload's objects are usually swept long before they are this old.
OLD_AGE = timedelta(days=1)
ID_LENGTH = 36
_ID = "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
# What this service's keys look like.
KEYS = {Bucket.RAW: re.compile(_ID), Bucket.PROCESSED: re.compile(f"{_ID}/[1-9][0-9]*")}
_VARIANT_KEY = re.compile(f"{_ID}/{NAME_PATTERN}")
_INCOMING_KEY = re.compile(INCOMING + _ID)


@dataclass(slots=True)
class Findings:
    """What a sweep has found.

    `objects` counts all objects but variants, `unknown` those that no row names, and `foreign` those whose keys this
    service never uses. `variants` counts the variants' objects, and `variants_forgotten` records without an image.

    `is_doubtful`: nothing was removed, because the database may be wrong. `superfluous`: bucket and key of objects that
    no row names. `without_object`: ids of final rows that have lost an object, and `damaged_images` those of their
    images.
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


@dataclass(slots=True)
class _Suspects:
    """What seemed superfluous or lost during the survey.

    `objects`: the bucket and key of each object that no row names, except for variants. `variant_objects`: variants
    that lack a record or an image. `variant_records`: records that lack an image, in the order of the images' ids.
    `without_object` and `damaged_images` are as in `Findings`.
    """

    objects: list[tuple[Bucket, str]] = field(default_factory=list)
    variant_objects: list[VariantId] = field(default_factory=list)
    variant_records: list[VariantId] = field(default_factory=list)
    without_object: list[UUID] = field(default_factory=list)
    damaged_images: set[UUID] = field(default_factory=set)

    @property
    def is_empty(self) -> bool:
        return not (self.objects or self.variant_objects or self.variant_records or self.without_object)


async def sweep(
    ports: Ports,
    grace: timedelta,
    pause: Callable[[float], Awaitable[bool]],
    *,
    dry_run: bool = False,
    however_many: bool = False,
) -> Findings:
    """Removes superfluous objects and expired keys, and returns what it has found.

    Raises Unavailable.

    `pause` waits for some seconds, and returns whether to go on; if not, no objects are removed. With `dry_run`, this
    only returns what it would remove. With `however_many`, it removes objects even if the database knows few of them.
    """
    survey = _Survey(ports)
    await survey.run()
    found = survey.found
    suspects = survey.suspects

    if not dry_run:
        found.keys_expired = await _forget_expired_keys(ports)
        _spare_objects_if_bucket_is_shared(ports, suspects)

    if not however_many and _database_may_be_wrong(survey):
        _report_doubt(found, suspects)
        return found

    if suspects.is_empty:
        return found
    may_go_on = await pause(grace.total_seconds())
    if not may_go_on:
        return found

    found.superfluous = await _remove_superfluous(ports, suspects, dry_run=dry_run)
    found.variants_forgotten = await _forget_without_image(ports, suspects.variant_records, dry_run=dry_run)
    await _report_lost_objects(ports, found, suspects.without_object)
    return found


async def _forget_expired_keys(ports: Ports) -> int:
    """Removes the expired idempotency keys, and returns how many."""
    count = 0
    while (expired := await ports.upkeep.forget_expired_keys(BATCH)) > 0:
        count += expired
    KEYS_EXPIRED.inc(count)
    return count


def _spare_objects_if_bucket_is_shared(ports: Ports, suspects: _Suspects) -> None:
    """In a shared bucket, an object that this database doesn't know may belong to another installation."""
    if ports.blobs.is_shared():
        log.warning("nothing swept: the bucket may have another user; if it has none, run image-processor claim-bucket")
        suspects.objects = []
        suspects.variant_objects = []


def _database_may_be_wrong(survey: "_Survey") -> bool:
    """Returns whether the suspect objects suggest another installation's database, or an old backup."""
    if not survey.suspects.objects:
        return False
    own_objects = survey.found.objects - survey.found.foreign
    many_are_unknown = survey.found.unknown > max(FEW, LARGE_PART * own_objects)
    return many_are_unknown or _has_earlier_picture(survey.suspects.objects, survey.oldest_row_id)


def _has_earlier_picture(unknown: list[tuple[Bucket, str]], oldest: UUID | None) -> bool:
    """Returns whether an original is older than every row, and unlike a failed upload's.

    It is unlike one if it has a result, or was kept for long.
    """
    processed = {_id_in(key) for bucket, key in unknown if bucket is Bucket.PROCESSED}
    originals = (_id_in(key) for bucket, key in unknown if bucket is Bucket.RAW and not key.startswith(INCOMING))
    earlier = (each for each in originals if oldest is None or each < oldest)
    # An id begins with its time in milliseconds.
    long_ago = (time.time() - OLD_AGE.total_seconds()) * 1000
    return any(each in processed or each.int >> 80 < long_ago for each in earlier)


def _report_doubt(found: Findings, suspects: _Suspects) -> None:
    """Logs why nothing is removed, and puts the suspects in the findings without checking them again."""
    log.error(
        "nothing swept: the database does not know many of the objects",
        unknown=found.unknown,
        objects=found.objects,
    )
    found.is_doubtful = True
    found.superfluous = suspects.objects
    found.without_object = suspects.without_object
    found.damaged_images = suspects.damaged_images


async def _remove_superfluous(ports: Ports, suspects: _Suspects, *, dry_run: bool) -> list[tuple[Bucket, str]]:
    """Removes the suspect objects that are still superfluous, and returns their buckets and keys."""

    async def remove(candidate: tuple[Bucket, str]) -> tuple[Bucket, str] | None:
        bucket, key = candidate
        # A deletion can't be undone, so it must not rest on a read that a failover of the database could undo.
        with confirmed_reads(enabled=not dry_run):
            if not await _is_still_superfluous(ports, bucket, key):
                return None
        if not dry_run:
            await ports.blobs.delete(bucket, key)
            SWEPT.labels(bucket).inc()
            log.info("superfluous object removed", bucket=bucket, key=key)
        return candidate

    candidates = suspects.objects + [(Bucket.PROCESSED, variant.key) for variant in suspects.variant_objects]
    return [removed for removed in await overlap(remove, candidates) if removed]


async def _is_still_superfluous(ports: Ports, bucket: Bucket, key: str) -> bool:
    if key.startswith(INCOMING):
        return await _upload_has_ended(ports, key)
    job = await ports.images.job(_id_in(key))
    if job and _VARIANT_KEY.fullmatch(key):
        return all(each.key != key for each in await ports.variants.of_image(job.id))
    # In this order, because a remake may retire the row's result in between.
    return _is_superfluous(job, bucket, key) and not await ports.remakes.retired([key])


async def _forget_without_image(ports: Ports, variants: list[VariantId], *, dry_run: bool) -> int:
    """Removes the records whose image is still gone, and returns how many."""
    count = 0
    for image_id, of_image in groupby(variants, lambda each: each.image_id):
        if await ports.images.job(image_id) is None:
            records = list(of_image)
            count += len(records)
            if not dry_run:
                await ports.variants.remove(records)
    return count


async def _report_lost_objects(ports: Ports, found: Findings, job_ids: list[UUID]) -> None:
    """Adds the rows that still lack an object to the findings, and logs the first few."""
    async for job in results_ahead(partial(_job_without_object, ports), job_ids):
        if job is None:
            continue
        # With the wrong object store, every image seems to have lost its objects, which would flood the log.
        if len(found.without_object) < FEW:
            with about(job):
                log.error("an object of a final image is gone")
        found.without_object.append(job.id)
        found.damaged_images.add(job.image_id)


async def _job_without_object(ports: Ports, job_id: UUID) -> Job | None:
    job = await ports.images.job(job_id)
    return job if job and _is_final(job) and not await is_whole(ports, job) else None


@dataclass(slots=True)
class _Batch:
    """Some consecutive rows, and what the survey has seen in their range of ids.

    `last_id` ends the range. The final batch has no rows and no end, so it covers all remaining keys.
    `recorded_variants`: the keys of the rows' recorded variants. `stored`: the objects that belong to the rows.
    `unnamed`: objects that no row names, but that may still turn out to be retired results.
    """

    rows: dict[UUID, Job]
    last_id: UUID | None
    recorded_variants: set[str] = field(default_factory=set)
    stored: set[tuple[Bucket, str]] = field(default_factory=set)
    unnamed: list[tuple[Bucket, str]] = field(default_factory=list)


class _Survey:
    """Compares the rows with the objects and the variants' records, and changes none of them.

    After `run`, `found` has the counts, and `suspects` has what must be checked again.
    """

    def __init__(self, ports: Ports) -> None:
        self.found = Findings()
        self.suspects = _Suspects()
        self.oldest_row_id: UUID | None = None
        self._ports = ports
        self._record_keys = _Keys(_recorded_keys(ports))
        self._object_keys = {bucket: _Keys(ports.blobs.keys(bucket)) for bucket in Bucket}

    async def run(self) -> None:
        batch = await self._read_batch(after=None)
        self.oldest_row_id = min(batch.rows, default=None)
        while True:
            await self._check_variant_records(batch)
            await self._check_objects(batch)
            await self._check_rows(batch)
            if not batch.rows:
                return

            await asyncio.sleep(len(batch.rows) / ROWS_PER_SECOND)
            batch = await self._read_batch(after=batch.last_id)

    async def _read_batch(self, after: UUID | None) -> _Batch:
        rows = {row.id: row for row in await self._ports.upkeep.scan(after, BATCH)}
        return _Batch(rows, last_id=max(rows, default=None))

    async def _check_variant_records(self, batch: _Batch) -> None:
        """Notes the records whose image is gone."""
        async for key in self._record_keys.until(batch.last_id):
            if _id_in(key) in batch.rows:
                batch.recorded_variants.add(key)
            else:
                _note_variant(self.suspects.variant_records, key)

    async def _check_objects(self, batch: _Batch) -> None:
        """Counts the objects, and notes the ones that seem superfluous."""
        for bucket, keys in self._object_keys.items():
            async for key in keys.until(batch.last_id):
                if bucket is Bucket.RAW and _INCOMING_KEY.fullmatch(key):
                    await self._check_direct_upload(key)
                elif bucket is Bucket.PROCESSED and _VARIANT_KEY.fullmatch(key):
                    self._check_variant(batch, key)
                else:
                    self._check_original_or_result(batch, bucket, key)

                if len(batch.unnamed) >= BATCH:
                    await self._suspect_unless_retired(batch)
        if batch.unnamed:
            await self._suspect_unless_retired(batch)

    async def _check_direct_upload(self, key: str) -> None:
        # These files aren't counted, because they say nothing about whether the database is the right one.
        if len(self.suspects.objects) < MAX_FINDINGS and await _upload_has_ended(self._ports, key):
            self.suspects.objects.append((Bucket.RAW, key))

    def _check_variant(self, batch: _Batch, key: str) -> None:
        self.found.variants += 1
        if key not in batch.recorded_variants:
            _note_variant(self.suspects.variant_objects, key)

    def _check_original_or_result(self, batch: _Batch, bucket: Bucket, key: str) -> None:
        self.found.objects += 1
        if not KEYS[bucket].fullmatch(key):
            self.found.foreign += 1
        elif _is_superfluous(batch.rows.get(_id_in(key)), bucket, key):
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
            self.suspects.damaged_images.add(batch.rows[row_id].image_id)


async def _recorded_keys(ports: Ports) -> AsyncGenerator[str, None]:
    after = None
    while variants := await ports.upkeep.scan_variants(after, VARIANTS_AT_ONCE):
        for variant in variants:
            yield variant.key
        after = variants[-1]


def _note_variant(variants: list[VariantId], key: str) -> None:
    if len(variants) < MAX_FINDINGS:
        variants.append(VariantId(_id_in(key), key[ID_LENGTH + 1 :]))


class _Keys:
    """Reads keys once, in their order."""

    def __init__(self, keys: AsyncGenerator[str, None]) -> None:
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


async def _upload_has_ended(ports: Ports, key: str) -> bool:
    ticket = await ports.tickets.ticket(UUID(key.removeprefix(INCOMING)))
    return ticket is None or ticket.is_used_up or ticket.expires_at <= await ports.upkeep.now()


def _id_in(key: str) -> UUID:
    return UUID(key[:ID_LENGTH])


def _needs(job: Job) -> set[tuple[Bucket, str]]:
    """Returns the bucket and key of each object that a final row should have.

    The upload's file belongs to the upload's row.
    """
    file = {(Bucket.RAW, job.upload.raw_key)} if job.is_first else set()
    return file | ({(Bucket.PROCESSED, job.result.key)} if job.result else set())


def _is_final(row: Job) -> bool:
    """Readers need a row's objects during a remake too."""
    return row.status.is_final and not row.deleted


def _lacks_object(row: Job, stored: set[tuple[Bucket, str]]) -> bool:
    """A rendition that an earlier release stored for a source doesn't count, because it is made again."""
    return _is_final(row) and not row.by_source and not _needs(row) <= stored


async def _without_caches(ports: Ports, rows: list[Job]) -> list[UUID]:
    """Returns the rows' ids, but leaves out copies that aren't pinned, because their source still has the file.

    All of a folder's copies may lack an object.
    """
    copies = [row.id for row in rows if row.is_first and row.upload.is_copy]
    caches = set(copies) - await ports.upkeep.pinned(copies) if copies else set()
    return [row.id for row in rows if row.id not in caches]


def _is_superfluous(row: Job | None, bucket: Bucket, key: str) -> bool:
    if row is None:
        return True
    if bucket is Bucket.RAW or not row.state.has_outcome:
        return False
    return (bucket, key) not in _needs(row)


async def is_whole(ports: Ports, job: Job) -> bool:
    """Returns whether the store has every object that a final row names.

    An unreadable one counts as lost.
    """

    async def try_open(bucket: Bucket, key: str) -> None:
        with suppress(Archived):
            async with ports.blobs.open(bucket, key):
                pass

    try:
        for bucket, key in _needs(job):
            await read_object(ports.blobs, bucket, partial(try_open, bucket, key))
    except (BlobNotFound, Unreadable):
        return False
    return True
