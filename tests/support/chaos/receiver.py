"""The clients of a chaos run that receive events: a webhook's receiver and a reader of the stream."""

import asyncio
import json
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from itertools import count

import httpx

from common.ports import Ports
from tests.support.chaos.ledger import FINAL, Accepted, Row
from tests.support.chaos.system import System
from tests.support.polling import eventually, wait_until
from tests.support.servers.databases import execute
from tests.support.servers.receivers import Receiver
from tests.support.servers.sockets import Server

# Longer than a delivery is held for a worker that was killed.
DELIVERED_SECONDS = 120.0
HOLDS_ENDED = "UPDATE deliveries SET due_at = now() WHERE attempts > 0 AND due_at < now() + interval '1 minute'"
# The first responses are errors, so some events are sent again.
REFUSED = 5
RECONNECT_SECONDS = 0.2
EVENTS = "/api/v1/events"


class _RefusingOnce(Receiver):
    """Refuses no event twice, because its next attempt would come five minutes later."""

    def next_status(self):
        return super().next_status() if self.statuses and self.ids.count(self.ids[-1]) == 1 else 204


@asynccontextmanager
async def receiving(system: System) -> AsyncIterator[Receiver]:
    """Returns a receiver that gets all events of the run's user."""
    receiver = _RefusingOnce([503] * REFUSED)
    async with Server(receiver) as server:
        hook = {"url": f"http://localhost:{server.address.partition(':')[2]}/"}
        headers = await asyncio.to_thread(system.as_user)
        async with httpx.AsyncClient(trust_env=False) as http:
            response = await http.post(f"{system.urls[0]}/api/v1/webhooks", headers=headers, json=hook)
        assert response.status_code == 201, response.text
        yield receiver


@asynccontextmanager
async def following(system: System) -> AsyncIterator[list[str]]:
    """→ the ids of the events that a reader of the stream has got.

    When the stream ends, the reader goes on at another gateway.
    """
    ids: list[str] = []
    async with httpx.AsyncClient(trust_env=False, timeout=httpx.Timeout(5, read=30)) as http:
        headers = await asyncio.to_thread(system.as_user)
        page = await http.get(f"{system.urls[0]}{EVENTS}", headers=headers | {"Accept": "application/json"})
        beginning: str = page.raise_for_status().json()["next"]

        async def follow() -> None:
            for number in count():
                with suppress(httpx.HTTPError):
                    headers = await asyncio.to_thread(system.as_user) | {"Last-Event-ID": ids[-1] if ids else beginning}
                    async with http.stream(
                        "GET", f"{system.urls[number % len(system.urls)]}{EVENTS}", headers=headers
                    ) as response:
                        response.raise_for_status()
                        event_id = ""
                        has_data = False
                        async for line in response.aiter_lines():
                            if line.startswith("id: "):
                                event_id = line.removeprefix("id: ")
                            elif line.startswith("data: "):
                                has_data = True
                            elif not line and has_data:
                                # An event counts once it is complete.
                                ids.append(event_id)
                                has_data = False
                await asyncio.sleep(RECONNECT_SECONDS)

        reading = asyncio.create_task(follow())
        try:
            yield ids
        finally:
            reading.cancel()
            await asyncio.wait([reading])


async def judge_followed(ids: Collection[str], receiver: Receiver) -> list[str]:
    """Returns what is wrong with the events of the stream, which has to tell each one of the webhook's once."""
    expected = set(receiver.ids)

    async def has_all() -> bool:
        return expected <= set(ids)

    with suppress(AssertionError):
        await eventually(has_all, "the stream to tell everything", DELIVERED_SECONDS)
    wrong = [f"the stream didn't tell the event {event_id}" for event_id in expected - set(ids)]
    wrong += [f"only the stream told the event {event_id}" for event_id in set(ids) - expected]
    return wrong + [
        f"the stream told the event {event_id} {times} times" for event_id, times in Counter(ids).items() if times > 1
    ]


def end_holds(system: System) -> None:
    """Saves the minute for which a delivery is held if a fault has interrupted it.

    One that is held for longer stays so.
    """
    asyncio.run(execute(system.settings.postgres_url.get_secret_value(), HOLDS_ENDED))


def wait_until_delivered(system: System) -> None:
    async def is_left(ports: Ports) -> bool:
        return (await ports.health.backlog()).undelivered_seconds > 0

    wait_until(lambda: not system.inventory.with_ports(is_left), "all webhooks to be delivered", DELIVERED_SECONDS)


def judge_told(receiver: Receiver, accepted: Collection[Accepted], rows: Mapping[str, Row]) -> list[str]:
    """Returns what is wrong with the events.

    That is a final image that wasn't told, an event that isn't so, or one that came with several ids.
    """
    ids: dict[tuple[str, str], set[str]] = defaultdict(set)
    for message in receiver.received:
        event = json.loads(message.body)
        about = event["data"].get("image_id") or event["data"]["id"]
        # An image has one end. Its later rendition has one too, as there is only one.
        ids[event["type"], about].add(message.id)
    final = {
        (f"image.{row.status}", row.image_id) for row in rows.values() if row.upload_id is None and row.status in FINAL
    }
    deleted = {
        ("image.deleted", entry.image_id) for entry in accepted if entry.delete_sent and entry.image_id not in rows
    }
    wrong = [f"no webhook told {event} of {image_id}" for event, image_id in (final | deleted) - ids.keys()]
    # Repeating a PUT whose response was lost retries a failed rendition.
    attempts = {("rendition.failed", entry.image_id): entry.later_asked for entry in accepted if entry.later_asked}
    wrong += [
        f"webhooks told {event} of {image_id} with {len(each)} ids"
        for (event, image_id), each in ids.items()
        if len(each) > attempts.get((event, image_id), 1)
    ]
    ends = {f"image.{status}" for status in FINAL}
    untrue = [told for told in ids if told[0] in ends and told[1] in rows and told not in final]
    return wrong + [f"a webhook told {event} of {image_id}, which isn't so" for event, image_id in untrue]


def summary(receiver: Receiver) -> str:
    """Returns a line for the report."""
    times = Counter(receiver.ids)
    return f"{len(times):,} events, {sum(count > 1 for count in times.values())} of them more than once"
