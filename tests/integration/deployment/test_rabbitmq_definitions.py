"""`rabbitmq/definitions.json` is what the program declares.

With it, an account that may declare nothing can do everything.
"""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit
from uuid import uuid4

import pytest

from common.adapters.rabbitmq import RabbitMqQueue
from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage, decode
from common.errors import WrongConfiguration
from tests.support.polling import eventually
from tests.support.servers.broker import Broker, open_broker

DEFINITIONS = json.loads((Path(__file__).parents[3] / "rabbitmq" / "definitions.json").read_text())
# What an operator would write for an account that may declare nothing.
PERMISSIONS = {"configure": "^$", "write": r"^images(\..*)?$", "read": r"^images(\..*)?$"}


@pytest.fixture
async def broker(rabbitmq_url: str) -> AsyncIterator[Broker]:
    async with open_broker(rabbitmq_url) as broker:
        yield broker


@pytest.fixture
async def imported(broker: Broker) -> Broker:
    await broker.ask("POST", "definitions/{}", json=DEFINITIONS)
    return broker


@pytest.fixture
async def restricted(broker: Broker) -> AsyncIterator[str]:
    """Returns the URL of an account of its own."""
    user = f"test-{uuid4()}"
    await broker.ask("PUT", f"users/{user}", json={"password": "password", "tags": ""})
    await broker.ask("PUT", f"permissions/{{}}/{user}", json=PERMISSIONS)
    parts = urlsplit(broker.url)
    yield parts._replace(netloc=f"{user}:password@{parts.hostname}:{parts.port or 5672}").geturl()
    await broker.ask("DELETE", f"users/{user}")


@pytest.fixture
async def queue(restricted: str) -> AsyncIterator[RabbitMqQueue]:
    queue = RabbitMqQueue(restricted, 10, declares=False)
    yield queue
    await queue.close()


def named(entries: list[dict[str, Any]], *keys: str) -> list[dict[str, Any]]:
    """Without what an export adds, in an order."""
    return sorted(({key: entry[key] for key in keys} for entry in entries), key=str)


async def test_the_file_is_what_the_program_declares(broker: Broker) -> None:
    # given
    queue = RabbitMqQueue(broker.url, 10)
    await queue.check()
    await queue.close()

    # when
    declared = await broker.ask("GET", "definitions/{}")

    # then
    for what, keys in (
        ("exchanges", ("name", "type", "durable", "auto_delete", "internal", "arguments")),
        ("queues", ("name", "durable", "auto_delete", "arguments")),
        ("bindings", ("source", "destination", "destination_type", "routing_key", "arguments")),
    ):
        assert named(DEFINITIONS[what], *keys) == named(declared[what], *keys)


async def test_a_program_that_declares_finds_what_was_imported_as_it_must_be(imported: Broker) -> None:
    queue = RabbitMqQueue(imported.url, 10)

    await queue.check()

    await queue.close()


async def test_an_account_that_may_declare_nothing_publishes_receives_and_counts(
    imported: Broker, queue: RabbitMqQueue
) -> None:
    job = JobMessage(job_id=uuid4(), request_id="request-1")

    await queue.check()
    await queue.publish(job, Priority.LOW)
    assert (await queue.depths())["low"] == 1
    async with asyncio.timeout(20), aclosing(queue.deliveries(1)) as deliveries:
        await (await anext(deliveries)).requeue()
        again = await anext(deliveries)
        assert decode(again.body, again.request_id) == job
        await again.reject()

    # RabbitMQ doesn't confirm a rejection, and moves the message afterwards.
    assert len(await eventually(lambda: imported.read("images.dead"), "the dead letter")) == 1


@pytest.mark.parametrize(
    "missing", ["exchanges/{}/images", "exchanges/{}/images.dlx", "queues/{}/images.low", "queues/{}/images.dead"]
)
async def test_what_is_missing_is_named_and_stops_a_worker(
    imported: Broker, queue: RabbitMqQueue, missing: str
) -> None:
    # given
    await imported.ask("DELETE", missing)

    # when
    with pytest.raises(WrongConfiguration) as caught:
        async with asyncio.timeout(20), aclosing(queue.deliveries(1)) as deliveries:
            await anext(deliveries)
    with pytest.raises(WrongConfiguration):
        await queue.check()

    # then
    assert f"'{missing.rpartition('/')[2]}'" in caught.value.detail
    assert "import rabbitmq/definitions.json" in caught.value.detail


async def test_an_account_that_may_not_declare_and_tries_is_told_of_the_setting(
    imported: Broker, restricted: str
) -> None:
    queue = RabbitMqQueue(restricted, 10)

    with pytest.raises(WrongConfiguration) as caught:
        await queue.check()

    await queue.close()
    assert "ACCESS_REFUSED" in caught.value.detail
    assert "RABBITMQ_DECLARE=false" in caught.value.detail
    assert "\n" not in caught.value.detail
