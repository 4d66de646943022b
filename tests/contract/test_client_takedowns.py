"""The Python client's takedowns, whose types must match what the service returns."""

import pytest

from image_processor_client import AsyncClient, HiddenFile, Takedown
from tests.support.api.gateway import ALICE, PICTURE


@pytest.mark.parametrize("images", ["sqlite"], indirect=True)
async def test_the_client_takes_down_by_id_or_link_and_lifts_that(world):
    client = AsyncClient("http://localhost", lambda: ALICE["Authorization"].split()[1], http=world.http)
    image = await client.upload(PICTURE, processing="none")
    link = await client.link(image["id"], "resize:10")

    takedown = await client.take_down(image["id"], "A court order")
    assert takedown.keys() == Takedown.__annotations__.keys()
    assert [each["id"] for each in takedown["ended"]] == [image["id"]]
    hidden = (await client.take_down_url(link))["hidden_file"]
    assert hidden.keys() == HiddenFile.__annotations__.keys()
    assert hidden["reason"] == "A court order"
    assert [each async for each in client.hidden_files()] == [hidden]

    await client.allow_file(hidden["image_id"])
    assert [each async for each in client.hidden_files()] == []
