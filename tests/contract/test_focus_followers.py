"""Named renditions with `fill:focus` follow the image's focus, on both databases."""

import os
import random
from contextlib import suppress
from dataclasses import replace
from decimal import Decimal

import pytest

from common.domain.images.change import Change
from common.domain.images.focus_followers import Room
from common.domain.images.rendition import FailureCode, ImageStatus
from common.domain.processings.processing import parse
from common.errors import PictureRefused, QuotaExceeded, RemakePending, TooManyRenditions
from gateway.images.delete_image import delete_rendition
from tests.contract.focused_images import MIDDLE, SQUARE, STRIP, at, focus, uploaded
from tests.support.worlds.shelf import Shelf
from tests.support.worlds.world import RENDITIONS

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
HIDING = "redact:2x2+0+0|resize:10"


@pytest.fixture
def shelf(images, tmp_path):
    return Shelf(tmp_path, images)


async def test_the_change_of_the_focus_queues_the_remake_and_the_old_picture_stays_meanwhile(shelf):
    image = await uploaded(shelf, large="resize:30", thumb=SQUARE, fixed="resize:9x9:fill")
    await shelf.work()
    old = (await shelf.images.get(image.id)).named()["thumb"]

    changed = await focus(shelf, image, "0.9x0.1")

    assert changed.image == await shelf.images.get(image.id)
    assert changed.image.named()["thumb"].result == old.result
    assert [job.task.processing for job in changed.queued] == [at(SQUARE, "0.9x0.1")]
    await shelf.drain()
    assert await shelf.steps(image) == {
        "large": "resize:30",
        "thumb": at(SQUARE, "0.9x0.1"),
        "fixed": "resize:9x9:fill",
    }


@pytest.mark.parametrize("is_made", [True, False])
@pytest.mark.parametrize("other", [SQUARE, MIDDLE, at(SQUARE, "0.9x0.1")])
async def test_names_that_share_steps_each_get_their_own(shelf, other, is_made):
    image = await uploaded(shelf, thumb=SQUARE, other=other)
    if is_made:
        await shelf.work()

    await focus(shelf, image, "0.9x0.1")
    await shelf.drain()

    assert await shelf.steps(image) == {"thumb": at(SQUARE, "0.9x0.1"), "other": at(other, "0.9x0.1")}
    assert (await shelf.images.get(image.id)).status is ImageStatus.COMPLETED


async def test_a_request_that_read_the_old_focus_gets_the_new_one(shelf):
    stale = await shelf.stored()
    await shelf.add(stale, "remade", "flip")
    await shelf.work()
    await focus(shelf, stale, "0.2x0.3")

    await shelf.add(stale, "added", SQUARE)
    await shelf.remake(stale, "remade", STRIP)
    await shelf.drain()

    steps = await shelf.steps(stale)
    assert (steps["added"], steps["remade"]) == (at(SQUARE, "0.2x0.3"), at(STRIP, "0.2x0.3"))


async def test_a_new_version_of_the_same_file_follows_the_focus_that_it_inherits(shelf):
    old = await uploaded(shelf, "a.jpg", thumb=SQUARE)
    await shelf.work()
    await focus(shelf, old, "0.2x0.3")
    await shelf.drain()

    assert (await uploaded(shelf, "a.jpg", thumb=SQUARE)).id == old.id
    new = await uploaded(shelf, "a.jpg", thumb=SQUARE, strip=STRIP)
    await shelf.drain()

    assert await shelf.steps(new) == {"thumb": at(SQUARE, "0.2x0.3"), "strip": at(STRIP, "0.2x0.3")}


async def test_an_image_follows_in_the_trash_too(shelf):
    image = await uploaded(shelf, thumb=SQUARE)
    await shelf.work()
    await shelf.images.change(image.id, None, Change(trashed=True))

    await focus(shelf, image, "0.2x0.3")
    await shelf.drain()
    restored = await shelf.images.change(image.id, None, Change(trashed=False))

    assert restored.image.processing == at(SQUARE, "0.2x0.3")


async def test_a_failed_rendition_stays_failed_and_a_retry_has_the_new_point(shelf):
    shelf.renderer.error = PictureRefused(FailureCode.CORRUPT_IMAGE, "The file is damaged.")
    image = await uploaded(shelf, thumb=SQUARE)
    await shelf.drain()

    changed = await focus(shelf, image, "0.2x0.3")

    assert (changed.image.status, changed.image.processing) == (ImageStatus.FAILED, at(SQUARE, "0.2x0.3"))


async def test_a_new_focus_uncovers_nothing(shelf):
    hiding = parse(HIDING).canonical
    image = await uploaded(shelf, first=HIDING, second=HIDING + "|flip")
    await shelf.work()
    # A plain PUT leaves the image's content as it is, and a failed remake leaves the name's picture.
    await shelf.add(image, "first", SQUARE)
    await shelf.work()
    shelf.renderer.error = PictureRefused(FailureCode.TIME_LIMIT, "It took too long.")
    await shelf.remake(image, "second", STRIP)
    await shelf.drain()
    shelf.renderer.error = None

    await focus(shelf, image, "0.2x0.3")
    await shelf.drain()

    assert await shelf.steps(image) == {"first": at(SQUARE, "0.2x0.3"), "second": hiding + "|flip"}
    assert (await shelf.images.get(image.id)).processing == hiding


async def test_a_crop_with_any_text_leaves_no_old_picture_behind(shelf):
    image = await uploaded(shelf, card=f"{SQUARE}|{parse('text:Café').canonical}")
    await shelf.work()

    await focus(shelf, image, "0.1x0.1", Room(max_stored_bytes=1))
    await shelf.drain()

    assert len(await shelf.pictures()) == 1


async def test_old_pictures_with_hidden_faces_count_and_leave_room_for_others(shelf):
    image = await uploaded(shelf, card=parse(f"redact:faces|{SQUARE}").canonical)
    await shelf.work()

    with pytest.raises(QuotaExceeded) as refused:
        await focus(shelf, image, "0.1x0.1", Room(max_stored_bytes=1))
    assert "new focus" in refused.value.detail
    for point in ("0.2x0.2", "0.3x0.3"):
        await focus(shelf, image, point, Room(max_renditions=4))
        await shelf.drain()
    with pytest.raises(TooManyRenditions):
        await focus(shelf, image, "0.4x0.4", Room(max_renditions=4))

    assert (await shelf.images.get(image.id)).focus == (Decimal("0.3"), Decimal("0.3"))
    await shelf.add(image, "card", (await shelf.steps(image))["card"])
    await focus(shelf, image, "0.4x0.4", Room(max_renditions=4))


@pytest.mark.parametrize("seed", range(int(os.environ.get("FOCUS_SEEDS", "6"))))
async def test_after_any_history_each_name_has_what_was_last_asked_for(shelf, seed, monkeypatch):
    monkeypatch.setattr("common.domain.jobs.job.THROTTLED_FROM_FENCE", 1000)
    dice = random.Random(seed)
    choices = [SQUARE, SQUARE, STRIP, MIDDLE, at(SQUARE, "0.1x0.1")]
    asked = {name: dice.choice(choices) for name in "abc"}
    image = await uploaded(shelf, **asked)
    point = None
    policy = replace(RENDITIONS, max_renditions=100)

    async def request():
        nonlocal point
        name = dice.choice("abc")
        steps = dice.choice(choices)
        match dice.choice(["focus", "focus", "focus", "add", "remake", "delete"]):
            case "focus":
                point = dice.choice([None, "0.1x0.1", "0.2x0.2", "0.3x0.3"])
                await focus(shelf, image, point)
            case "add":
                await shelf.add(image, name, steps)
                asked[name] = steps
            case "remake":
                with suppress(RemakePending):
                    await shelf.remake(image, name, steps, policy=policy)
                    asked[name] = steps
            case "delete" if name in asked and name != "a":
                await shelf.drain()
                await delete_rendition(shelf.ports, image.id, name, policy)
                del asked[name]

    for _ in range(15):
        await request()
        if dice.random() < 0.3:
            await shelf.drain()
    await shelf.drain()

    assert await shelf.steps(image) == {name: at(steps, point) for name, steps in asked.items()}
    await shelf.an_hour_later()
    assert shelf.results().keys() == (await shelf.pictures()).keys()
