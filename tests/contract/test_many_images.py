"""`renditions update`, `remake` and `remove`, and `verify`, beside a worker."""

import asyncio
import hashlib
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from unittest.mock import patch

import pytest

from cli.pictures.renditions import run_tasks
from cli.pictures.renditions.add_to_all import add_to_all
from cli.pictures.renditions.plans import RemakeAll, Remove, Update, carry_out, count_tasks
from cli.pictures.renditions.report import Report
from cli.pictures.renditions.selection import Selection
from common.domain.images.change import Change
from common.domain.images.image import OriginCopy, Priority
from common.domain.images.key_state import Awaits
from common.domain.images.rendition import AskedBy, FailureCode, ImageStatus
from common.domain.jobs import abilities
from common.domain.processings.processing import parse
from common.errors import Archived, PictureRefused, Unavailable
from common.ports.blob_store import Bucket
from common.ports.renderer import FACE_MODELS
from common.usecases.delete_originals import mark_originals_deleted, remove_originals
from gateway.images.add_rendition import add_named_rendition, add_rendition, further_rendition
from gateway.images.delete_image import delete_image
from gateway.images.remake_rendition import remake_rendition
from tests.support.rows import builders
from tests.support.worlds.operated import Operated
from tests.support.worlds.world import ALICE, RENDITIONS, STALE

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
OLD = "resize:10"
NEW = "resize:20"
ALL = Selection()
REDACTED = "redact:5x5+1+1"
UPDATE = Update("thumb", parse(NEW), RENDITIONS)


@pytest.fixture
def world(images, tmp_path, monkeypatch):
    for name, value in {"run_tasks.POLL_SECONDS": 0.01, "report.RETRY_SECONDS": 0, "selection.PAGE": 2}.items():
        monkeypatch.setattr(f"cli.pictures.renditions.{name}", value)
    return Operated(tmp_path, images)


async def test_update_keeps_what_an_owner_chose_unless_forced(world):
    plain = await world.stored()
    _ = await world.stored(None)
    own = [await world.stored(steps) for steps in ("redact:faces", "crop:5x5+1+1", f"watermark:{plain.id}")]
    await world.images.change((await world.stored()).id, None, Change(trashed=True))

    assert await world.apply(replace(UPDATE, only_existing=True)) == (1, 0, 4, 0)
    assert all(str(image.id) in "".join(world.lines) for image in own)
    assert await world.apply(replace(UPDATE, force=True)) == (4, 1, 0, 0)
    assert (await world.images.get(plain.id)).named()["thumb"].processing == NEW


async def test_remake_goes_on_by_time_and_remove_spares_the_first(world):
    await world.stored(), await world.stored("redact:faces")
    plan = RemakeAll(None, datetime.now(UTC), RENDITIONS)

    assert [await world.apply(plan), await world.apply(plan)] == [(3, 0, 1, 0), (0, 3, 1, 0)]
    assert await world.apply(Remove("default", RENDITIONS)) == (0, 0, 2, 0)
    removal = Remove("thumb", RENDITIONS, force=True)
    assert [await world.apply(removal), await world.apply(removal)] == [(2, 0, 0, 0), (0, 2, 0, 0)]


async def test_remove_spares_what_hides_an_area_unless_forced(world):
    hiding = await world.stored(REDACTED)
    await world.stored("blur:9")

    assert await world.apply(Remove("thumb", RENDITIONS)) == (1, 0, 1, 0)
    assert str(hiding.id) in "".join(world.lines)
    assert await world.apply(Remove("thumb", RENDITIONS, force=True)) == (1, 1, 0, 0)


async def test_filters(world):
    await world.images.add(builders.image(owner="bob", tags=("red",), key="a/b"), STALE)
    await world.stored()
    past = datetime.now(UTC) - timedelta(hours=1)
    filters = {"owner": "bob", "tags": ("red",), "key_prefix": "a/", "since": past, "until": past}

    found = [
        await count_tasks(world.ports, UPDATE, Selection(**{name: filters[name]}), world.report()) for name in filters
    ]

    assert [len(each) for each in found] == [1, 1, 1, 2, 0]


async def test_few_jobs_wait_without_a_worker_and_the_next_run_finishes_them(world, monkeypatch):
    monkeypatch.setattr(run_tasks, "MIN_QUEUED", 1)
    monkeypatch.setattr(run_tasks, "PROGRESS_SECONDS", 0.05)
    await world.stored(), await world.stored()
    told = asyncio.Event()
    report = Report(print, lambda line: "No worker" in line and told.set())
    async with run_tasks.in_background(carry_out(world.ports, UPDATE, ALL, report)):
        await asyncio.wait_for(told.wait(), 30)

    assert (await world.images.backlog()).images[ImageStatus.QUEUED] == 1
    assert await world.apply(UPDATE) in [(2, 0, 0, 0), (1, 1, 0, 0)]


async def test_it_stops_if_the_first_pictures_all_fail(world, monkeypatch):
    monkeypatch.setattr(run_tasks, "MAX_FIRST_FAILURES", 2)
    for _ in range(3):
        del world.blobs.objects[Bucket.RAW, (await world.stored()).raw_key]

    assert await world.apply(UPDATE) == (0, 0, 0, 2)


async def test_verify_repairs_links_and_the_trash_but_ignores_unused_copies(world):
    image, *trash = [await world.stored(None) for _ in range(4)]
    await add_rendition(
        world.ports, further_rendition(image, parse(NEW), RENDITIONS, Priority.HIGH, AskedBy.LINK), None, RENDITIONS
    )
    await world.work()
    for each in reversed(trash):
        await world.images.change(each.id, None, Change(trashed=True))
    for key in world.results():
        del world.blobs.objects[Bucket.PROCESSED, key]
    world.blobs.objects[Bucket.PROCESSED, image.result.key] = bytes(image.result.size_bytes)
    world.blobs.objects[Bucket.RAW, trash[0].raw_key] = b"cut"
    await world.images.add(builders.image(key="a", copy=OriginCopy(validator="1", checked_at=image.created_at)), STALE)

    assert await world.verify(reads_data=False) == (1, 4)
    assert await world.verify(repairs=True) == (1, 5)
    assert await world.verify() == (1, 1)


async def test_neither_an_outage_nor_a_deletion_is_damage(world):
    image = await world.stored()
    head = world.blobs.head
    outages = [Unavailable("object store", "refused")]

    async def disturbed(*arguments):
        if outages:
            error = outages.pop()
            await delete_image(world.ports, ALICE, image.id)
            world.blobs.objects.clear()
            raise error
        return await head(*arguments)

    with patch.object(world.blobs, "head", disturbed):
        assert await world.verify(reads_data=False) == (0, 0)
    assert "Waiting for the object store: refused" in world.lines


async def test_update_neither_uncovers_an_area_under_a_new_name_nor_drops_a_text(world):
    await world.stored("redact:5x5+1+1"), await world.stored('text:"Sample"')

    assert await world.apply(UPDATE) == (0, 0, 2, 0)
    assert await world.apply(replace(UPDATE, name="new")) == (1, 0, 1, 0)


@pytest.mark.parametrize("bucket", Bucket)
async def test_verify_names_an_archived_file_and_leaves_it_alone(world, bucket):
    await world.stored(None)
    before = world.results()
    head = world.blobs.head

    async def refuse(asked, *arguments):
        if asked is bucket:
            raise Archived("InvalidObjectState")
        return await head(asked, *arguments)

    with patch.object(world.blobs, "head", refuse):
        assert sum(await world.verify(reads_data=False, repairs=True)) == 1

    assert "is archived" in world.lines[0]
    assert "SHA-256" not in "".join(world.lines)
    assert world.results() == before


@pytest.mark.parametrize("meanwhile", ["redacted", "removed", "deleted"])
async def test_update_skips_a_picture_that_changes_while_its_task_waits(world, meanwhile):
    image = await world.stored()
    report = world.report()

    async def pages():
        tasks = list(replace(UPDATE, only_existing=True)(world.ports, image, report))
        if meanwhile == "redacted":
            await world.remake(image, "thumb", REDACTED)
        elif meanwhile == "removed":
            await world.apply(Remove("thumb", RENDITIONS))
        else:
            await delete_image(world.ports, ALICE, image.id)
        yield tasks

    await world.beside_worker(run_tasks.TaskRunner(world.ports, report).run(pages()))

    assert (report.done, len(report.skipped)) == (0, 1)
    assert NEW not in [job.task.processing for job in await world.ports.catalog.all_jobs([image.id])]


@pytest.mark.parametrize("command", ["update", "remake"])
async def test_a_redaction_just_before_a_commands_write_stays(world, command, monkeypatch):
    image = await world.stored()

    async def redact_first(*arguments, **how):
        await world.remake(image, "thumb", REDACTED)
        return await remake_rendition(*arguments, **how)

    monkeypatch.setattr("cli.pictures.renditions.plans.remake_rendition", redact_first)
    await world.apply(UPDATE if command == "update" else RemakeAll("thumb", datetime.now(UTC), RENDITIONS))

    assert (await world.images.get(image.id)).named()["thumb"].next_steps("thumb") == parse(REDACTED).canonical


async def test_commands_mind_the_content_that_a_moved_first_name_has_left(world):
    image = await world.stored(None)
    redacted = parse(REDACTED)

    async def content_after(moved_to, plan):
        await add_named_rendition(world.ports, image, "default", parse(moved_to), Priority.NORMAL, RENDITIONS)
        await world.work()
        await world.apply(plan)
        return (await world.images.get(image.id)).processing

    assert await content_after(REDACTED, Update("default", redacted, RENDITIONS)) == redacted.canonical
    assert (
        await content_after("flip", RemakeAll(None, datetime.now(UTC) + timedelta(hours=1), RENDITIONS))
        == redacted.canonical
    )
    assert await content_after("flip", replace(UPDATE, name="default")) == redacted.canonical


async def test_verify_starts_no_repair_from_a_damaged_original(world):
    image = await world.stored(None)
    world.blobs.objects[Bucket.RAW, image.raw_key] = bytes(image.size_bytes)
    del world.blobs.objects[Bucket.PROCESSED, image.result.key]

    assert await world.verify(repairs=True) == (1, 1)
    assert await world.images.get(image.id) == image
    assert "failed" not in "".join(world.lines)


async def added(world, name, steps, **options):
    adding = add_to_all(world.ports, name, parse(steps), RENDITIONS, ALL, on_skip=world.report().print_about, **options)
    totals = [each async for each in adding][-1]
    return totals.added, totals.skipped


async def test_add_leaves_a_redacted_name_unless_forced(world):
    redacted = await world.stored(REDACTED)
    waiting = await world.stored()
    _ = await world.stored()
    await world.remake(waiting, "thumb", "redact:faces")

    assert await added(world, "thumb", NEW) == (1, 2)
    assert {line.split()[0] for line in world.lines} == {str(redacted.id), str(waiting.id)}
    assert await added(world, "thumb", NEW, force=True) == (2, 0)


@pytest.mark.parametrize("step", ["blur:20", "pixelate:16"])
async def test_update_and_add_leave_a_blurred_or_pixelated_picture_unless_forced(world, step):
    image = await world.stored(step)
    await world.remake(await world.stored(), "thumb", step)

    assert not await count_tasks(world.ports, UPDATE, ALL, world.report())
    assert await added(world, "thumb", NEW) == (0, 2)
    assert "".join(world.lines).count(f"because it has a {step.partition(':')[0]} step") == 2

    await world.work()
    await world.apply(replace(UPDATE, force=True))
    assert (await world.images.get(image.id)).names["thumb"] == UPDATE.steps.canonical


@pytest.mark.parametrize(("blurred", "tasks"), [("default", 0), ("thumb", 1)])
async def test_a_new_name_is_skipped_for_a_blurred_image_but_not_for_a_placeholder(world, blurred, tasks):
    await world.remake(await world.stored(), blurred, "blur:20")
    await world.work()

    assert len(await count_tasks(world.ports, replace(UPDATE, name="new"), ALL, world.report())) == tasks


async def test_a_text_and_a_watermark_do_not_replace_each_other(world):
    watermark = f"watermark:{(await world.stored(None)).id}"
    text = 'text:"Sample"'
    await world.stored(watermark), await world.stored(text)

    for steps, lost in ((text, "watermark"), (watermark, "text")):
        assert await world.apply(Update("thumb", parse(f"{NEW}|{steps}"), RENDITIONS, only_existing=True)) == (
            1,
            0,
            2,
            0,
        )
        assert f"would lose its {lost}" in "".join(world.lines)


async def test_a_new_name_does_not_uncover_what_a_waiting_remake_redacts(world):
    await world.remake(await world.stored(), "thumb", REDACTED)

    assert not await count_tasks(world.ports, replace(UPDATE, name="new"), ALL, world.report())


async def test_no_command_revives_a_failed_replacement(world):
    holder = await world.stored(None)
    await world.images.change(holder.id, None, Change(key="a", sets_key=True))
    content = b"another picture"
    new = builders.image(
        owner=holder.owner,
        key="a",
        size_bytes=len(content),
        sha256=hashlib.sha256(content).hexdigest(),
    )
    await world.images.add(new, STALE, asks_to_replace=True)
    world.blobs.objects[Bucket.RAW, new.raw_key] = content
    with patch.object(world.renderer, "error", PictureRefused(FailureCode.LIMIT_EXCEEDED, "Too large.")):
        failed = await world.process(new)
    assert (failed.status, failed.key_state) == (ImageStatus.FAILED, Awaits("a"))

    assert await world.apply(replace(UPDATE, name="default", force=True)) == (1, 0, 1, 0)
    assert await added(world, "thumb", failed.renditions[0].processing, force=True) == (1, 1)
    assert await world.images.get(new.id) == failed


@pytest.mark.parametrize("thumb", [OLD, None])
async def test_update_shows_why_the_workers_postpone_its_pictures(world, monkeypatch, thumb):
    monkeypatch.setattr(run_tasks, "PROGRESS_SECONDS", 0.05)
    await world.stored(thumb)
    world.renderer.error = Unavailable(FACE_MODELS, "Install the models.", lacking=abilities.FACE_MODELS)
    told = asyncio.Event()
    report = Report(print, lambda line: "Install the models." in line and told.set())

    async with run_tasks.in_background(carry_out(world.ports, UPDATE, ALL, report)):
        await world.beside_worker(told.wait())

    assert not report.failed


async def test_images_without_their_originals_are_skipped_and_not_damaged(world):
    image = await world.stored()
    await remove_originals(world.ports, await mark_originals_deleted(world.ports, [image.id]))

    assert await world.apply(UPDATE) == (0, 0, 1, 0)
    assert await world.apply(RemakeAll("thumb", datetime.now(UTC), RENDITIONS)) == (0, 0, 1, 0)
    [totals] = [each async for each in add_to_all(world.ports, "new", parse(NEW), RENDITIONS, ALL)]
    assert (totals.added, totals.refused, totals.skipped) == (0, 0, 1)
    assert await world.verify(repairs=True) == (0, 0)

    await world.ports.blobs.delete(Bucket.PROCESSED, image.result.key)
    assert await world.verify(repairs=True) == (0, 1)
    assert "Its original was deleted" in "".join(world.lines)
