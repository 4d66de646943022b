"""A job that covers the image's content survives other requests, on both databases."""

import asyncio
import os
import random
from dataclasses import replace

import pytest

from common.domain.images.image import Priority
from common.domain.processings.processing import parse
from common.domain.visibility.hiding import hiding_steps
from common.errors import InvalidParameter, RemakePending, ResultNotReady
from gateway.images.put_rendition import put_rendition
from tests.contract.focused_images import MIDDLE, SQUARE, STRIP, at, focus, uploaded
from tests.support.worlds.shelf import Shelf
from tests.support.worlds.world import RENDITIONS

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
AREA = parse("redact:2x2+0+0").canonical
POLICY = replace(RENDITIONS, max_renditions=100)
REFUSALS = (InvalidParameter, RemakePending, ResultNotReady)


@pytest.fixture
def shelf(images, tmp_path):
    return Shelf(tmp_path, images)


async def put(shelf, image, name, steps):
    return await put_rendition(shelf.ports, image, name, parse(steps), Priority.NORMAL, POLICY)


async def test_a_new_focus_does_not_cancel_the_covering(shelf):
    image = await uploaded(shelf, main=SQUARE, thumb=SQUARE)
    await shelf.work()
    await put(shelf, image, "main", f"{AREA}|{SQUARE}")

    await focus(shelf, image, "0.9x0.1")
    await shelf.drain()

    covered = at(f"{AREA}|{SQUARE}", "0.9x0.1")
    assert (await shelf.images.get(image.id)).processing == covered
    assert await shelf.steps(image) == {"main": covered, "thumb": at(SQUARE, "0.9x0.1")}


async def test_a_put_that_a_new_focus_overtakes_is_refused_and_changes_nothing(shelf, monkeypatch):
    image = await uploaded(shelf, main=MIDDLE, thumb=SQUARE)
    await shelf.work()
    store = shelf.ports.renditions
    add_rendition = store.add_rendition
    seen = []

    async def overtaken(*arguments, **options):
        seen.append((await focus(shelf, image, "0.9x0.1")).image)
        return await add_rendition(*arguments, **options)

    monkeypatch.setattr(store, "add_rendition", overtaken)

    with pytest.raises(RemakePending):
        await put(shelf, image, "main", AREA)

    assert seen == [await shelf.images.get(image.id)]


@pytest.mark.parametrize("seed", range(int(os.environ.get("COVER_SEEDS", "6"))))
async def test_in_any_order_the_content_hides_exactly_if_a_request_for_that_was_accepted(shelf, seed, monkeypatch):
    monkeypatch.setattr("common.domain.jobs.job.THROTTLED_FROM_FENCE", 1000)
    dice = random.Random(seed)
    crops = [SQUARE, SQUARE, SQUARE, STRIP, MIDDLE]
    image = await uploaded(shelf, main=SQUARE, thumb=dice.choice(crops), icon=dice.choice(crops))
    if dice.random() < 0.8:
        await shelf.work()
    accepted = set()

    async def request(kind, name, steps, point, turns):
        for _ in range(turns):
            await asyncio.sleep(0)
        try:
            match kind:
                case "focus":
                    await focus(shelf, image, point)
                case "work":
                    await shelf.work()
                case "put":
                    await put(shelf, image, name, steps)
                case "remake":
                    await shelf.remake(image, name, steps, policy=POLICY)
        except REFUSALS:
            return
        if kind in ("put", "remake"):
            accepted.add(name)

    def any_request():
        kind = dice.choice(["focus", "focus", "focus", "put", "put", "put", "remake", "work"])
        name = dice.choice(["main", "main", "thumb", "icon"])
        hides = name == "main" or dice.random() < 0.3
        steps = f"{AREA}|{dice.choice(crops)}" if hides else dice.choice(crops)
        return request(kind, name, steps, dice.choice([None, "0.1x0.1", "0.2x0.2"]), dice.randrange(30))

    for _ in range(3):
        await asyncio.gather(*(any_request() for _ in range(dice.randint(1, 3))))
    await shelf.drain()

    stored = await shelf.images.get(image.id)
    hiding = [bool(hiding_steps(each.processing)) for each in (stored.first, stored.named()["main"])]
    assert hiding == ["main" in accepted] * 2
    assert all(each.result for each in stored.named().values())
    await shelf.pictures()
