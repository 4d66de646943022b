"""The image's content follows a first name that hides more, on both databases."""

from dataclasses import replace

import pytest

from common.domain.images.image import Priority
from common.domain.processings.processing import parse
from gateway.images.fetch_content import reread_rendition
from gateway.images.put_rendition import put_rendition
from gateway.limits import GatewayLimits
from tests.support.gateway import DEFAULTS
from tests.support.shelf import A, Shelf
from tests.support.world import ALICE, RENDITIONS

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
HIDING = parse("redact:5x5+1+1")


@pytest.fixture
def shelf(images, tmp_path):
    return Shelf(tmp_path, images)


async def put(shelf, image, name):
    return await put_rendition(shelf.ports, image, name, HIDING, Priority.NORMAL, RENDITIONS)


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
