"""The sweeper: what no row names goes, nothing else does, whatever happens in between."""

import asyncio
import dataclasses
import math
import time
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from random import Random
from uuid import UUID

import pytest
from prometheus_client import REGISTRY

from common.domain.ids import uuid7
from common.domain.images.image import Image
from common.domain.images.rendition import ImageStatus
from common.domain.images.set_aside import parse_key
from common.domain.jobs.job import Job
from common.domain.sources.variant import VariantId, VariantUse
from common.errors import Full, Unavailable
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.usecases.finish_deletion import finish_due_deletions
from common.usecases.mark_store import is_marker
from gateway.images.delete_image import delete_image
from tests.support.rows.builders import image_of
from tests.support.rows.stored_rows import put_back, set_image_columns, set_job_columns, take_out
from tests.support.worlds.disturbed import Disturbed, Failing
from tests.support.worlds.overlaps import Overlaps
from tests.support.worlds.world import ALICE, World
from worker.upkeep.do_chores import UpkeepPolicy, do_chores, sweep_if_due
from worker.upkeep.expire_images import expire_images
from worker.upkeep.survey import Findings
from worker.upkeep.sweep import FEW, sweep

GRACE = timedelta(hours=1)


@pytest.fixture
def world(tmp_path: Path) -> World:
    return World(tmp_path)


async def swept(
    world: World, ports: Ports | None = None, meanwhile: Callable[[], Awaitable[object]] | None = None, **options: bool
) -> Findings:
    """Runs a sweep and returns its findings.

    `meanwhile` happens during the grace.
    """

    async def pause(seconds: float) -> bool:
        world.let_pass(timedelta(seconds=seconds))
        if meanwhile is not None:
            await meanwhile()
        return True

    return await sweep(ports or world.ports, GRACE, pause, **options)


def left(world: World) -> set[tuple[str, str]]:
    """Returns the objects that are still in their place. tests/contract/test_set_aside.py follows the others."""
    objects = [(bucket, key) for bucket, key in world.blobs.objects if not is_marker(bucket, key)]
    return {(str(bucket), key) for bucket, key in objects if not parse_key(key)}


async def litter(world: World, bucket: Bucket, key: str) -> tuple[Bucket, str]:
    await world.blobs.put(bucket, key, world.upload.path, "image/jpeg")
    return bucket, key


async def test_images_in_every_state_keep_what_is_theirs(world: World) -> None:
    for status in ImageStatus:
        await world.image_in(status)
    before = left(world)

    found = await swept(world)

    assert left(world) == before
    assert (found.superfluous, found.without_object, found.foreign) == ([], [], 0)
    assert found.objects == len(before) == 6


async def test_orphaned_objects_are_removed(world: World) -> None:
    # given, between objects that are somebody's
    before_all = await litter(world, Bucket.RAW, str(uuid7()))
    done = await world.image_in(ImageStatus.COMPLETED)
    failed = await world.image_in(ImageStatus.FAILED)
    running = await world.image_in(ImageStatus.PROCESSING)
    stray = {
        before_all,
        await litter(world, Bucket.RAW, str(uuid7())),
        await litter(world, Bucket.PROCESSED, f"{uuid7()}/1"),
        await litter(world, Bucket.PROCESSED, f"{done.id}/7"),
        await litter(world, Bucket.PROCESSED, f"{failed.id}/1"),
    }
    # which may become its result yet
    kept = await litter(world, Bucket.PROCESSED, running.result_key)
    before = left(world)

    found = await swept(world)

    assert left(world) == before - stray
    assert kept in left(world)
    assert set(found.superfluous) == stray


@pytest.mark.parametrize("seed", range(10))
async def test_any_rows_beside_any_objects(world: World, monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    """However they fall into batches.

    What is right is said here without any order.
    """
    monkeypatch.setattr("worker.upkeep.survey.BATCH", 3)
    random = Random(seed)
    images = [await world.image_in(random.choice(list(ImageStatus))) for _ in range(random.randrange(12))]
    for image in random.sample(images, len(images) // 4):
        await world.images.mark_deleted(image.id, None, timedelta(0))
    for image_id in [
        *(image.id for image in images),
        *(uuid7() for _ in range(5)),
        UUID(int=0),
        UUID(int=(1 << 128) - 1),
    ]:
        for bucket, key in (
            (Bucket.RAW, f"{image_id}"),
            (Bucket.PROCESSED, f"{image_id}/1"),
            (Bucket.PROCESSED, f"{image_id}/10"),
        ):
            if random.random() < 0.5:
                await litter(world, bucket, key)
    for place in random.sample(sorted(world.blobs.objects), len(world.blobs.objects) // 4):
        del world.blobs.objects[place]
    rows = {str(image_id): row.job for image_id, row in world.images.rows.items()}
    before = left(world)

    def is_superfluous(bucket: str, key: str) -> bool:
        row = rows.get(key.partition("/")[0])
        if row is None:
            # of a deleted one, that is for the loop of deletions
            return UUID(key.partition("/")[0]) not in world.images.deletions
        if bucket == Bucket.RAW or not row.rendition.status.is_final:
            return False
        return row.rendition.result is None or row.rendition.result.key != key

    def is_whole(row: Job) -> bool:
        is_there = row.rendition.result is None or (Bucket.PROCESSED, row.rendition.result.key) in before
        return is_there and (Bucket.RAW, row.original.raw_key) in before

    found = await swept(world, however_many=True)

    assert left(world) == {place for place in before if not is_superfluous(*place)}
    final = [row for row in rows.values() if row.rendition.status.is_final]
    assert set(found.without_object) == {row.id for row in final if not is_whole(row)}
    assert found.objects == len(before)
    assert found.unknown == sum(is_superfluous(*place) for place in before)


async def test_a_dry_run_removes_nothing(world: World) -> None:
    stray = await litter(world, Bucket.RAW, str(uuid7()))
    key = dataclasses.replace(world.upload, idempotency_key="a key")
    await world.submit(key)
    world.let_pass(timedelta(days=2))

    found = await swept(world, dry_run=True)

    assert found.superfluous == [stray]
    assert stray in left(world)
    assert len(world.images.keys) == 1


async def test_objects_of_others_are_left(world: World) -> None:
    for key in ("README", str(uuid7()).upper(), f"{uuid7()}/1", f"{uuid7()}x"):
        await litter(world, Bucket.RAW, key)
    for key in (str(uuid7()), *(f"{uuid7()}/{attempt}" for attempt in ("one", "1/2", "0", "01", "-1", "١", ""))):
        await litter(world, Bucket.PROCESSED, key)

    found = await swept(world)

    assert (len(left(world)), found.foreign, found.superfluous) == (12, 12, [])


async def test_an_upload_whose_row_comes_during_the_grace_keeps_its_object(world: World) -> None:
    image = await world.submit()
    forgotten = await take_out(world.images, image.id)

    async def commit() -> None:
        await put_back(world.images, forgotten)

    found = await swept(world, meanwhile=commit)

    assert (Bucket.RAW, image.raw_key) in left(world)
    assert found.superfluous == []


async def test_an_image_that_is_sent_again_during_the_grace_keeps_its_new_result(world: World) -> None:
    failed = await world.image_in(ImageStatus.FAILED)
    old = await litter(world, Bucket.PROCESSED, failed.result_key)

    async def again() -> None:
        await world.images.retry_failed(failed.id)
        await world.process(failed)

    await swept(world, meanwhile=again)

    image = await world.images.get(failed.id)
    assert image
    assert image.result
    assert (Bucket.PROCESSED, image.result.key) in left(world)
    assert old not in left(world)


async def test_stopping_during_the_grace_removes_nothing(world: World) -> None:
    stray = await litter(world, Bucket.RAW, str(uuid7()))

    async def stopped(_: float) -> bool:
        return False

    found = await sweep(world.ports, GRACE, stopped)

    assert stray in left(world)
    assert found.superfluous == []


async def test_a_database_that_knows_hardly_anything_is_not_believed(world: World) -> None:
    for _ in range(FEW + 1):
        await litter(world, Bucket.RAW, str(uuid7()))
    await world.submit()

    found = await swept(world)
    assert found.is_doubtful
    assert len(left(world)) == FEW + 2

    # unless somebody says so
    found = await swept(world, however_many=True)
    assert not found.is_doubtful
    assert len(left(world)) == 1


async def test_sweep_refuses_large_unknown_bucket(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("worker.upkeep.survey.MAX_FINDINGS", FEW)
    for _ in range(3 * FEW):
        await litter(world, Bucket.RAW, str(uuid7()))

    found = await swept(world)
    assert found.is_doubtful
    assert len(left(world)) == 3 * FEW

    # and where somebody says so, as many as one run removes
    await swept(world, however_many=True)
    assert len(left(world)) == 2 * FEW


async def test_objects_of_others_do_not_speak_for_the_database(world: World) -> None:
    for number in range(FEW + 1):
        await litter(world, Bucket.RAW, str(uuid7()))
        await litter(world, Bucket.RAW, f"somebody-elses-{number}")

    assert (await swept(world)).is_doubtful


async def test_a_final_image_whose_object_is_gone_is_told_and_left(world: World) -> None:
    without_raw = await world.image_in(ImageStatus.FAILED)
    without_result = await world.image_in(ImageStatus.COMPLETED)
    await world.image_in(ImageStatus.COMPLETED)
    assert without_result.rendition.result
    del (
        world.blobs.objects[Bucket.RAW, without_raw.original.raw_key],
        world.blobs.objects[Bucket.PROCESSED, without_result.rendition.result.key],
    )

    found = await swept(world)

    assert set(found.without_object) == {without_raw.id, without_result.id}
    assert len(world.images.rows) == 3


async def test_an_image_deleted_during_the_grace_period_is_not_reported(world: World) -> None:
    image = await world.image_in(ImageStatus.COMPLETED)
    del world.blobs.objects[Bucket.RAW, image.original.raw_key]

    found = await swept(world, meanwhile=lambda: delete_image(world.ports, ALICE, image.id))

    assert found.without_object == []


async def test_keys_whose_time_is_over_are_dropped(world: World) -> None:
    await world.submit(dataclasses.replace(world.upload, idempotency_key="old"))
    world.let_pass(timedelta(hours=25))
    await world.submit(dataclasses.replace(world.upload, idempotency_key="new"))

    found = await swept(world)

    assert found.keys_expired == 1
    assert [text for _, text in world.images.keys] == ["new"]


@pytest.mark.slow
@pytest.mark.parametrize("after", [False, True], ids=["before", "after"])
async def test_whichever_call_fails_nothing_but_the_superfluous_goes(tmp_path: Path, *, after: bool) -> None:
    names = set()
    for call in count(1):
        world = World(tmp_path)
        images = [await world.image_in(status) for status in ImageStatus]
        strays = {await litter(world, Bucket.RAW, str(uuid7())), await litter(world, Bucket.PROCESSED, f"{uuid7()}/1")}
        before = left(world)
        failing = Failing(world.ports, call, after=after)
        if failing.at is None and call > 1 and not await _fails(world, failing):
            break
        names.add(failing.at)
        assert before - left(world) <= strays, failing.at
        # and the next run removes the rest
        await swept(world)
        assert left(world) == before - strays, failing.at
        assert len(world.images.rows) == len(images)
    assert names >= {"upkeep.scan", "upkeep.forget_expired_keys", "images.job", "blobs.delete", "blobs.keys"}


async def _fails(world: World, failing: Failing) -> bool:
    try:
        await swept(world, failing.ports)
    except Unavailable:
        return True
    return failing.at is not None


@pytest.mark.slow
async def test_wherever_an_image_is_uploaded_deleted_or_processed_meanwhile_it_keeps_what_is_its_own(
    tmp_path: Path,
) -> None:
    for call in count(1):
        world = World(tmp_path)
        deleted, processed = await world.image_in(ImageStatus.COMPLETED), await world.image_in(ImageStatus.QUEUED)
        stray = await litter(world, Bucket.RAW, str(uuid7()))
        uploaded: list[Image] = []

        async def meanwhile(
            world: World = world,
            deleted: Image = deleted,
            processed: Image = processed,
            uploaded: list[Image] = uploaded,
        ) -> None:
            uploaded.append(await world.submit())
            await delete_image(world.ports, ALICE, deleted.id)
            await world.process(processed)

        disturbed = Disturbed(world.ports, call, meanwhile)
        await swept(world, disturbed.ports)
        if disturbed.at is None:
            break
        row = await world.images.get(processed.id)
        assert row
        assert row.result
        own = {
            (str(Bucket.RAW), uploaded[0].raw_key),
            (str(Bucket.RAW), row.raw_key),
            (str(Bucket.PROCESSED), row.result.key),
        }
        assert own == left(world) - {stray}, disturbed.at
    assert call > 5


async def test_images_are_deleted_when_they_were_kept_for_long_enough(world: World) -> None:
    old = await world.image_in(ImageStatus.COMPLETED)
    unfinished = await world.image_in(ImageStatus.QUEUED)
    for row in (old, unfinished):
        await set_image_columns(world.images, row.id, created_at=row.created_at - timedelta(days=31))
        await set_job_columns(world.images, row.id, created_at=row.created_at - timedelta(days=31))
    await world.cache.put(image_of([old]))
    young = await world.image_in(ImageStatus.FAILED)

    assert await expire_images(world.ports, timedelta(days=30)) == 1
    await finish_due_deletions(world.ports)

    assert await world.remains(old) == []
    assert set(world.images.rows) == {unfinished.id, young.id}


async def test_no_image_is_deleted_because_the_databases_clock_is_ahead(world: World) -> None:
    row = await world.image_in(ImageStatus.COMPLETED)
    world.let_pass(timedelta(days=31))
    assert await expire_images(world.ports, timedelta(days=30)) == 0
    assert await world.images.job(row.id) == row


async def test_only_one_worker_sweeps_at_a_time(world: World) -> None:
    policy = UpkeepPolicy(
        sweep_every=timedelta(hours=1),
        grace=timedelta(0),
        keep_events_for=timedelta(days=7),
    )
    pauses = 0

    async def pause(_: float) -> bool:
        nonlocal pauses
        pauses += 1
        return True

    for _ in range(3):
        await litter(world, Bucket.RAW, str(uuid7()))
        await sweep_if_due(world.ports, policy, pause)
    assert pauses == 1

    world.let_pass(timedelta(hours=1))
    await sweep_if_due(world.ports, policy, pause)
    assert pauses == 2
    assert left(world) == set()


async def test_rows_without_an_object_are_reported_until_the_count_is_stale(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    image = await world.image_in(ImageStatus.FAILED)
    del world.blobs.objects[Bucket.RAW, image.original.raw_key]
    policy = UpkeepPolicy(sweep_every=timedelta(hours=1), grace=timedelta(0), keep_events_for=timedelta(days=7))

    async def pause(_: float) -> bool:
        return True

    def told() -> float:
        value = REGISTRY.get_sample_value("image_processor_rows_without_object")
        assert value is not None
        return value

    await sweep_if_due(world.ports, policy, pause)
    assert told() == 1
    # when it is another worker's turn from now on
    now = time.monotonic()
    monkeypatch.setattr(time, "monotonic", lambda: now + 3 * 3600)
    assert math.isnan(told())


async def test_a_full_store_is_swept(world, monkeypatch):
    async def full():
        raise Full("object store", "no room")

    async def pause(_):
        return True

    monkeypatch.setattr(world.blobs, "check", full)
    await litter(world, Bucket.RAW, str(uuid7()))
    policy = UpkeepPolicy(sweep_every=timedelta(hours=1), grace=timedelta(0), keep_events_for=timedelta(days=7))

    await sweep_if_due(world.ports, policy, pause)

    assert left(world) == set()


async def test_an_outage_puts_the_upkeep_off(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    async def unavailable(*_: object) -> bool:
        raise Unavailable("database", "away")

    monkeypatch.setattr(world.images, "claim_chore", unavailable)
    policy = UpkeepPolicy(sweep_every=timedelta(hours=1), grace=timedelta(0), keep_events_for=timedelta(days=7))

    async def pause(_: float) -> bool:
        raise AssertionError

    await do_chores(world.ports, policy)
    await sweep_if_due(world.ports, policy, pause)


@pytest.mark.slow
async def test_a_sweep_of_many_rows_leaves_time_for_pictures(world: World) -> None:
    for _ in range(200):
        await world.submit()
    sweeping = asyncio.create_task(swept(world))
    for _ in range(20):  # as often as a picture waits for a service
        await asyncio.sleep(0)
    assert not sweeping.done()
    assert (await sweeping).objects == 200


@pytest.mark.parametrize("uploads_since", [0, 30])
@pytest.mark.parametrize("has_result", [True, False])
async def test_a_new_database_does_not_empty_a_small_installation(world, uploads_since, has_result):
    earlier = uuid7() if has_result else UUID(int=uuid7().int - (25 * 3600 * 1000 << 80))
    await litter(world, Bucket.RAW, str(earlier))
    if has_result:
        await litter(world, Bucket.PROCESSED, f"{earlier}/1")
    for _ in range(uploads_since):
        await world.submit()
    before = left(world)

    assert (await swept(world)).is_doubtful
    assert left(world) == before

    await swept(world, however_many=True)
    assert len(left(world)) == uploads_since


async def record(world, variant):
    await world.ports.variants.record("shop", {variant: VariantUse(1, datetime.now(UTC))}, 1, 10 * FEW * FEW)


async def variant_of(world, image_id, width, *, is_recorded=True):
    variant = VariantId.of(image_id, f"resize:{width}")
    await litter(world, Bucket.PROCESSED, variant.key)
    if is_recorded:
        await record(world, variant)
    return variant


@pytest.mark.parametrize("dry_run", [False, True])
async def test_variants_go_without_their_image_or_their_record(world, monkeypatch, dry_run):
    monkeypatch.setattr("worker.upkeep.survey.BATCH", 1)
    monkeypatch.setattr("worker.upkeep.survey.VARIANTS_AT_ONCE", 2)
    first, deleted, last = [(await world.image_in(ImageStatus.COMPLETED)).id for _ in range(3)]
    kept = [await variant_of(world, image, width) for image in (first, last) for width in (1, 2, 3)]
    late, unrecorded = [await variant_of(world, last, width, is_recorded=False) for width in (4, 5)]
    orphan = await variant_of(world, deleted, 1)
    with monkeypatch.context() as as_an_earlier_release:
        as_an_earlier_release.setattr(world.ports.variants, "of_image", lambda _: asyncio.sleep(0, []))
        await delete_image(world.ports, ALICE, deleted)
    before = left(world)

    found = await swept(world, meanwhile=lambda: record(world, late), dry_run=dry_run)

    gone = [(Bucket.PROCESSED, each.key) for each in (orphan, unrecorded)]
    assert (found.superfluous, found.variants_forgotten, found.foreign) == (gone, 1, 0)
    assert left(world) == before - set(() if dry_run else gone)
    assert set(await world.ports.upkeep.scan_variants(None, 99)) == {*kept, late, *([orphan] if dry_run else [])}


async def test_stray_variants_cause_no_doubt(world):
    failed_upload = uuid7()
    await litter(world, Bucket.RAW, str(failed_upload))
    for width in range(2 * FEW):
        await variant_of(world, failed_upload, width, is_recorded=False)

    assert ((await swept(world)).is_doubtful, left(world)) == (False, set())


async def test_variants_hide_no_wrong_database(world):
    image = await world.image_in(ImageStatus.COMPLETED)
    for width in range(11 * FEW):
        await litter(world, Bucket.PROCESSED, VariantId.of(image.id, f"resize:{width}").key)
    for _ in range(FEW + 1):
        await litter(world, Bucket.RAW, str(uuid7()))
    before = left(world)

    assert ((await swept(world)).is_doubtful, left(world)) == (True, before)


async def test_objects_and_variants_stay_in_a_shared_bucket(world):
    await litter(world, Bucket.RAW, str(uuid7()))
    await variant_of(world, uuid7(), 1, is_recorded=False)

    async def is_shared(*, refresh=False):
        return True

    world.blobs.is_shared = is_shared
    await swept(world)

    assert len(left(world)) == 2


async def test_a_variant_that_is_recorded_during_the_grace_stays(world):
    image = await world.image_in(ImageStatus.COMPLETED)
    late = await variant_of(world, image.id, 1, is_recorded=False)

    await swept(world, meanwhile=lambda: record(world, late))

    assert await world.ports.upkeep.scan_variants(None, 99) == [late]
    assert (Bucket.PROCESSED, late.key) in left(world)


async def test_a_variant_keeps_its_record_if_its_image_appears_during_the_grace(world):
    image = await world.image_in(ImageStatus.COMPLETED)
    variant = await variant_of(world, image.id, 1)
    forgotten = await take_out(world.images, image.id)

    async def commit():
        await put_back(world.images, forgotten)

    found = await swept(world, meanwhile=commit, however_many=True)

    assert found.variants_forgotten == 0
    assert await world.ports.upkeep.scan_variants(None, 99) == [variant]


async def test_a_doubtful_sweep_names_what_it_has_seen(world):
    damaged = await world.image_in(ImageStatus.FAILED)
    del world.blobs.objects[Bucket.RAW, damaged.original.raw_key]
    unknown = {await litter(world, Bucket.RAW, str(uuid7())) for _ in range(FEW + 1)}

    found = await swept(world)

    assert found.is_doubtful
    assert set(found.superfluous) == unknown
    assert (found.without_object, found.damaged_images) == ([damaged.id], {damaged.id})


async def test_removals_overlap(world):
    await world.image_in(ImageStatus.COMPLETED)
    strays = [await litter(world, Bucket.RAW, str(uuid7())) for _ in range(20)]
    world.blobs.delete = deletes = Overlaps(world.blobs.delete)

    assert (await swept(world)).superfluous == sorted(strays)
    assert (deletes.calls, deletes.peak) == (20, 8)
