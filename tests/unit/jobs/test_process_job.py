"""Carrying out a job: the row ends in its next state, whatever goes wrong on the way."""

import asyncio
import dataclasses
import errno
import json
from contextlib import aclosing
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest
import structlog
from prometheus_client import REGISTRY
from structlog.testing import capture_logs

from common.domain.images.image import Image, Priority
from common.domain.images.rendition import AskedBy, FailureCode, ImageStatus, Result
from common.domain.jobs import abilities
from common.domain.jobs.job import Job, RetryPolicy
from common.domain.jobs.message import JobMessage, decode
from common.domain.jobs.report import Tally
from common.errors import ImageNotFound, InvalidProcessing, PictureRefused, RenderInterrupted, Unavailable
from common.observability.tracing import span
from common.ports.blob_store import Bucket
from common.ports.renderer import FACE_MODELS
from gateway.images.delete_image import delete_image
from gateway.images.get_image import get_image
from tests.support.rows import builders
from tests.support.rows.builders import failed_image, image_of, rendition_of
from tests.support.rows.caches import known
from tests.support.rows.stored_rows import forget_messages, set_image_columns
from tests.support.spans import recorded
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds import world as worlds
from tests.support.worlds.job_runner import process_job
from tests.support.worlds.world import ALICE, BOB, DISPATCH, LEASE, RETRY, STALE
from worker.jobs import claimed_image, end_attempt
from worker.jobs.dispatch_due import BATCH, HOLD, DispatchPolicy, dispatch_due
from worker.jobs.policy import ProcessPolicy

POLICY = ProcessPolicy(lease=LEASE, retry=RETRY, stale_after=STALE)


class World(worlds.World):
    """With one uploaded picture in it, that nobody has published yet."""

    image: Job

    @property
    def job(self) -> JobMessage:
        return JobMessage(job_id=self.image.id, request_id=self.image.request_id)

    async def process_it(self) -> Image | None:
        return await self.process(self.image)

    def dead(self) -> list[Any]:
        return list(self.queue.dead_letters)


@pytest.fixture
async def world(tmp_path: Path) -> World:
    world = World(tmp_path)
    world.image = await world.image_in(ImageStatus.UPLOADED)
    # what the gateway published is lost
    await (await anext(world.queue.deliveries(1))).ack()
    return world


async def test_a_picture_is_rendered_stored_and_completed(world: World) -> None:
    image = await world.process_it()

    assert image is not None
    assert (image.status, image.attempts, image.failure) == (ImageStatus.COMPLETED, 1, None)
    assert image.result is not None
    assert image.result.key.startswith(f"{image.id}/1")
    assert world.blobs.objects[Bucket.PROCESSED, image.result.key] == world.renderer.content


async def test_the_cache_never_shows_the_state_before(world: World) -> None:
    await world.cache.put(image_of([world.image]))

    image = await world.process_it()

    assert image is not None
    assert await known(world.cache, image.id) == image
    await world.cache.put(image_of([world.image]))
    assert await known(world.cache, image.id) == image, "a slow reader put the old state back"


@pytest.mark.parametrize(("render_seconds", "cached"), [(0.1, ["completed"]), (1, ["processing", "completed"])])
@in_virtual_time
async def test_only_a_slow_job_is_cached_as_processing(tmp_path, monkeypatch, render_seconds, cached):
    world = worlds.World(tmp_path)
    image = await world.submit()
    put = AsyncMock(wraps=world.cache.put)
    monkeypatch.setattr(world.cache, "put", put)
    world.renderer.meanwhile = lambda: asyncio.sleep(render_seconds)

    await world.process(image)
    await asyncio.sleep(1)

    assert [call.args[0].status for call in put.call_args_list] == cached


async def test_announcing_a_completion_does_not_overwrite_a_later_deletion(world: World) -> None:
    """A deletion between the completion and its announcement."""
    complete = world.images.complete

    async def complete_and_see_it_deleted(*arguments) -> Image | None:
        completed = await complete(*arguments)
        await world.cache.put(dataclasses.replace(image_of([world.image]), version=100, deleted=True))
        return completed

    world.images.complete = complete_and_see_it_deleted  # type: ignore[method-assign]

    assert await world.process_it() is not None

    assert await known(world.cache, world.image.id) is None


async def test_a_job_done_twice_changes_nothing(world: World) -> None:
    first = await world.process_it()

    assert await world.process_it() == first
    assert world.renderer.calls == 1


async def test_a_picture_that_cannot_be_rendered_fails_at_once_with_a_dead_letter(world: World) -> None:
    world.renderer.error = PictureRefused(FailureCode.CORRUPT_IMAGE, "The file is damaged.")

    image = await world.process_it()

    assert image is not None
    assert image.status is ImageStatus.FAILED
    assert image.failure is not None
    assert (image.failure.code, image.failure.detail, image.attempts) == (
        FailureCode.CORRUPT_IMAGE,
        "The file is damaged.",
        1,
    )
    assert len(world.dead()) == 1
    assert await world.images.take_due(10, LEASE) == []


async def test_an_image_whose_turn_it_is_has_its_own_log_and_trace(world: World) -> None:
    # given a message of alice's that is left over, while bob's image waits
    await world.process_it()
    with recorded() as recorder:
        with span("upload of bob", "server"):
            first = await world.submit(dataclasses.replace(world.upload, request_id="request-of-bob"), principal=BOB)
        world.let_pass(LEASE)
        seen: list[dict[str, Any]] = []

        async def observe() -> None:
            seen.append(structlog.contextvars.get_contextvars())

        world.renderer.meanwhile = observe
        await process_job(
            world.ports, world.renderer, POLICY, dataclasses.replace(world.job, queue=Priority.HIGH), world.claimer
        )

    found = await world.images.get(first.id)
    assert found is not None
    assert found.status is ImageStatus.COMPLETED
    assert seen == [{"image_id": str(first.id), "request_id": "request-of-bob"}]
    assert "process" in {each.name for each in recorder.of("upload of bob")}


async def submitted_several(world: World, content: bytes = b"good") -> Image:
    return await world.submit(world.upload_of(content, further=("resize:7", "resize:8")))


async def test_all_renditions_are_made_from_one_download(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    image = await submitted_several(world)
    fetch = world.blobs.read
    fetched = []

    async def counted(*arguments: Any) -> bytes:
        fetched.append(arguments)
        return await fetch(*arguments)

    monkeypatch.setattr(world.blobs, "read", counted)

    done = await world.process(image)

    assert done is not None
    assert done.status is ImageStatus.COMPLETED
    assert [row.status for row in done.renditions] == [ImageStatus.COMPLETED] * 3
    assert {(row.attempts, row.result is not None) for row in done.renditions} == {(1, True)}
    assert len(fetched) == 1
    assert world.renderer.shared == [[row.processing for row in done.renditions]]
    assert await known(world.cache, image.id) == done


async def test_a_links_rendition_is_not_cached_but_wakes_waiters(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    upload = await world.process_it()
    assert upload is not None
    requested = rendition_of(upload, "resize:7", sha256=upload.sha256, asked_by=AskedBy.LINK)
    await world.images.add_rendition(requested, None, HOLD, 10)
    cached: list[Image] = []

    async def put(image: Image) -> None:
        cached.append(image)

    monkeypatch.setattr(world.cache, "put", put)

    with world.notifier.subscribe(upload.id) as changed:
        await world.process(requested)

    made = await world.images.job(requested.id)
    assert made is not None
    assert made.rendition.status is ImageStatus.COMPLETED
    assert changed.is_set()
    assert cached == []


async def test_an_animation_is_not_shared_and_neither_is_a_picture_with_one_rendition(world: World) -> None:
    animation = await submitted_several(world)
    await set_image_columns(world.images, animation.id, frames=2)

    await world.process(animation)
    await world.process_it()

    assert world.renderer.calls == 4
    assert world.renderer.shared == []


async def test_a_rendition_that_fails_leaves_the_others_alone(world: World) -> None:
    image = await submitted_several(world)

    async def refuse_the_second() -> None:
        world.renderer.error = (
            PictureRefused(FailureCode.LIMIT_EXCEEDED, "Too large.") if world.renderer.calls == 2 else None
        )

    world.renderer.meanwhile = refuse_the_second

    done = await world.process(image)

    assert done is not None
    assert [row.status for row in done.renditions] == [ImageStatus.COMPLETED, ImageStatus.FAILED, ImageStatus.COMPLETED]
    assert done.status is ImageStatus.FAILED
    assert len(world.dead()) == 1


async def test_small_files_need_no_temporary_folder(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    image = await submitted_several(world)
    monkeypatch.setattr("tempfile.tempdir", "/no/such/folder")

    done = await world.process(image)

    assert done.status is ImageStatus.COMPLETED


async def test_results_that_cannot_be_stored_do_not_pile_up_on_the_disk(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("common.usecases.fetch_file.IN_MEMORY_BYTES", 0)
    image = await submitted_several(world)
    results = []
    files = []

    async def unavailable(_bucket: Bucket, _key: str, result: Path, _content_type: str, **_) -> None:
        results.append(result)
        files.append(sum(map(Path.exists, results)))
        raise Unavailable("object store", "away")

    monkeypatch.setattr(world.blobs, "put", unavailable)

    await world.process(image)

    assert files == [1, 1, 1]


async def test_a_worker_that_stops_gives_all_renditions_back(world: World) -> None:
    image = await submitted_several(world)
    world.renderer.error = asyncio.CancelledError()

    with pytest.raises(asyncio.CancelledError):
        await world.process(image)

    released = await world.images.get(image.id)
    assert released is not None
    assert {(row.status, row.attempts - world.images.rows[row.id].job.outages) for row in released.renditions} == {
        (ImageStatus.QUEUED, 0)
    }
    assert len(await world.images.take_due(10, HOLD)) == 3


@in_virtual_time
async def test_renditions_that_take_long_are_left_while_others_wait(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(claimed_image, "TIME_SLICE_SECONDS", 0)
    alone = await world.process(await submitted_several(world))
    image = await submitted_several(world)
    await world.submit(principal=BOB)

    done = await world.process(image)

    assert alone is not None
    assert alone.status is ImageStatus.COMPLETED
    assert done is not None
    assert [row.status for row in done.renditions] == [ImageStatus.COMPLETED, ImageStatus.QUEUED, ImageStatus.QUEUED]


@pytest.mark.parametrize("is_left_by", ["a worker", "a gateway"])
@in_virtual_time
async def test_links_and_their_owners_renditions_get_a_message_each(
    world: World, monkeypatch: pytest.MonkeyPatch, is_left_by: str
) -> None:
    monkeypatch.setattr(claimed_image, "TIME_SLICE_SECONDS", 0)
    upload = await world.process_it()
    assert upload is not None
    requesters = (AskedBy.LINK, AskedBy.LINK, AskedBy.NAME)
    rows = [
        rendition_of(upload, f"resize:{10 + at}", sha256=upload.sha256, asked_by=requester)
        for at, requester in enumerate(requesters)
    ]
    for row in rows:
        await world.images.add_rendition(row, None, timedelta(0), 10)
    await world.submit(principal=BOB)
    monkeypatch.setattr(world.queue, "publish", publish := AsyncMock(wraps=world.queue.publish))

    await (world.process(rows[0]) if is_left_by == "a worker" else dispatch_due(world.ports, Tally(), DISPATCH))

    sent = {call.args[0].job_id for call in publish.call_args_list}
    assert sorted(row.rendition.asked_by for row in rows if row.id in sent) == [AskedBy.LINK, AskedBy.NAME]


@in_virtual_time
async def test_renditions_that_were_left_do_not_wait_for_the_dispatcher(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(claimed_image, "TIME_SLICE_SECONDS", 0)
    image = await submitted_several(world)
    of_bob = await world.submit(principal=BOB)

    await world.work()

    assert (await get_image(world.ports, ALICE, image.id)).status is ImageStatus.COMPLETED
    assert (await get_image(world.ports, BOB, of_bob.id)).status is ImageStatus.COMPLETED


@pytest.mark.parametrize(("asked_by", "made"), [(AskedBy.NAME, 3), (AskedBy.LINK, 1)])
@in_virtual_time
async def test_renditions_for_links_give_way_to_their_owners_other_images(
    world: World, monkeypatch: pytest.MonkeyPatch, asked_by: AskedBy, made: int
) -> None:
    monkeypatch.setattr(claimed_image, "TIME_SLICE_SECONDS", 0)
    upload = await world.process_it()
    assert upload is not None
    rows = [rendition_of(upload, f"resize:{width}", sha256=upload.sha256, asked_by=asked_by) for width in (10, 11, 12)]
    for row in rows:
        await world.images.add_rendition(row, None, HOLD, 10)
    await world.submit(world.upload_of(b"good", priority=Priority.NORMAL))

    # when
    await process_job(world.ports, world.renderer, POLICY, JobMessage(job_id=rows[0].id, request_id=""), world.claimer)

    # then
    assert sum(world.images.rows[row.id].job.rendition.status.is_final for row in rows) == made


@in_virtual_time
async def test_an_images_links_give_way_to_a_newer_link(world, monkeypatch):
    monkeypatch.setattr(claimed_image, "TIME_SLICE_SECONDS", 0)
    upload = await world.process_it()
    *crawled, visited = [
        rendition_of(upload, f"resize:{10 + at}", sha256=upload.sha256, asked_by=AskedBy.LINK) for at in range(4)
    ]
    for row in crawled:
        await world.images.add_rendition(row, None, HOLD, 10)
    world.renderer.meanwhile = lambda: world.images.add_rendition(visited, None, HOLD, 10)

    await world.process(crawled[0])

    assert [world.images.rows[row.id].job.rendition.status.is_final for row in crawled] == [True, False, False]
    assert (await world.images.claim_next(LEASE)).id == visited.id


@pytest.mark.parametrize("others_wait", [False, True])
@in_virtual_time
async def test_a_new_link_takes_its_images_old_links_along_only_if_nothing_waits(world, others_wait):
    upload = await world.process_it()
    link = {"sha256": upload.sha256, "asked_by": AskedBy.LINK}
    rows = [
        rendition_of(upload, f"resize:{age}", created_at=world.now - timedelta(seconds=age), **link)
        for age in (30, 3, 2)
    ]
    for row in rows:
        await world.images.add_rendition(row, None, HOLD, 10)
    if others_wait:
        await world.submit(principal=BOB)

    await world.process(rows[-1])

    assert [world.images.rows[row.id].job.rendition.status.is_final for row in rows] == [not others_wait, True, True]


async def test_an_owners_renditions_are_made_before_those_for_links(world: World) -> None:
    upload = await world.process_it()
    assert upload is not None
    requesters = (AskedBy.LINK, AskedBy.NAME, AskedBy.NAME)
    rows = [
        rendition_of(upload, f"resize:{10 + at}", sha256=upload.sha256, asked_by=requester)
        for at, requester in enumerate(requesters)
    ]
    for row in rows:
        await world.images.add_rendition(row, None, HOLD, 10)
    done: list[list[bool]] = []

    async def observe() -> None:
        done.append([world.images.rows[row.id].job.rendition.status.is_final for row in rows])

    world.renderer.meanwhile = observe

    await world.process(rows[1])

    assert done[-1] == [False, True, True]


@in_virtual_time
async def test_a_picture_that_was_slow_to_decode_is_not_decoded_again_for_its_other_renditions(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given that it is Bob's turn once the picture is decoded
    async def decode_slowly(*_: object) -> None:
        await asyncio.sleep(0.3)

    monkeypatch.setattr(claimed_image, "TIME_SLICE_SECONDS", 0.2)
    monkeypatch.setattr(world.renderer, "share", decode_slowly)
    image = await submitted_several(world)
    await world.submit(principal=BOB)

    done = await world.process(image)

    assert done is not None
    assert done.status is ImageStatus.COMPLETED


async def test_a_rendition_that_this_version_cannot_read_does_not_stop_the_others(world: World) -> None:
    image = await world.submit(world.upload_of(b"good", further=("resize:1",)))
    await world.images.add_rendition(rendition_of(image, "step-of-the-future"), "new", STALE, 10)

    done = await world.process(image)

    assert done is not None
    assert [row.status for row in done.renditions] == [ImageStatus.COMPLETED, ImageStatus.COMPLETED, ImageStatus.QUEUED]


async def test_a_missing_upload_fails_at_once(world: World) -> None:
    await world.blobs.delete(Bucket.RAW, world.image.original.raw_key)

    image = await world.process_it()

    assert image is not None
    assert image.failure is not None
    assert image.failure.code is FailureCode.SOURCE_MISSING


async def test_an_upload_that_changed_in_the_store_is_not_rendered(world: World) -> None:
    content = world.blobs.objects[Bucket.RAW, world.image.original.raw_key]
    world.blobs.objects[Bucket.RAW, world.image.original.raw_key] = content[:-1]

    first = await world.process_it()

    assert first is not None
    assert first.status is ImageStatus.QUEUED
    assert world.renderer.calls == 0

    # where it is itself again, all is well; else it fails, and it is not the picture that is blamed
    world.blobs.objects[Bucket.RAW, world.image.original.raw_key] = b"another picture"
    second = await world.process_it()
    assert second is not None
    assert second.failure is not None
    assert second.failure.code is FailureCode.SOURCE_MISSING
    assert world.renderer.calls == 0


@pytest.mark.parametrize("is_large", [False, True], ids=["in memory", "on disk"])
async def test_an_upload_that_grew_in_the_store_is_not_rendered(
    world: World, monkeypatch: pytest.MonkeyPatch, is_large: bool
) -> None:
    if is_large:
        monkeypatch.setattr("common.usecases.fetch_file.IN_MEMORY_BYTES", 0)
    world.blobs.objects[Bucket.RAW, world.image.original.raw_key] += b"!"

    for _ in range(RETRY.max_attempts):
        image = await world.process_it()

    assert world.renderer.calls == 0
    assert image.failure.code is FailureCode.SOURCE_MISSING


async def test_a_crash_of_the_renderer_costs_an_attempt_until_they_are_used_up(world: World) -> None:
    world.renderer.error = RenderInterrupted(FailureCode.ATTEMPTS_EXHAUSTED, "The renderer crashed.")

    first = await world.process_it()
    second = await world.process_it()

    assert first is not None
    assert second is not None
    assert (first.status, second.status) == (ImageStatus.QUEUED, ImageStatus.FAILED)
    assert second.failure is not None
    assert (second.failure.code, second.attempts) == (FailureCode.ATTEMPTS_EXHAUSTED, 2)
    assert len(world.dead()) == 1


async def test_an_outage_does_not_use_up_the_pictures_own_attempts(world: World) -> None:
    world.renderer.error = Unavailable("object store", "away")

    for _ in range(2):
        image = await world.process_it()
        assert image is not None
        assert image.status is ImageStatus.QUEUED
    world.renderer.error = None
    image = await world.process_it()

    assert image is not None
    assert (image.status, image.attempts, world.images.rows[image.id].job.outages) == (ImageStatus.COMPLETED, 3, 2)


async def test_an_outage_on_the_last_attempt_does_not_fail_the_picture(world: World) -> None:
    world.renderer.error = RenderInterrupted(FailureCode.ATTEMPTS_EXHAUSTED, "The renderer crashed.")
    for _ in range(RETRY.max_attempts - 1):
        await world.process_it()

    world.renderer.error = Unavailable("object store", "away")
    after_outage = await world.process_it()
    world.renderer.error = None
    done = await world.process_it()

    assert (after_outage.status, after_outage.attempts) == (ImageStatus.QUEUED, RETRY.max_attempts)
    assert done.status is ImageStatus.COMPLETED


async def test_a_full_disk_in_the_worker_is_an_outage(world: World) -> None:
    world.renderer.error = OSError(errno.ENOSPC, "No space left on device")
    before = program_errors()

    image = await world.process_it()

    assert image is not None
    assert world.images.rows[image.id].job.last_error is not None
    assert (image.status, world.images.rows[image.id].job.outages) == (ImageStatus.QUEUED, 1)
    assert world.images.rows[image.id].job.last_error.detail == "The disk of the worker was full."
    assert program_errors() == before


async def test_an_outage_without_end_ends_too(world: World) -> None:
    world.renderer.error = Unavailable("object store", "away")

    for _ in range(RETRY.max_outages):
        image = await world.process_it()

    assert image is not None
    assert image.failure is not None
    assert image.failure.code is FailureCode.ATTEMPTS_EXHAUSTED


async def test_a_mistake_in_the_program_is_logged_counted_and_not_the_pictures_fault(world: World) -> None:
    world.renderer.error = TypeError("function takes exactly 2 arguments (1 given)")
    before = program_errors()

    with capture_logs() as logs:
        for _ in range(RETRY.max_attempts):
            image = await world.process_it()

    assert image is not None
    assert (image.status, world.images.rows[image.id].job.outages) == (ImageStatus.QUEUED, RETRY.max_attempts)
    assert [line["exc_info"] for line in logs if line["log_level"] == "error"] == [
        world.renderer.error
    ] * RETRY.max_attempts
    assert program_errors() - before == RETRY.max_attempts

    # once the program is mended
    world.renderer.error = None
    image = await world.process_it()
    assert image is not None
    assert image.status is ImageStatus.COMPLETED


async def test_a_mistake_that_nobody_mends_ends_too_and_is_told_as_what_it_is(world: World) -> None:
    world.renderer.error = TypeError("function takes exactly 2 arguments (1 given)")

    for _ in range(RETRY.max_outages):
        image = await world.process_it()

    assert image is not None
    assert image.failure is not None
    assert image.failure.code is FailureCode.ATTEMPTS_EXHAUSTED
    assert "not to blame" in image.failure.detail


def program_errors() -> float:
    return REGISTRY.get_sample_value("image_processor_retries_total", {"reason": "program-error"}) or 0


async def test_a_worker_presumed_dead_cannot_overwrite(world: World) -> None:
    # given a render during which the lease ends and another worker takes over
    async def taken_over() -> None:
        await world.images.make_all_due()
        assert await world.images.claim(world.image.id, LEASE) is not None

    world.renderer.meanwhile = taken_over

    # when
    image = await world.process_it()

    # then the row is the other's, and the late result is gone
    assert image is not None
    assert (image.status, image.attempts, image.result) == (ImageStatus.PROCESSING, 2, None)
    assert [key for bucket, key in world.blobs.objects if bucket is Bucket.PROCESSED] == []


async def test_a_cancelled_job_gives_the_image_back_at_once(world: World) -> None:
    started = asyncio.Event()

    async def hang() -> None:
        started.set()
        await asyncio.Event().wait()

    world.renderer.meanwhile = hang
    task = asyncio.create_task(world.process_it())
    await started.wait()

    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task

    due = await world.images.take_due(10, LEASE)
    assert [(image.rendition.status, image.outages) for image in due] == [(ImageStatus.QUEUED, 1)]


async def test_the_lease_is_renewed_while_a_render_runs_long(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    renewed = asyncio.Event()
    renew = world.images.renew

    async def watched(*arguments: Any) -> bool:
        renewed.set()
        return await renew(*arguments)

    monkeypatch.setattr(world.images, "renew", watched)
    world.renderer.meanwhile = renewed.wait

    await process_job(
        world.ports,
        world.renderer,
        ProcessPolicy(lease=timedelta(seconds=0.03), retry=RETRY, stale_after=STALE),
        world.job,
        world.claimer,
    )

    image = await world.images.get(world.image.id)
    assert image is not None
    assert image.status is ImageStatus.COMPLETED


async def test_a_renewal_that_fails_is_tried_again(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    attempts, renew, renewed = 0, world.images.renew, asyncio.Event()

    async def fails_at_first(*arguments: Any) -> bool:
        nonlocal attempts
        attempts += 1
        if attempts == 1:
            raise Unavailable("database", "away")
        renewed.set()
        return await renew(*arguments)

    monkeypatch.setattr(world.images, "renew", fails_at_first)
    world.renderer.meanwhile = renewed.wait

    await process_job(
        world.ports,
        world.renderer,
        ProcessPolicy(lease=timedelta(seconds=0.03), retry=RETRY, stale_after=STALE),
        world.job,
        world.claimer,
    )

    assert (await get_image(world.ports, ALICE, world.image.id)).status is ImageStatus.COMPLETED


async def test_a_brief_database_outage_costs_no_attempt(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    # given
    outages, requeue = 0, world.images.requeue

    async def unavailable(*_: Any, **__: Any) -> None:
        raise Unavailable("database", "away")

    async def briefly_unavailable(*arguments: Any, **more: Any) -> Image | None:
        nonlocal outages
        outages += 1
        if outages < 3:
            raise Unavailable("database", "away")
        return await requeue(*arguments, **more)

    monkeypatch.setattr(end_attempt, "STORE_AGAIN_SECONDS", 0.001)
    monkeypatch.setattr(world.images, "requeue", briefly_unavailable)
    monkeypatch.setattr(world.images, "complete", unavailable)
    # when
    long_timeout = ProcessPolicy(lease=LEASE, retry=RETRY, stale_after=STALE, database_timeout=LEASE)
    await process_job(world.ports, world.renderer, long_timeout, world.job, world.claimer)
    # then
    image = await world.images.job(world.image.id)
    assert image is not None
    assert (image.rendition.status, image.rendition.attempts, image.outages) == (ImageStatus.QUEUED, 1, 1)


async def test_each_dead_letter_names_the_image_and_the_rendition(world):
    world.renderer.error = PictureRefused(FailureCode.CORRUPT_IMAGE, "The file is damaged.")
    await world.process_it()
    image = await world.submit(dataclasses.replace(world.upload, further=("flip",)))

    await world.work()

    letters = [json.loads(each.body) for each in world.dead()]
    assert {(each["image_id"], each["rendition"], each["job_id"]) for each in letters} == {
        (str(world.image.id), "default", str(world.image.id)),
        *((str(image.id), name, str(rendition.id)) for name, rendition in image.named().items()),
    }
    assert len(letters) == 3


async def test_a_dead_letter_that_could_not_be_sent_is_sent_by_the_dispatcher(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given a failure while the broker is unavailable
    world.renderer.error = PictureRefused(FailureCode.CORRUPT_IMAGE, "The file is damaged.")
    send = world.queue.publish_dead

    async def unavailable(*_: Any) -> None:
        raise Unavailable("queue", "away")

    monkeypatch.setattr(world.queue, "publish_dead", unavailable)
    image = await world.process_it()
    assert image is not None
    assert image.status is ImageStatus.FAILED
    assert world.dead() == []

    # when it is back
    monkeypatch.setattr(world.queue, "publish_dead", send)
    await world.images.make_all_due()
    await dispatch_due(world.ports, Tally(), DISPATCH)

    # then, once
    assert len(world.dead()) == 1
    assert await world.images.make_all_due() == 0


async def test_the_dispatcher_publishes_what_is_due_and_marks_it_queued(world: World) -> None:
    await world.images.make_all_due()

    await dispatch_due(world.ports, Tally(), DISPATCH)

    image = await world.images.get(world.image.id)
    assert image is not None
    assert image.status is ImageStatus.QUEUED
    assert await world.images.take_due(10, timedelta(0)) == []
    delivery = await anext(world.queue.deliveries(1))
    assert str(world.image.id) in delivery.body.decode()


async def test_a_queue_that_takes_nothing_holds_up_no_other(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    # given more than enough that is due before anything of high priority, and goes to a full queue
    normal = dataclasses.replace(world.upload, priority=Priority.NORMAL)
    for _ in range(BATCH // 2):
        await world.submit(normal)
    world.let_pass(timedelta(seconds=1))
    await world.submit()
    asked: list[Priority] = []

    async def full(job: JobMessage, priority: Priority) -> None:
        asked.append(priority)
        if priority is Priority.NORMAL:
            raise Unavailable("queue", "full")

    monkeypatch.setattr(world.queue, "publish", full)
    await forget_messages(world.images)
    await world.images.make_all_due()

    # when
    await dispatch_due(world.ports, Tally(), DISPATCH)

    # then, and the full queue was not asked again and again
    assert await world.images.take_due(2 * BATCH, timedelta(0)) == []
    assert (asked.count(Priority.HIGH), asked.count(Priority.NORMAL)) == (2, 1)
    world.let_pass(HOLD)
    assert {image.priority for image in await world.images.take_due(2 * BATCH, timedelta(0))} == {Priority.NORMAL}


async def test_dead_letters_that_nobody_takes_hold_up_no_images(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    async def unavailable(_: Image) -> None:
        raise Unavailable("queue", "images.dead is gone")

    monkeypatch.setattr(world.queue, "publish_dead", unavailable)
    await world.image_in(ImageStatus.FAILED)
    waiting = await world.image_in(ImageStatus.UPLOADED)
    await sent(world)
    await world.images.make_all_due()

    await dispatch_due(world.ports, Tally(), DISPATCH)

    assert waiting.id in [job.job_id for job in await sent(world)]


async def test_an_image_deleted_while_the_dispatcher_waits_is_not_seen_again(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given two images whose workers died, and a broker that doesn't respond
    other = await world.submit(dataclasses.replace(world.upload, priority=Priority.NORMAL))
    for each in (world.image, other):
        await world.images.claim(each.id, LEASE)
    world.let_pass(LEASE)

    async def silent(_: JobMessage, priority: Priority) -> None:
        if priority is Priority.HIGH:
            await delete_image(world.ports, ALICE, other.id)
            world.let_pass(timedelta(seconds=10))
        raise Unavailable("queue", "no answer")

    monkeypatch.setattr(world.queue, "publish", silent)

    # when
    await dispatch_due(world.ports, Tally(), DISPATCH)

    # then
    with pytest.raises(ImageNotFound):
        await get_image(world.ports, ALICE, other.id)


RESULT = Result(key="a/1", content_type="image/jpeg", size_bytes=1, sha256="", width=1, height=1)
DEADLY = DispatchPolicy(stale_after=STALE, retry=RetryPolicy(max_attempts=2, max_crashes=10))


async def test_a_picture_is_not_to_blame_for_workers_that_die(world: World) -> None:
    for _ in range(DEADLY.retry.max_crashes - 1):
        assert await world.images.claim(world.image.id, LEASE) is not None
        world.let_pass(LEASE)
        await dispatch_due(world.ports, Tally(), DEADLY)

    image = await world.process(world.image, retry=DEADLY.retry)

    assert image is not None
    assert image.status is ImageStatus.COMPLETED


async def test_a_picture_that_workers_die_of_fails_and_its_neighbours_do_not(world: World) -> None:
    killer = world.image
    neighbours = [await world.submit() for _ in range(3)]

    async def work_until_it_dies(jobs: list[JobMessage]) -> None:
        """Beside each other, and then alone what is to be alone.

        What is left is lost with the worker.
        """
        beside, alone = [[job for job in jobs if job.is_quarantined is is_alone] for is_alone in (False, True)]
        for together in (beside, *([job] for job in alone)):
            claimed = [await world.images.claim(job.job_id, LEASE) for job in together]
            if any(image is not None and image.id == killer.id for image in claimed):
                return
            for each in claimed:
                assert each is not None
                await world.images.complete(each.id, each.fence, RESULT)

    for _ in range(DEADLY.retry.max_crashes + 1):
        world.let_pass(STALE)
        await world.images.make_all_due()
        await dispatch_due(world.ports, Tally(), DEADLY)
        await work_until_it_dies(await sent(world))

    ends = [await world.images.get(image.id) for image in (killer, *neighbours)]
    assert [image and image.status for image in ends] == [ImageStatus.FAILED] + [ImageStatus.COMPLETED] * 3
    assert ends[0] is not None
    assert ends[0].failure is not None
    assert (ends[0].failure.code, "worker died" in ends[0].failure.detail) == (FailureCode.ATTEMPTS_EXHAUSTED, True)
    assert len(world.dead()) == 1


async def sent(world: World) -> list[JobMessage]:
    """All that is in the queue, and is gone from it then."""
    jobs = []
    async with aclosing(world.queue.deliveries(1)) as deliveries:
        while await world.waiting():
            delivery = await anext(deliveries)
            jobs.append(decode(delivery.body, delivery.request_id))
            await delivery.ack()
    return jobs


async def test_an_outage_while_dispatching_loses_nothing(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    await world.images.make_all_due()

    async def unavailable(*_: Any) -> None:
        raise Unavailable("queue", "away")

    monkeypatch.setattr(world.queue, "publish", unavailable)
    await dispatch_due(world.ports, Tally(), DISPATCH)
    monkeypatch.undo()

    world.let_pass(HOLD)
    await dispatch_due(world.ports, Tally(), DISPATCH)
    delivery = await anext(world.queue.deliveries(1))
    assert str(world.image.id) in delivery.body.decode()


@pytest.mark.parametrize("attempts", [1, 2, 10, 10_000])
def test_the_delay_grows_to_its_ceiling_and_no_further(attempts: int) -> None:
    policy = RetryPolicy(first_delay=timedelta(seconds=1), longest_delay=timedelta(minutes=5))
    ceiling = min(timedelta(minutes=5), timedelta(seconds=2 ** min(attempts - 1, 20)))

    delays = [policy.delay(failed_image(attempts=attempts)) for _ in range(300)]

    assert timedelta(0) <= min(delays)
    assert ceiling * 0.8 < max(delays) <= ceiling


@pytest.mark.parametrize(
    "lack",
    [
        Unavailable(FACE_MODELS, "not installed", lacking=abilities.FACE_MODELS),
        InvalidProcessing("the step `border`; no such step"),
    ],
)
async def test_a_job_waits_for_models_or_a_plugin_without_using_up_attempts(world, lack):
    world.renderer.error = lack
    for _ in range(RETRY.max_outages + 1):
        await world.process_it()
        await dispatch_due(world.ports, Tally(), DISPATCH)
    world.renderer.error = Unavailable("object store", "refused")
    assert (await world.process_it()).status is ImageStatus.QUEUED

    world.renderer.error = None
    assert (await world.process_it()).status is ImageStatus.COMPLETED


@in_virtual_time
async def test_running_and_waiting_renditions_keep_a_third_of_their_leases(tmp_path):
    world = worlds.World(tmp_path)
    left = []

    async def render_for_two_leases():
        for _ in range(20):
            await asyncio.sleep(LEASE.total_seconds() / 10)
            world.let_pass(LEASE / 10)
            left.extend(
                row.due - world.now
                for row in world.images.rows.values()
                if row.job.rendition.status is ImageStatus.PROCESSING
            )

    world.renderer.meanwhile = render_for_two_leases
    image = await world.process(await world.submit(world.upload_of(b"a picture", further=("resize:1",))))

    assert (image.status, len(left)) == (ImageStatus.COMPLETED, 60)
    assert min(left) >= LEASE / 3


def test_the_delay_doubles_with_each_attempt(monkeypatch):
    monkeypatch.setattr("random.random", lambda: 0.5)
    delays = [RetryPolicy().delay(builders.job(attempts=attempts)).total_seconds() for attempts in (1, 2, 3, 20)]

    assert delays == [0.5, 1, 2, 150]
