"""Remakes, from the request through a worker, on both databases.

Readers never see a gap.
"""

import os
import random
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from unittest.mock import Mock, patch

import pytest

from common.domain.ids import uuid7
from common.domain.images.change import Change
from common.domain.images.image import Image, Priority
from common.domain.images.rendition import FailureCode, ImageStatus
from common.domain.jobs.job import Lane
from common.domain.processings.processing import parse
from common.errors import (
    FileLost,
    ImageNotFound,
    QuotaExceeded,
    RemakePending,
    RenditionOfUpload,
    TooManyRenditions,
    Unavailable,
)
from common.ports.blob_store import Bucket
from common.usecases.finish_deletion import finish_deletion
from common.usecases.free_results import delete_expired_results
from gateway.images.delete_image import delete_image, delete_rendition
from gateway.images.remake_rendition import free_rendition, repair_result
from tests.support.rows import builders
from tests.support.rows.store_image import store_image
from tests.support.worlds.disturbed import Killed
from tests.support.worlds.shelf import A, B, C, Shelf
from tests.support.worlds.world import ALICE, LEASE, RENDITIONS, STALE

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
FACES = parse("redact:faces").canonical


@pytest.fixture
def shelf(images, tmp_path):
    return Shelf(tmp_path, images)


async def test_new_steps_take_the_old_pictures_place_at_once(shelf):
    old = await shelf.stored()
    await shelf.remake(old, A, C, Priority.LOW)
    waiting = await shelf.images.get(old.id)
    assert (waiting.status, waiting.result, waiting.priority) == (ImageStatus.COMPLETED, old.result, old.priority)
    assert waiting.first.is_remaking(A)
    assert (await shelf.images.backlog()).images[ImageStatus.QUEUED] == 1

    await shelf.work()

    new = await shelf.cache.get(old.id)
    assert new == await shelf.images.get(old.id)
    assert (new.processing, new.names, new.first.remake) == (C, {A: C, B: B}, None)
    assert await shelf.events() == ["image.completed", "rendition.completed"]
    await delete_expired_results(shelf.ports)
    assert old.result.key in shelf.results()
    await shelf.an_hour_later()
    assert shelf.results().keys() == (await shelf.pictures()).keys()


@pytest.mark.parametrize(("edition", "events"), [(b"2", ["image.invalidated"]), (b"", [])])
async def test_only_other_bytes_invalidate(shelf, edition, events):
    await shelf.remake(await shelf.stored(), B)
    shelf.renderer.edition = edition
    await shelf.work()

    assert (await shelf.events())[1:] == events


@pytest.mark.parametrize("fault", ["lost original", "lost writes"])
async def test_a_failure_leaves_the_old_picture(shelf, fault):
    old = await shelf.stored()
    await shelf.remake(old, A, C)
    if fault == "lost original":
        del shelf.blobs.objects[Bucket.RAW, old.raw_key]
    with patch.object(shelf.blobs, "put"):
        await shelf.drain()

    new = await shelf.images.get(old.id)
    assert (new.status, new.result, new.names, new.first.remake) == (ImageStatus.COMPLETED, old.result, old.names, None)
    assert (new.first.remake_failure.code is FailureCode.SOURCE_MISSING) == (fault == "lost original")
    assert await shelf.events() == ["image.completed"]


@pytest.mark.parametrize(("steps", "stays"), [(FACES, True), ('text:"a":font="Other"', True), ('text:"a"', False)])
async def test_a_picture_that_may_not_come_back_stays_for_links(shelf, steps, stays):
    old = await shelf.stored(steps)
    await shelf.remake(old, old.processing, C)
    await shelf.work()
    await shelf.an_hour_later()

    assert set((await shelf.pictures()).values()) == {B, C} | ({old.processing} if stays else set())


@pytest.mark.parametrize("lost", [None, "original"])
async def test_only_what_can_be_made_again_is_freed(shelf, lost):
    image = await shelf.stored()
    added = await shelf.add(image, "added", C)
    await shelf.work()
    if lost:
        shelf.blobs.objects[Bucket.RAW, image.raw_key] = bytes(image.size_bytes)

    assert bool(await free_rendition(shelf.ports, image, "added", RENDITIONS)) is not bool(lost)
    assert bool(await shelf.images.job(added.id)) is bool(lost)
    assert await shelf.steps(image) == {A: A, B: B}


async def test_a_name_that_is_removed_and_given_again_has_lost_its_remake(shelf):
    image = await shelf.stored()
    await shelf.add(image, "x", B)
    await shelf.remake(image, "x", C)
    await free_rendition(shelf.ports, image, "x", RENDITIONS)
    await shelf.add(image, "x", B)
    await shelf.drain()

    assert (await shelf.steps(image))["x"] == B


async def test_a_failed_rendition_just_gets_the_steps(shelf):
    image = await shelf.submit()
    with patch.dict(shelf.blobs.objects, clear=True):
        await shelf.work()

    await shelf.remake(image, "default", C)
    await shelf.work()

    assert [*(await shelf.pictures()).values()] == [C]
    assert await shelf.events() == ["image.failed", "image.completed"]


async def test_limits_apply_to_new_steps_only(shelf):
    image = await shelf.stored(FACES)
    for limit, error in (({"max_stored_bytes": 1}, QuotaExceeded), ({"max_renditions": 2}, TooManyRenditions)):
        with pytest.raises(error):
            await shelf.remake(image, FACES, C, policy=replace(RENDITIONS, **limit))
        assert (await shelf.remake(image, FACES, policy=replace(RENDITIONS, **limit))).remake


async def test_a_new_upload_goes_before_a_low_remake_and_a_visitors_has_its_own_share(shelf):
    image = await shelf.stored()
    await shelf.remake(image, A, priority=Priority.LOW)
    new = await shelf.submit(replace(shelf.upload, priority=Priority.NORMAL))
    assert (await shelf.images.claim_next(LEASE)).id == new.id

    await repair_result(shelf.ports, image.first, STALE, is_request=True, is_for_link=True)

    assert await shelf.images.next_lanes() == [Lane("alice", is_linked=True)]


async def test_requests_repair_once_in_ten_minutes_and_never_without_the_original(shelf):
    image = await shelf.stored()
    with patch.dict(shelf.blobs.objects, clear=True), pytest.raises(FileLost):
        await repair_result(shelf.ports, image.first, STALE, is_request=True)
    assert await shelf.images.get(image.id) == image

    await repair_result(shelf.ports, image.first, STALE, is_request=True)
    await shelf.work()

    with pytest.raises(Unavailable):
        await repair_result(shelf.ports, (await shelf.images.get(image.id)).first, STALE, is_request=True)


@pytest.mark.parametrize("is_lost", [False, True])
async def test_hidden_faces_that_only_seemed_lost_stay(shelf, is_lost):
    image = await shelf.stored(FACES)
    await repair_result(shelf.ports, image.first, STALE, is_request=True)
    if is_lost:
        del shelf.blobs.objects[Bucket.PROCESSED, image.result.key]
    await shelf.work()
    await shelf.an_hour_later()

    assert (image.result.key in await shelf.pictures(), len(shelf.results())) == (not is_lost, 2)


@pytest.mark.parametrize("moved_to", [B, C, FACES])
@pytest.mark.parametrize("is_made", [True, False])
async def test_content_follows_a_remake_of_the_first_name_but_no_plain_put(shelf, moved_to, is_made):
    image = await shelf.stored()
    await shelf.add(image, A, moved_to)
    if is_made:
        await shelf.drain()
    assert (await shelf.images.get(image.id)).result == image.result

    await shelf.remake(image, A, FACES)
    await shelf.drain()

    assert (await shelf.pictures())[(await shelf.images.get(image.id)).result.key] == FACES
    assert await shelf.steps(image) == {A: FACES, B: B}


async def test_content_follows_a_remake_before_any_picture_is_made(shelf):
    image = await shelf.submit(replace(shelf.upload, processing=parse(A), further=(B,)))
    await shelf.add(image, A, C)
    await shelf.remake(image, A, FACES)
    await shelf.drain()

    assert (await shelf.pictures())[(await shelf.images.get(image.id)).result.key] == FACES
    assert await shelf.steps(image) == {A: FACES, B: B}


async def test_a_borrowed_placeholder_follows_a_redaction_for_good(shelf):
    original_only = Image.new(
        replace(await shelf.stored(), id=uuid7(), names={}), {}, Priority.NORMAL, datetime.now(UTC)
    )
    image = await store_image(shelf.ports, original_only, shelf.upload.path, STALE, None, None)
    render = shelf.renderer.render

    async def with_placeholder(source, target, steps, *rest, **how):
        size = {"width": image.width, "height": image.height}
        return replace(await render(source, target, steps, *rest), color="#000000", thumbhash=steps.canonical, **size)

    shelf.renderer.render = with_placeholder
    for name, steps, placeholder in (
        ("x", "flip", "flip"),
        ("x", FACES, FACES),
        ("whole", A, FACES),
        ("whole", B, FACES),
    ):
        await shelf.remake(image, name, steps)
        await shelf.drain()
        assert (await shelf.images.get(image.id)).kept_placeholder == ("#000000", placeholder)


async def test_a_request_without_steps_keeps_those_that_wait(shelf):
    image = await shelf.stored()
    await shelf.remake(image, A, FACES)
    assert (await shelf.remake(image, A)).is_remaking(A)
    await shelf.drain()

    assert (await shelf.steps(image))[A] == FACES


@pytest.mark.parametrize("steps", [FACES, C], ids=["present", "waiting"])
async def test_a_plain_put_after_a_remake_wins(shelf, steps):
    image = await shelf.stored(FACES)
    await shelf.remake(image, FACES, C)
    await shelf.add(image, FACES, steps)
    await shelf.drain()

    assert (await shelf.steps(image))[FACES] == (await shelf.images.get(image.id)).processing == steps


@pytest.mark.parametrize("name", [A, B, "new"])
async def test_a_remake_to_the_steps_of_a_lost_link_stores_a_picture(shelf, name):
    image = await shelf.stored()
    link = await shelf.add(image, None, FACES)
    await shelf.work()
    del shelf.blobs.objects[Bucket.PROCESSED, (await shelf.images.job(link.id)).rendition.result.key]

    await shelf.remake(image, name, FACES)
    await shelf.drain()

    assert (await shelf.pictures())[(await shelf.images.get(image.id)).named()[name].result.key] == FACES


async def test_a_remake_that_waits_for_another_job_leaves_no_file(shelf):
    await shelf.remake(await shelf.stored(), A, C)
    before = set(shelf.results())

    with patch("worker.jobs.end_remake.swap_result", side_effect=RemakePending) as swap:
        await shelf.work()

    assert swap.called
    assert set(shelf.results()) == before


async def test_a_lost_copy_does_not_cost_the_old_picture(shelf):
    image = await shelf.stored(FACES)
    await shelf.remake(image, FACES, C)
    with patch.object(shelf.blobs, "copy"):
        await shelf.drain()

    assert (await shelf.images.get(image.id)).result == image.result


class History:
    """Random requests for one image, also in the middle of renders.

    `wanted`: the steps that each name must have in the end.

    `content`: the steps that the image's own result must have then, or None after a plain PUT has overtaken them.
    """

    def __init__(self, shelf, image, seed):
        self.shelf = shelf
        self.image = image
        self.dice = random.Random(seed)
        self.wanted = {A: A, B: B}
        self.shown = {A, B}
        self.is_gone = False
        self.content = A

    async def request(self):
        shelf = self.shelf
        image = self.image
        name = self.dice.choice([A, B, "x", "y"])
        steps = self.dice.choice([A, B, C, FACES])
        with suppress(ImageNotFound, RemakePending, RenditionOfUpload):
            ways = {
                "remake": 18,
                "put": 10,
                "again": 6,
                "link": 4,
                "free": 3,
                "delete": 3,
                "repair": 3,
                "replace": 1,
                "end": 0.5,
            }
            match self.dice.choices([*ways], [*ways.values()])[0]:
                case "remake":
                    await shelf.remake(image, name, steps)
                    self.wanted[name] = steps
                    self.content = steps if name == A else self.content
                case "put":
                    await shelf.add(image, name, steps)
                    self.wanted[name] = steps
                    self.content = None if name == A else self.content
                    self.shown.discard(name)
                case "again":
                    await shelf.remake(image, name)
                    self.content = self.wanted[A] if name == A else self.content
                case "link":
                    await shelf.add(image, None, steps)
                case "delete":
                    await delete_rendition(shelf.ports, image.id, name, RENDITIONS)
                    del self.wanted[name]
                    self.shown.discard(name)
                case "free":
                    await free_rendition(shelf.ports, image, name, RENDITIONS)
                    del self.wanted[name]
                    self.shown.discard(name)
                case "repair":
                    await repair_result(shelf.ports, image.first, STALE, is_request=False)
                case "replace":
                    await self.replace()
                case "end":
                    await self.end()
        await self.check()

    async def replace(self):
        content = self.dice.randbytes(4)
        new = builders.image(owner="alice", key="a.jpg", size_bytes=4, sha256=sha256(content).hexdigest())
        self.shelf.blobs.objects[Bucket.RAW, new.raw_key] = content
        await self.shelf.images.add(new, timedelta(0), asks_to_replace=True, uncovers=True)

    async def end(self):
        shelf = self.shelf
        self.is_gone = True
        if self.dice.random() < 0.5:
            await delete_image(shelf.ports, ALICE, self.image.id)
        else:
            await shelf.images.begin_erasure("alice")
            for deleted in await shelf.images.mark_images_deleted("alice", 100, LEASE):
                await finish_deletion(shelf.ports, deleted.deletions)

    async def during_render(self):
        await self.request()
        if self.dice.random() < 0.15:
            raise Killed

    async def check(self):
        image = await self.shelf.images.get(self.image.id)
        assert (image is None) == self.is_gone
        if image:
            shown = {name for name, each in image.named().items() if each.result}
            assert (image.status, bool(image.result)) == (ImageStatus.COMPLETED, True)
            assert shown >= self.shown
            assert image.version > self.image.version or image == self.image
            self.image = image
            self.shown = shown
        await self.shelf.pictures()


@pytest.mark.parametrize("seed", range(int(os.environ.get("REMAKE_SEEDS", "8"))))
async def test_random_histories_leave_no_gap_and_the_last_request_wins(shelf, seed, monkeypatch):
    monkeypatch.setattr("common.domain.jobs.job.THROTTLED_FROM_FENCE", 1000)
    image = await shelf.stored()
    await shelf.images.change(image.id, None, Change(key="a.jpg", sets_key=True))
    history = History(shelf, image, seed)
    errors = []
    shelf.renderer.meanwhile = history.during_render
    # A worker would take a failed assertion in a render for its own error, and try again.
    monkeypatch.setattr("worker.jobs.end_attempt.log", Mock(error=lambda _, exc_info: errors.append(exc_info)))
    for _ in range(20):
        await history.request()
        if history.dice.random() < 0.5:
            with suppress(Killed):
                await shelf.work()
            await history.check()
    shelf.renderer.meanwhile = None
    await shelf.drain()
    await history.check()

    assert errors == []
    if not history.is_gone:
        assert await shelf.steps(image) == history.wanted
        assert history.content in (None, history.image.processing)
        assert history.shown == history.wanted.keys()
        await shelf.an_hour_later()
    assert shelf.results().keys() == (await shelf.pictures()).keys()
