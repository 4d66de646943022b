"""Whichever call to a port fails, before or after it took effect.

No picture is lost, and a second request does the rest.
"""

from itertools import count
from unittest.mock import patch

import pytest

from gateway.cloudinary import upload_picture
from gateway.state import Gateway
from tests.support.api.fake_cloud import (
    BLUE,
    A,
    B,
    cloud,
    same_second,  # noqa: F401 - a fixture
    signed,
)
from tests.support.worlds.disturbed import Failing

# Each request, and what the URLs of a and b show after it.
CALLS = {
    "overwrite": (lambda shop: shop.post(signed({"public_id": "a"}), BLUE), ("blue", "blue")),
    "rename": (
        lambda shop: shop.call("rename", from_public_id="a", to_public_id="b", overwrite="1"),
        (None, "red"),
    ),
    "destroy": (lambda shop: shop.call("destroy", public_id="a"), (None, "blue")),
}


async def shown(shop):
    shop.world.app.state.gateway = Gateway(shop.world.settings, shop.world.ports)
    return tuple([await shop.colour(url) if (await shop.http.head(url)).is_success else None for url in (A, B)])


@pytest.mark.slow
@pytest.mark.usefixtures("same_second")
@pytest.mark.parametrize("after", [False, True])
@pytest.mark.parametrize("name", CALLS)
async def test_failed_call(name, after):
    request, done = CALLS[name]
    for call in count(1):
        async with cloud() as shop:
            await shop.upload(public_id="a")
            await shop.upload(BLUE, public_id="b")
            failing = Failing(shop.world.ports, call, after=after)
            shop.world.app.state.gateway = Gateway(shop.world.settings, failing.ports)

            # no dispatcher makes up for a lost message here
            with patch.object(upload_picture, "OVERWRITE_SECONDS", 0.1):
                status = (await request(shop)).status_code

            assert status in (200, 500), failing.at
            assert await shown(shop) in ([done] if status == 200 else [("red", "blue"), done]), failing.at
            assert (await request(shop)).status_code in (200, 404)
            assert await shown(shop) == done, failing.at
        if failing.at is None:
            break
    assert call > 3
