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

A superfluous original may be the only copy of an upload that a restored database lacks. So it is set aside instead
(set_aside.py), unless its image was deleted or its account erased.

An original that was deleted from its image is removed if it is stored again, as after a restore of the bucket.

A variant's object is superfluous if its image is gone or it isn't recorded, and its record is superfluous if its image
is gone. Variants say nothing about whether the database is the right one, so they count neither for it nor against it.

This never removes an image. If a final image has lost an object, that is counted and logged, because a wrong mount or
an empty disk looks the same. What a source can make again isn't counted. This removes nothing if the database doesn't
know a large part of the objects, or a picture from before its oldest row: it may be the wrong database, or an old copy.
"""

import time
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import compress, groupby
from uuid import UUID

from common.domain.accounts.ticket import INCOMING
from common.domain.confirmed_reads import confirmed_reads
from common.domain.images.entry import Entry
from common.domain.images.image import TRASH_DAYS
from common.domain.sources.variant import VariantId
from common.observability.telemetry import KEYS_EXPIRED, SWEPT, about, log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.overlap import overlap, results_ahead
from common.usecases.delete_originals import remove_stray_original
from worker.upkeep.object_keys import VARIANT_KEY, id_in, is_superfluous, is_whole, read_entry, upload_has_ended
from worker.upkeep.set_aside import deleted_originals, expire_set_aside, review_set_aside, set_aside
from worker.upkeep.survey import BATCH, Findings, Survey, Suspects

# If the unknown objects exceed both limits, another installation may use the same store, and nothing is removed.
FEW = 100
LARGE_PART = 0.1
# A failed upload's objects are usually swept long before they are this old.
OLD_AGE = timedelta(days=1)


async def sweep(
    ports: Ports,
    grace: timedelta,
    pause: Callable[[float], Awaitable[bool]],
    *,
    dry_run: bool = False,
    however_many: bool = False,
    trash_for: timedelta = timedelta(days=TRASH_DAYS),
) -> Findings:
    """Removes superfluous objects and expired keys, and returns what it has found.

    Raises Unavailable.

    `pause` waits for some seconds, and returns whether to go on; if not, no objects are removed. With `dry_run`, this
    only returns what it would remove. With `however_many`, it removes objects even if the database knows few of them.
    `trash_for`: how long an unknown original stays set aside.
    """
    is_shared = not dry_run and await ports.blobs.is_shared(refresh=True)
    # Before the survey, which would report these originals as lost.
    put_back = 0 if dry_run else await review_set_aside(ports)
    survey = Survey(ports)
    await survey.run()
    found = survey.found
    found.put_back = put_back
    suspects = survey.suspects

    if not dry_run:
        found.keys_expired = await _forget_expired_keys(ports)
    if is_shared:
        _spare_objects(suspects)

    if not however_many and _database_may_be_wrong(survey):
        _report_doubt(found, suspects)
        return found

    may_expire = not dry_run and not is_shared
    if may_expire and found.kept_aside:
        found.expired = await expire_set_aside(ports, trash_for)
        found.kept_aside -= found.expired

    if suspects.is_empty:
        return found
    may_go_on = await pause(grace.total_seconds())
    if not may_go_on:
        return found

    await _clear_superfluous(ports, found, suspects, dry_run=dry_run)
    await _clear_stray_originals(ports, found, suspects.stray_originals, dry_run=dry_run)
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


def _spare_objects(suspects: Suspects) -> None:
    """In a shared bucket, an object that this database doesn't know may belong to another installation."""
    log.warning("nothing swept: the bucket may have another user; image-processor doctor says what to do")
    suspects.objects = []
    suspects.variant_objects = []
    suspects.stray_originals = []


def _database_may_be_wrong(survey: Survey) -> bool:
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
    processed = {id_in(key) for bucket, key in unknown if bucket is Bucket.PROCESSED}
    originals = (id_in(key) for bucket, key in unknown if _is_original(bucket, key))
    earlier = (each for each in originals if oldest is None or each < oldest)
    # An id begins with its time in milliseconds.
    long_ago = (time.time() - OLD_AGE.total_seconds()) * 1000
    return any(each in processed or each.int >> 80 < long_ago for each in earlier)


def _report_doubt(found: Findings, suspects: Suspects) -> None:
    """Logs why nothing is removed, and puts the suspects in the findings without checking them again."""
    log.error(
        "nothing swept: the database does not know many of the objects",
        unknown=found.unknown,
        objects=found.objects,
    )
    found.is_doubtful = True
    found.superfluous = suspects.objects
    found.set_aside = {key for bucket, key in suspects.objects if _is_original(bucket, key)}
    found.without_object = suspects.without_object
    found.damaged_images = suspects.damaged_images


async def _unknown_originals(ports: Ports, suspects: Suspects) -> set[str]:
    """Returns the keys of the suspect originals that nobody is known to have deleted."""
    image_ids = [id_in(key) for bucket, key in suspects.objects if _is_original(bucket, key)]
    deleted = await deleted_originals(ports, image_ids)
    return {str(image_id) for image_id in image_ids if image_id not in deleted}


def _is_original(bucket: Bucket, key: str) -> bool:
    return bucket is Bucket.RAW and not key.startswith(INCOMING)


async def _clear_superfluous(ports: Ports, found: Findings, suspects: Suspects, *, dry_run: bool) -> None:
    """Removes or sets aside the suspect objects that are still superfluous, and adds them to the findings."""
    unknown = await _unknown_originals(ports, suspects)
    # By the later clock, so that one wrong clock shortens no file's time.
    now = max(await ports.upkeep.now(), datetime.now(UTC))

    async def clear(candidate: tuple[Bucket, str]) -> bool:
        bucket, key = candidate
        # A deletion can't be undone, so it must not rest on a read that a failover of the database could undo.
        with confirmed_reads(enabled=not dry_run):
            if not await _is_still_superfluous(ports, bucket, key):
                return False
        if dry_run:
            return True
        if key in unknown:
            return await set_aside(ports, id_in(key), now)
        await ports.blobs.delete(bucket, key)
        SWEPT.labels(bucket).inc()
        log.info("superfluous object removed", bucket=bucket, key=key)
        return True

    candidates = suspects.objects + [(Bucket.PROCESSED, variant.key) for variant in suspects.variant_objects]
    found.superfluous = list(compress(candidates, await overlap(clear, candidates)))
    found.set_aside = {key for _, key in found.superfluous if key in unknown}
    if not dry_run:
        found.kept_aside += len(found.set_aside)


async def _clear_stray_originals(ports: Ports, found: Findings, image_ids: list[UUID], *, dry_run: bool) -> None:
    for image_id in image_ids:
        if dry_run or await remove_stray_original(ports, image_id):
            found.superfluous.append((Bucket.RAW, str(image_id)))


async def _is_still_superfluous(ports: Ports, bucket: Bucket, key: str) -> bool:
    if key.startswith(INCOMING):
        return await upload_has_ended(ports, key)
    if VARIANT_KEY.fullmatch(key) and await ports.images.upload(id_in(key)):
        return all(each.key != key for each in await ports.variants.of_image(id_in(key)))
    row = await read_entry(ports, id_in(key))
    # In this order, because a remake may retire the row's result in between.
    return is_superfluous(row, bucket, key) and not await ports.remakes.retired([key])


async def _forget_without_image(ports: Ports, variants: list[VariantId], *, dry_run: bool) -> int:
    """Removes the records whose image is still gone, and returns how many."""
    count = 0
    for image_id, of_image in groupby(variants, lambda each: each.image_id):
        if await ports.images.upload(image_id) is None:
            records = list(of_image)
            count += len(records)
            if not dry_run:
                await ports.variants.remove(records)
    return count


async def _report_lost_objects(ports: Ports, found: Findings, row_ids: list[UUID]) -> None:
    """Adds the rows that still lack an object to the findings, and logs the first few."""
    async for row in results_ahead(partial(_row_without_object, ports), row_ids):
        if row is None:
            continue
        # With the wrong object store, every image seems to have lost its objects, which would flood the log.
        if len(found.without_object) < FEW:
            with about(row.original):
                log.error("an object of a final image is gone")
        found.without_object.append(row.id)
        found.damaged_images.add(row.original.id)


async def _row_without_object(ports: Ports, row_id: UUID) -> Entry | None:
    row = await read_entry(ports, row_id)
    return row if row and row.is_final and not await is_whole(ports, row) else None
