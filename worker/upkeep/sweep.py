"""Removes what nothing refers to.

That is expired idempotency keys, objects that no row names, and the files of ended direct uploads.

This reads the keys in both buckets and the rows side by side, all in the order of their ids, so memory stays small. An
object is superfluous if it has no row, or if its row is final and names another object. Such an object is removed only
if it is still superfluous after a grace, which is longer than an upload takes from its object to its row. The grace
passes on a monotonic clock, so a wrong clock deletes nothing. A retired result is never superfluous:
common/usecases/free_results.py deletes it.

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
class _StrayVariants:
    """The variants whose objects or records seem superfluous, in the order of their images."""

    objects: list[VariantId] = field(default_factory=list)
    records: list[VariantId] = field(default_factory=list)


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
    found, strays, oldest = await _survey(ports)
    if not dry_run:
        while (expired := await ports.upkeep.forget_expired_keys(BATCH)) > 0:
            found.keys_expired += expired
        KEYS_EXPIRED.inc(found.keys_expired)
        if ports.blobs.is_shared():
            log.warning(
                "nothing swept: the bucket may have another user; if it has none, run image-processor claim-bucket"
            )
            found.superfluous = []
            strays.objects = []
    are_many = found.unknown > max(FEW, LARGE_PART * (found.objects - found.foreign))
    if not however_many and found.superfluous and (are_many or _has_earlier_picture(found.superfluous, oldest)):
        log.error(
            "nothing swept: the database does not know many of the objects",
            unknown=found.unknown,
            objects=found.objects,
        )
        found.is_doubtful = True
        return found
    candidates = found.superfluous
    found.superfluous = []
    missing, found.without_object, found.damaged_images = found.without_object, [], set()
    if (candidates or missing or strays.objects or strays.records) and not await pause(grace.total_seconds()):
        return found

    async def remove(candidate: tuple[Bucket, str]) -> tuple[Bucket, str] | None:
        bucket, key = candidate
        with confirmed_reads(enabled=not dry_run):
            if not await _is_still_superfluous(ports, bucket, key):
                return None
        if not dry_run:
            await ports.blobs.delete(bucket, key)
            SWEPT.labels(bucket).inc()
            log.info("superfluous object removed", bucket=bucket, key=key)
        return candidate

    candidates += [(Bucket.PROCESSED, each.key) for each in strays.objects]
    found.superfluous = [each for each in await overlap(remove, candidates) if each]
    found.variants_forgotten = await _forget_without_image(ports, strays.records, dry_run=dry_run)
    async for job in results_ahead(partial(_job_without_object, ports), missing):
        if job is not None:
            # With the wrong object store, every image seems to have lost its objects.
            if len(found.without_object) < FEW:
                with about(job):
                    log.error("an object of a final image is gone")
            found.without_object.append(job.id)
            found.damaged_images.add(job.image_id)
    return found


async def _is_still_superfluous(ports: Ports, bucket: Bucket, key: str) -> bool:
    if key.startswith(INCOMING):
        return await _upload_has_ended(ports, key)
    job = await ports.images.job(_id_in(key))
    if job and _VARIANT_KEY.fullmatch(key):
        return all(each.key != key for each in await ports.variants.of_image(job.id))
    # In this order, because a remake may retire the row's result in between.
    return _is_superfluous(job, bucket, key) and not await ports.remakes.retired([key])


async def _job_without_object(ports: Ports, job_id: UUID) -> Job | None:
    job = await ports.images.job(job_id)
    return job if job and _is_final(job) and not await is_whole(ports, job) else None


async def _forget_without_image(ports: Ports, variants: list[VariantId], *, dry_run: bool) -> int:
    """Removes the records whose image is still gone, and returns how many."""
    count = 0
    for image_id, of_image in groupby(variants, lambda each: each.image_id):
        if await ports.images.job(image_id) is None:
            count += len(gone := list(of_image))
            if not dry_run:
                await ports.variants.remove(gone)
    return count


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


async def _survey(ports: Ports) -> tuple[Findings, _StrayVariants, UUID | None]:
    """Also returns the id of the oldest row."""
    oldest: UUID | None = None
    found = Findings()
    strays = _StrayVariants()
    records = _Keys(_recorded_keys(ports))
    buckets = [(bucket, _Keys(ports.blobs.keys(bucket))) for bucket in Bucket]
    after: UUID | None = None
    while True:
        rows = {row.id: row for row in await ports.upkeep.scan(after, BATCH)}
        oldest = oldest or min(rows, default=None)
        after = max(rows, default=None)
        stored: set[tuple[Bucket, str]] = set()
        unnamed: list[tuple[Bucket, str]] = []
        recorded: set[str] = set()
        async for key in records.until(after):
            if _id_in(key) in rows:
                recorded.add(key)
            else:
                _note(strays.records, key)
        for bucket, keys in buckets:
            async for key in keys.until(after):
                if bucket is Bucket.RAW and _INCOMING_KEY.fullmatch(key):
                    # These aren't counted, because they say nothing about whether the database is the right one.
                    if len(found.superfluous) < MAX_FINDINGS and await _upload_has_ended(ports, key):
                        found.superfluous.append((bucket, key))
                    continue
                if bucket is Bucket.PROCESSED and _VARIANT_KEY.fullmatch(key):
                    found.variants += 1
                    if key not in recorded:
                        _note(strays.objects, key)
                    continue
                found.objects += 1
                if not KEYS[bucket].fullmatch(key):
                    found.foreign += 1
                elif _is_superfluous(rows.get(_id_in(key)), bucket, key):
                    unnamed.append((bucket, key))
                    await _count_unknown(ports, found, unnamed, at_least=BATCH)
                else:
                    stored.add((bucket, key))
        await _count_unknown(ports, found, unnamed, at_least=1)
        lacking = await _without_caches(ports, [row for row in rows.values() if _lacks_object(row, stored)])
        del lacking[MAX_FINDINGS - len(found.without_object) :]
        found.without_object += lacking
        found.damaged_images.update(rows[each].image_id for each in lacking)
        if after is None:
            return found, strays, oldest
        await asyncio.sleep(len(rows) / ROWS_PER_SECOND)


async def _count_unknown(ports: Ports, found: Findings, unnamed: list[tuple[Bucket, str]], *, at_least: int) -> None:
    """Empties `unnamed` if it has so many objects, and adds those that aren't retired to the findings."""
    if len(unnamed) >= at_least:
        retired = await ports.remakes.retired([key for _, key in unnamed])
        found.unknown += len(unnamed) - len(retired)
        found.superfluous += [(bucket, key) for bucket, key in unnamed if key not in retired]
        del found.superfluous[MAX_FINDINGS:]
        unnamed.clear()


async def _recorded_keys(ports: Ports) -> AsyncGenerator[str, None]:
    after = None
    while variants := await ports.upkeep.scan_variants(after, VARIANTS_AT_ONCE):
        for variant in variants:
            yield variant.key
        after = variants[-1]


def _note(variants: list[VariantId], key: str) -> None:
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
    """A source's size doesn't count, because it is made again."""
    return _is_final(row) and not row.by_source and not _needs(row) <= stored


async def _without_caches(ports: Ports, rows: list[Job]) -> list[UUID]:
    """Returns the images' ids, but leaves out copies that aren't pinned.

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
