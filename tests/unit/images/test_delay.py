"""An image says why it waits."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from common.domain.images.rendition import Delay, DelayCode
from tests.support.api.gateway import RESOURCES
from tests.support.api.tickets import send, ticket

DELAY = Delay(code=DelayCode.OUTAGE, reason="The object store was unavailable.", until=datetime(2030, 1, 1, tzinfo=UTC))


@pytest.mark.parametrize("path", RESOURCES)
async def test_a_poller_sees_the_delay_and_its_end(world, path):
    image = await world.images.get(await world.uploaded())
    await world.cache.put(replace(image, delay=DELAY))
    during = await world.get(path, image.id)
    await world.cache.put(image)
    after = await world.get(path, image.id, If_None_Match=during.headers["ETag"])

    assert during.json()["delay"] == {"code": "outage", "reason": DELAY.reason, "until": "2030-01-01T00:00:00Z"}
    assert after.status_code == 200
    assert after.json()["delay"] is None


async def test_a_ticket_holder_gets_no_delay(world):
    assert (await send(world, await ticket(world))).json().keys() & {"status", "delay"} == {"status"}
