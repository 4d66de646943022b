"""RabbitMQ says NOT_FOUND both for what is missing and for what it can't reach at the moment.

Only the first stops a worker.
"""

from unittest.mock import MagicMock

import pytest
from aiormq.exceptions import ChannelNotFoundEntity

from common.adapters.rabbitmq.connection import translated
from common.adapters.rabbitmq.topology import declare
from common.errors import Unavailable

QUEUE = "queue 'images.high' in vhost '/'"
# A single broker sends the first one too, if another program declares the same queue at that moment.
UNREACHABLE = f"home node 'rabbit@one' of durable {QUEUE} is down or inaccessible"
SLOW = f"failed to perform operation on {QUEUE} due to timeout"
# To a program that declares, this means that somebody has deleted it since.
MISSING = f"no {QUEUE}"


@pytest.mark.parametrize(
    ("reply", "passive"), [(UNREACHABLE, False), (UNREACHABLE, True), (SLOW, True), (MISSING, False)]
)
async def test_a_queue_that_may_come_back_is_an_outage(reply, passive):
    connection = MagicMock()
    connection.channel().__aenter__.return_value.declare_queue.side_effect = ChannelNotFoundEntity(
        f"NOT_FOUND - {reply}"
    )

    with pytest.raises(Unavailable) as caught, translated():
        await declare(connection, passive=passive)

    assert reply in caught.value.reason
