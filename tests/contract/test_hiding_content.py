"""The image's content follows a first name that hides more, on both databases."""

from dataclasses import replace

import pytest

from cli.pictures.renditions.add_to_all import add_to_all
from cli.pictures.renditions.selection import Selection
from common.domain.images.image import Priority
from common.domain.processings.processing import parse
from common.errors import RemakePending, ResultNotReady
from gateway.images.fetch_content import reread_rendition
from gateway.images.put_rendition import put_rendition
from gateway.limits import GatewayLimits
from tests.support.api.gateway import DEFAULTS
from tests.support.worlds.shelf import A, B, C, Shelf
from tests.support.worlds.world import ALICE, RENDITIONS

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
HIDING = parse("redact:5x5+1+1")


@pytest.fixture
def shelf(images, tmp_path):
    return Shelf(tmp_path, images)


async def put(shelf, image, name, steps=HIDING):
    return await put_rendition(shelf.ports, image, name, steps, Priority.NORMAL, RENDITIONS)


async def test_an_unfinished_upload_never_gets_its_uncovered_picture(shelf):
    image = await shelf.submit(replace(shelf.upload, processing=parse(A)))

    rendition, _ = await put(shelf, image, "default")
    await shelf.drain()

    assert rendition.id == image.id
    assert list((await shelf.pictures()).values()) == [HIDING.canonical]


async def test_a_repeated_request_leaves_the_waiting_job_alone(shelf):
    image = await shelf.stored()
    _, content = await put(shelf, image, A)

    _, content_again = await put(shelf, image, A)
    await shelf.drain()

    assert content.remake.processing == HIDING.canonical
    assert content_again == content
    assert (await shelf.images.get(image.id)).processing == HIDING.canonical


async def test_a_waiting_client_finds_the_picture_after_the_content_has_taken_it_over(shelf):
    image = await shelf.stored()
    rendition, _ = await put(shelf, image, A)
    await shelf.drain()

    found = await reread_rendition(shelf.ports, GatewayLimits(DEFAULTS), ALICE, rendition, A)

    assert (found.id, found.processing) == (image.id, HIDING.canonical)


async def test_nothing_changes_while_an_unfinished_content_has_another_name(shelf):
    image = await shelf.submit(replace(shelf.upload, processing=parse(A)))
    await shelf.add(image, "alias", A)

    with pytest.raises(ResultNotReady):
        await put(shelf, image, "default")

    assert await shelf.steps(image) == {"default": A, "alias": A}
    await shelf.drain()
    await put(shelf, image, "default")
    await shelf.drain()
    assert (await shelf.images.get(image.id)).processing == HIDING.canonical


async def test_nothing_changes_while_the_content_is_remade_for_another_name(shelf):
    image = await shelf.stored()
    await shelf.add(image, "alias", A)
    await shelf.remake(image, "alias", C)

    with pytest.raises(RemakePending):
        await put(shelf, image, A)

    assert await shelf.steps(image) == {A: A, B: B, "alias": A}


@pytest.mark.parametrize("later", [C, "redact:5x5+9+9"])
@pytest.mark.parametrize("is_remake", [False, True])
async def test_a_later_request_does_not_cancel_the_covering(shelf, is_remake, later):
    image = await shelf.stored()
    await (shelf.remake(image, A, HIDING.canonical) if is_remake else put(shelf, image, A))

    with pytest.raises(RemakePending):
        await put(shelf, image, A, parse(later))

    await shelf.drain()
    assert (await shelf.images.get(image.id)).processing == HIDING.canonical
    assert await shelf.steps(image) == {A: HIDING.canonical, B: B}


async def test_a_later_request_that_hides_as_much_takes_the_place_of_the_covering(shelf):
    image = await shelf.stored()
    more = parse(f"{HIDING.canonical}|redact:5x5+9+9")
    await put(shelf, image, A)

    await put(shelf, image, A, more)

    await shelf.drain()
    assert (await shelf.images.get(image.id)).processing == more.canonical


async def test_a_later_request_cancels_a_remake_that_hides_no_more_than_the_content(shelf):
    image = await shelf.stored(HIDING.canonical)
    name = next(iter(image.named()))
    await shelf.remake(image, name, f"{HIDING.canonical}|flip")

    await put(shelf, image, name, parse(C))

    await shelf.drain()
    assert (await shelf.images.get(image.id)).processing == HIDING.canonical
    assert await shelf.steps(image) == {name: C, B: B}


async def test_the_command_covers_a_content_that_its_name_has_left_behind(shelf):
    image = await shelf.stored()
    await shelf.add(image, A, HIDING.canonical)
    await shelf.drain()

    async def added():
        return [totals.added async for totals in add_to_all(shelf.ports, A, HIDING, RENDITIONS, Selection())]

    assert (await added(), await added()) == ([1], [0])
    await shelf.drain()
    assert (await shelf.images.get(image.id)).processing == HIDING.canonical
