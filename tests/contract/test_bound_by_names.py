"""The names of an image without a first rendition bind its path and its placeholder, on both databases."""

from dataclasses import replace

import pytest
from sqlalchemy import select

from cli.pictures.renditions.add_to_all import add_to_all
from cli.pictures.renditions.selection import Selection
from common.adapters.sql.events.tables import EVENTS
from common.domain.delivery.cache_tags import key_digest
from common.domain.images.image import Priority, Retention
from common.domain.processings.processing import parse
from common.errors import InvalidParameter
from common.resources import Addresses, ImageResource
from gateway.images.delete_image import delete_rendition
from gateway.images.put_rendition import put_rendition
from tests.contract.focused_images import uploaded
from tests.support.worlds.remakes import TellingRenderer
from tests.support.worlds.shelf import Shelf
from tests.support.worlds.world import ALICE, RENDITIONS

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
PLAIN = "resize:10"
AREA = parse("redact:2x2+0+0|resize:10").canonical
OTHER_AREA = parse("redact:2x2+5+5|resize:10").canonical
BOTH = parse("redact:2x2+0+0|redact:2x2+5+5").canonical


class PlaceholderRenderer(TellingRenderer):
    """A picture's ThumbHash is its steps."""

    async def render(self, source, target, processing, *arguments, **how):
        reply = await super().render(source, target, processing, *arguments, **how)
        return replace(reply, color="#808080", thumbhash=processing.canonical)


@pytest.fixture
def shelf(images, tmp_path):
    shelf = Shelf(tmp_path, images)
    shelf.renderer = PlaceholderRenderer()
    return shelf


async def put(shelf, image, name, steps):
    await put_rendition(shelf.ports, image, name, parse(steps), Priority.NORMAL, RENDITIONS)


async def placeholder(shelf, image):
    resource = ImageResource.of(await shelf.images.get(image.id), lambda _: Addresses(None, ""), Retention())
    assert resource.result is None
    return resource.placeholder and resource.placeholder.thumbhash


async def purges_of_path(shelf):
    digests = await shelf.images.execute(select(EVENTS.c.key_digests).where(EVENTS.c.type == "image.invalidated"))
    return list(digests.scalars()).count(key_digest(ALICE.subject, "a.jpg"))


async def original_only(shelf):
    image = await uploaded(shelf, "a.jpg")
    await shelf.drain()
    return image


async def test_the_placeholder_hides_all_that_the_names_do(shelf):
    image = await original_only(shelf)
    await put(shelf, image, "plain", PLAIN)
    await shelf.drain()
    seen = [await placeholder(shelf, image)]

    for name, steps in {"one": AREA, "later": "resize:20", "two": OTHER_AREA, "both": BOTH}.items():
        await put(shelf, image, name, steps)
        seen.append(await placeholder(shelf, image))
        await shelf.drain()
        seen.append(await placeholder(shelf, image))

    assert seen == [PLAIN, None, AREA, AREA, AREA, None, None, None, BOTH]


async def test_caches_and_gateways_hear_when_the_path_hides_more_or_less(shelf):
    image = await original_only(shelf)
    before = await purges_of_path(shelf)
    await put(shelf, image, "blurred", "blur:3")
    assert await purges_of_path(shelf) == before

    with shelf.ports.notifier.subscribe(image.id) as notified:
        await put(shelf, image, "public", AREA)
        assert (notified.is_set(), await purges_of_path(shelf)) == (True, before + 1)
    await shelf.drain()
    await delete_rendition(shelf.ports, image.id, "public", RENDITIONS, force=True)

    assert await purges_of_path(shelf) == before + 2


@pytest.mark.parametrize("steps", [PLAIN, OTHER_AREA])
@pytest.mark.parametrize("is_made", [True, False])
async def test_only_a_remake_makes_the_path_hide_less(shelf, steps, is_made):
    image = await original_only(shelf)
    await put(shelf, image, "public", AREA)
    if is_made:
        await shelf.drain()
    before = await shelf.images.get(image.id)

    with pytest.raises(InvalidParameter, match='"remake": true'):
        await put(shelf, image, "public", steps)

    assert await shelf.images.get(image.id) == before
    await shelf.remake(image, "public", steps)
    await shelf.drain()
    assert await shelf.steps(image) == {"public": steps}


async def test_a_name_may_go_while_another_hides_as_much(shelf):
    image = await original_only(shelf)
    for name, steps in {"one": AREA, "two": OTHER_AREA, "both": BOTH}.items():
        await put(shelf, image, name, steps)

    await put(shelf, image, "one", PLAIN)
    await delete_rendition(shelf.ports, image.id, "two", RENDITIONS)
    with pytest.raises(InvalidParameter, match="force=true"):
        await delete_rendition(shelf.ports, image.id, "both", RENDITIONS)

    assert await shelf.steps(image) == {"one": PLAIN, "both": BOTH}


@pytest.mark.parametrize(("old", "new"), [(PLAIN, BOTH), (BOTH, PLAIN)])
async def test_a_name_that_is_being_remade_does_not_stand_in_for_another(shelf, old, new):
    image = await original_only(shelf)
    await put(shelf, image, "public", AREA)
    await put(shelf, image, "changing", old)
    await shelf.drain()
    await shelf.remake(image, "changing", new)

    with pytest.raises(InvalidParameter):
        await delete_rendition(shelf.ports, image.id, "public", RENDITIONS)


async def test_the_command_keeps_a_blur_that_arrives_while_it_runs(shelf, monkeypatch):
    image = await original_only(shelf)
    await put(shelf, image, "teaser", PLAIN)
    store = shelf.ports.renditions
    add_rendition = store.add_rendition

    async def overtaken(*arguments, **options):
        monkeypatch.undo()
        await put(shelf, image, "teaser", "blur:3")
        return await add_rendition(*arguments, **options)

    monkeypatch.setattr(store, "add_rendition", overtaken)

    [totals] = [each async for each in add_to_all(shelf.ports, "teaser", parse("resize:20"), RENDITIONS, Selection())]

    assert (totals.skipped, await shelf.steps(image)) == (1, {"teaser": "blur:3"})
