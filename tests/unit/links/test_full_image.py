"""Links to an image that has as many renditions as it may."""

import asyncio

from common.ports.blob_store import Bucket
from tests.support.api.gateway import running, slug
from tests.support.api.links import signed
from tests.support.by_path.sources import shop
from tests.support.virtual_time import in_virtual_time


async def visit(world, image_id, width):
    return await world.http.get(signed(image_id, f"resize:{width}"))


async def test_a_link_whose_picture_gave_way_works_again_on_a_gateway_that_remembers_it():
    async with shop(settings={"max_renditions": 2}) as world:
        image_id = await world.uploaded(processing="none")
        gateway = world.app.state.gateway
        remembering = gateway.links
        first = await visit(world, image_id, 1)
        old = await world.images.rendition(image_id, "resize:1")
        gateway.links = type(remembering)(gateway.ports, gateway.limits, gateway.renditions, gateway.stopping)
        for width in (2, 3):
            assert (await visit(world, image_id, width)).status_code == 200
        assert await world.images.rendition(image_id, "resize:1") is None
        del world.blobs.objects[Bucket.PROCESSED, old.result.key]

        gateway.links = remembering
        again = await visit(world, image_id, 1)

        assert (again.status_code, again.content) == (200, first.content)
        assert await world.images.rendition(image_id, "resize:1")


@in_virtual_time
async def test_more_links_at_once_than_the_image_has_room_for_all_succeed():
    async with shop(settings={"max_renditions": 3}) as world:
        image_id = await world.uploaded(processing="none")

        responses = await asyncio.gather(*(visit(world, image_id, width) for width in range(1, 13)))

        assert [each.status_code for each in responses] == [200] * 12
        assert len({each.content for each in responses}) == 12


async def test_a_visitor_learns_what_fills_the_image():
    async with running(max_renditions=1) as world:
        response = await visit(world, await world.completed(), 1)

        assert slug(response) == (409, "too-many-renditions")
        assert "1 named" in response.json()["detail"]
