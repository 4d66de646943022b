"""What workers, readers and the object store see of replacements and evictions."""

import hashlib
from datetime import timedelta

import pytest

from cli.pictures.failed.find_jobs import find_jobs
from common.domain.images.image import Image, OriginCopy, Priority
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.job import Check
from common.domain.processings.processing import parse
from common.errors import IdempotencyMismatch
from common.formats import Limits
from common.ports.blob_store import Bucket
from common.usecases.finish_deletion import finish_due_deletions
from gateway.images.add_rendition import RenditionPolicy
from tests.support.rows.builders import job
from tests.support.rows.store_image import store_image
from tests.support.worlds.world import STALE, World
from worker.upkeep.sweep import sweep

POLICY = RenditionPolicy(limits=Limits(), render_seconds=30, max_renditions=1, max_stored_bytes=None, stale_after=STALE)


@pytest.fixture
def world(tmp_path):
    return World(tmp_path)


async def submit(world, content, *, is_copy=False, idempotency_key=None, asks_to_replace=False, **changes):
    world.let_pass(timedelta(milliseconds=1))  # the later upload wins a key
    copy = OriginCopy(validator="1", checked_at=world.now) if is_copy else None
    upload = job(
        key="a", sha256=hashlib.sha256(content).hexdigest(), size_bytes=len(content), copy=copy, **changes
    ).original
    image = Image.new(upload, {}, Priority.NORMAL, world.now)
    return await store_image(world.ports, image, content, STALE, idempotency_key, asks_to_replace=asks_to_replace)


async def assert_nothing_to_sweep(world):
    async def go_on(seconds):
        return True

    found = await sweep(world.ports, timedelta(0), go_on, however_many=True)
    assert (found.superfluous, found.without_object) == ([], [])


async def test_a_worker_reads_a_replacement_and_stores_no_picture(world, monkeypatch):
    old = await submit(world, b"old")
    new = await submit(world, b"new", asks_to_replace=True)
    assert (await world.images.get(new.id)).status is ImageStatus.QUEUED
    render = world.renderer.render
    rendered = []
    monkeypatch.setattr(world.renderer, "render", lambda *given, **_: rendered.append(given[2]) or render(*given))

    with world.notifier.subscribe(old.id) as changed:
        await world.work()
        assert changed.is_set()

    assert rendered == [parse(Check.processing)]
    assert [(await world.cache.get(each.id)).key for each in (old, new)] == [None, "a"]
    assert set(world.blobs.objects) == {(Bucket.RAW, each.raw_key) for each in (old, new)}
    await assert_nothing_to_sweep(world)


@pytest.mark.parametrize(
    ("content", "is_copy", "is_new_kept"), [(b"new", False, True), (b"new", True, True), (b"bad", True, False)]
)
async def test_nothing_is_left_of_a_copy_that_has_lost(world, content, is_copy, is_new_kept):
    old = await submit(world, b"old", is_copy=True)
    with world.notifier.subscribe(old.id) as changed:
        new = await submit(world, content, is_copy=is_copy, asks_to_replace=True)
        await world.work()
        assert changed.is_set() == is_new_kept
    kept, lost = (new, old) if is_new_kept else (old, new)
    assert (await world.cache.get(lost.id)).deleted

    await finish_due_deletions(world.ports)

    assert (list(world.images.uploads), list(world.blobs.objects)) == ([kept.id], [(Bucket.RAW, kept.raw_key)])


async def test_an_operator_finds_a_failed_replacement_by_its_id(world):
    await submit(world, b"old")
    new = await submit(world, b"bad", asks_to_replace=True)
    await world.work()
    assert [(each.id, each.rendition.status) for each in await find_jobs(world.ports, new.id)] == [
        (new.id, ImageStatus.FAILED)
    ]


async def test_the_fingerprint_says_whether_an_upload_may_replace(world):
    await submit(world, b"old")
    new = await submit(world, b"new", idempotency_key="1", asks_to_replace=True)
    assert (await submit(world, b"new", idempotency_key="1", asks_to_replace=True)).id == new.id
    with pytest.raises(IdempotencyMismatch):
        await submit(world, b"new", idempotency_key="1")
