"""What open event streams cost a gateway, how soon an event reaches them, and what writing an event costs an image.

The streams belong to the three demo users, one of whom is an admin and gets everybody's events. Each user gets as many as a gateway
allows. Meanwhile, one client reads a status again and again, to see whether the streams delay others.
"""

import asyncio
import json
import statistics
import tempfile
import time
from base64 import urlsafe_b64decode
from datetime import timedelta
from pathlib import Path
from urllib.parse import urlsplit

import httpx
from redis.asyncio import Redis
from rich.console import Console
from rich.table import Table

from bench.results import show, write_results
from bench.running import Running, rss_bytes, running
from common.adapters.redis.notifier import CHANNEL
from common.domain.job import Job
from common.domain.rendition import Result
from common.ports import Stores
from common.runtime.connections import DIRECT
from common.runtime.http_server import allow_open_files
from gateway.limits import MAX_STREAMS
from tests.support.builders import image
from tests.support.databases import opened

OWNER, USERS = "user", ("user", "other", "admin-user")
HOUR = timedelta(hours=1)
RESULT = Result(key="a/1", content_type="image/jpeg", size_bytes=1, sha256="0" * 64, width=1, height=1)


def run(out: Path, *, quick: bool) -> None:
    console = Console()
    allow_open_files()
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, running(Path(folder), workers=0) as system:
        found = asyncio.run(_measure(system, 50 if quick else MAX_STREAMS, 5 if quick else 20))
        found |= asyncio.run(_complete(system.environment["POSTGRES_URL"], 100 if quick else 3000))
    table = Table("", title="event streams", title_justify="left")
    table.add_column("", justify="right")
    for name, value in found.items():
        table.add_row(name, f"{value:,.2f}".removesuffix(".00"))
    show(console, out, "events", [table])
    rows = [{"case": name, "value": value, "of": "a gateway"} for name, value in found.items()]
    console.print(f"Written: {write_results(out, 'events', rows, x='case', y='value', by='of')}")


class Stream:
    """Counts the events that it receives."""

    def __init__(self, user: str) -> None:
        self.user = user
        self.events = 0
        self._reading: asyncio.Task[None] | None = None

    async def open(self, url: str, token: str) -> bool:
        """Returns whether the gateway has a place for it."""
        address = urlsplit(url)
        reader, writer = await asyncio.open_connection(address.hostname, address.port, limit=1 << 20)
        writer.write(f"GET /api/v1/events HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n\r\n".encode())
        if b" 200 " not in await reader.readline():
            writer.close()
            return False
        self._reading = asyncio.create_task(self._count(reader, writer))
        return True

    async def _count(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while line := await reader.readline():
                self.events += line.startswith(b"event: ")
        finally:
            writer.close()


async def _measure(system: Running, max_streams: int, events: int) -> dict[str, float]:
    gateway, url = system.gateways[0], system.gateway_url
    async with (
        httpx.AsyncClient(base_url=url, mounts=DIRECT, timeout=30) as http,
        Redis.from_url(system.environment["REDIS_URL"]) as redis,
        opened(system.environment["POSTGRES_URL"]) as sql,
    ):
        store = Stores(**sql.ports)
        tokens = {user: await _token(system, http, user) for user in USERS}
        owner = json.loads(urlsafe_b64decode(tokens[OWNER].split(".")[1] + "=="))["sub"]
        status = f"/api/v1/images/{(await store.images.add(image(owner=owner), HOUR)).image.id}/status"
        headers = {"Authorization": f"Bearer {tokens[OWNER]}"}
        quiet = await _times(http, status, headers, 300)
        before, streams = rss_bytes(gateway), list[Stream]()
        for user in USERS:
            while len(streams) < max_streams and await (stream := Stream(user)).open(url, tokens[user]):
                streams.append(stream)
        opened_bytes = rss_bytes(gateway) - before
        told = [stream for stream in streams if stream.user != "other"]
        reading = asyncio.create_task(_times(http, status, headers, 100 * events))
        delays = []
        for number in range(1, events + 1):
            held = await _claimed(store, owner)
            began = time.perf_counter()
            await store.jobs.complete(held.id, held.fence, RESULT)
            await redis.publish(CHANNEL, str(held.id))
            while any(stream.events < number for stream in told):  # noqa: ASYNC110 - an event for each stream would take time
                await asyncio.sleep(0.002)
            delays.append(1000 * (time.perf_counter() - began))
        reading.cancel()
        busy = await reading
        used_bytes = rss_bytes(gateway) - before
    return {
        "open streams": len(streams),
        "KB of memory for each": opened_bytes / len(streams) / 1000,
        f"the same after {events} events": used_bytes / len(streams) / 1000,
        f"ms until an event has reached {len(told):,} of them": statistics.median(delays),
        "ms for a status read, without streams": statistics.median(quiet),
        "ms for a status read, while events are sent": statistics.median(busy),
        "the slowest of 100": sorted(busy)[-(len(busy) // 100) - 1],
    }


async def _times(http: httpx.AsyncClient, path: str, headers: dict[str, str], count: int) -> list[float]:
    """Returns how many ms each request took, also if it is cancelled."""
    times: list[float] = []
    try:
        while len(times) < count:
            began = time.perf_counter()
            (await http.get(path, headers=headers)).raise_for_status()
            times.append(1000 * (time.perf_counter() - began))
    except asyncio.CancelledError:
        pass
    return times


async def _token(system: Running, http: httpx.AsyncClient, user: str) -> str:
    form = {"grant_type": "password", "client_id": system.settings.keycloak_client_id, "username": user, "password": "password"}
    response = await http.post(f"{system.settings.issuer}/protocol/openid-connect/token", data=form)
    return str(response.raise_for_status().json()["access_token"])


async def _claimed(store: Stores, owner: str) -> Job:
    held = await store.jobs.claim((await store.images.add(image(owner=owner), HOUR)).image.id, HOUR)
    if held is None:
        raise RuntimeError("a new image could not be claimed")
    return held


async def _complete(database: str, calls: int) -> dict[str, float]:
    """Times a worker's last statement for an image, alternately with and without the trigger that writes the event."""
    times: dict[str, list[float]] = {"ENABLE": [], "DISABLE": []}
    async with opened(database, 1) as sql:
        store = Stores(**sql.ports)
        for number in range(calls):
            how = ("ENABLE", "DISABLE")[number // 50 % 2]
            if number % 50 == 0:
                async with sql.database.connected() as connection:
                    await connection.exec_driver_sql(f"ALTER TABLE images {how} TRIGGER images_event")
            held = await _claimed(store, "alice")
            began = time.perf_counter()
            await store.jobs.complete(held.id, held.fence, RESULT)
            times[how].append(1000 * (time.perf_counter() - began))
    return {
        "ms to complete an image, with its event": statistics.median(times["ENABLE"]),
        "ms to complete an image, without": statistics.median(times["DISABLE"]),
    }
