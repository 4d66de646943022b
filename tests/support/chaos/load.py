"""The clients of a chaos run.

They upload, repeat, read, fetch and delete, and check every response against the promises.

The same seed gives the same uploads at the same moments. What the clients then do depends on the responses, as with any
client.
"""

import asyncio
import hashlib
import random
import re
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

import httpx

from common.ports.status_cache import CACHED_SECONDS
from tests.support.chaos.connections import Connections
from tests.support.chaos.ledger import FINAL, Accepted, Ledger
from tests.support.chaos.samples import CORRUPT, GOOD, Sample, choose
from tests.support.chaos.ways import SECOND, WAYS

# Of uploads: with an idempotency key, sent twice at once, deleted some time later, watched by a second reader, with a
# second rendition, and with one that is added when the first is final.
KEYED = 0.4
DOUBLED = 0.05
DELETED = 0.06
WATCHED = 0.3
SEVERAL = 0.2
ADDED = 0.2
LATER = "resize:50"
PRIORITIES = {"high": 1, "normal": 3, "low": 1}
UPLOADS_AT_ONCE = 64
GIVES_UP_AFTER = 30  # tries of an upload with a key
TIME_LIMIT_SECONDS = 12.0
READS_AFTER_THE_END = 2
SECONDS_BETWEEN = 2.0
# These statuses mean "try again later" and promise nothing.
RETRY_LATER = (429, 503)
REFUSALS = (413, 415, 422)
_VERSION = re.compile(r'W/"(\d+)')


@dataclass(frozen=True, slots=True, kw_only=True)
class Order:
    """One upload to be made, `at` so many seconds after the start, at one gateway first.

    `key`: its idempotency key.
    """

    number: int
    at: float
    sample: Sample
    priority: str
    gateway: int
    key: str | None
    is_doubled: bool
    delete_after: float | None
    is_watched: bool
    has_second: bool
    adds_later: bool
    way: Any
    permits: list[httpx.Response] = field(default_factory=list)

    @property
    def filename(self) -> str:
        return f"{self.number}.jpg"


def make_orders(seed: int, rate: float, seconds: float, samples: dict[str, list[Sample]]) -> Iterator[Order]:
    """Yields the orders for a run's uploads.

    `rate` a second on average, at random moments.
    """
    dice = random.Random(f"orders {seed}")
    at = dice.expovariate(rate)
    number = 0
    while at < seconds:
        is_keyed = dice.random() < KEYED
        sample = choose(samples, dice)
        may_have_more = sample.kind in (GOOD, CORRUPT)
        yield Order(
            number=number,
            at=at,
            sample=sample,
            priority=dice.choices(list(PRIORITIES), list(PRIORITIES.values()))[0],
            gateway=dice.randrange(2),
            key=f"{seed}-{number}" if is_keyed else None,
            is_doubled=is_keyed and dice.random() < DOUBLED / KEYED,
            delete_after=dice.uniform(0, 8) if dice.random() < DELETED else None,
            is_watched=dice.random() < WATCHED,
            has_second=dice.random() < SEVERAL and may_have_more,
            adds_later=dice.random() < ADDED and may_have_more,
            way=dice.choices(list(WAYS), list(WAYS.values()))[0],
        )
        at = at + dice.expovariate(rate)
        number = number + 1


class Load:
    """The clients that send a run's uploads and check the responses.

    `urls`: of the gateways, at any of which everything can be asked.

    `authorization` is kept fresh from outside.
    """

    def __init__(self, urls: list[str], ledger: Ledger, http: httpx.AsyncClient) -> None:
        self.authorization: dict[str, str] = {}
        self.sent = 0
        self.accepted_by_way = Counter()
        self._urls = urls
        self._ledger = ledger
        self._http = http
        self._places = asyncio.Semaphore(UPLOADS_AT_ONCE)
        self._turn = 0
        self._dice = random.Random(0)

    async def run(self, orders: Iterator[Order]) -> None:
        """Runs until all uploads are sent and their clients are done.

        Cancelling it ends all clients.
        """
        loop = asyncio.get_running_loop()
        start = loop.time()
        async with asyncio.TaskGroup() as clients:
            for order in orders:
                await asyncio.sleep(start + order.at - loop.time())
                await self._places.acquire()
                self.sent += 1
                clients.create_task(self._serve(order))

    async def _serve(self, order: Order) -> None:
        try:
            entries = await asyncio.gather(*(self._upload(order, twin) for twin in range(1 + order.is_doubled)))
        finally:
            self._places.release()
        images = {entry.image_id: entry for entry in entries if entry is not None}
        if len(images) > 1:
            for entry in images.values():
                entry.wrong.append(f"one of two images of one idempotency key: {' and '.join(images)}")
        async with asyncio.TaskGroup() as readers:
            for entry in images.values():
                for _ in range(1 + order.is_watched):
                    readers.create_task(self._follow(entry))
                if order.adds_later:
                    readers.create_task(self._add_later(entry))
                if order.delete_after is not None:
                    readers.create_task(self.delete_later(entry, order.delete_after))

    async def _upload(self, order: Order, twin: int) -> Accepted | None:
        """→ the image, where it was accepted.

        Without a key a client whose upload failed cannot try again safely, and does not.
        """
        for attempt in range(GIVES_UP_AFTER if order.key else 1):
            if attempt:
                await asyncio.sleep(min(0.2 * attempt, 2.0))
            try:
                gateway = self._urls[(order.gateway + attempt + twin) % len(self._urls)]
                response = await order.way(self._http, gateway, self.authorization, order)
            except httpx.TransportError as error:
                self._ledger.refused[f"no answer ({type(error).__name__})"] += 1
                continue
            if response.status_code == 202:
                entry = self._ledger.accept(response.json()["id"], order.filename, order.sample)
                entry.further |= {SECOND} if order.has_second else set()
                self.accepted_by_way[order.way.__name__.replace("_", " ")] += 1
                return entry
            self._ledger.refused[str(response.status_code)] += 1
            # The refusal of its twin has removed the file of a direct upload.
            is_removed = order.is_doubled and not order.sample.is_accepted and "not-uploaded" in response.text
            if response.status_code not in RETRY_LATER and not is_removed:
                if response.status_code not in REFUSALS or order.sample.is_accepted:
                    self._complain("upload", response, f"{order.sample.name} demands to be {order.sample.demand}")
                return None
        return None

    async def _follow(self, entry: Accepted) -> None:
        """Reads until it is final or gone, then fetches the bytes, then reads again: nothing may change any more."""
        pause = 0.1
        while entry.status not in FINAL and not entry.is_gone and not entry.lost:
            await self.read(entry)
            await asyncio.sleep(pause)
            pause = min(pause * 1.5, 1.0)
        await self.fetch(entry)
        for _ in range(READS_AFTER_THE_END):
            await asyncio.sleep(SECONDS_BETWEEN)
            await self.read(entry)

    async def read(self, entry: Accepted) -> bool:
        """Asks once for its state.

        Returns whether a gateway responded.
        """
        known = (entry.known_to_all, entry.is_gone_for_all)
        may_be_gone = entry.delete_sent
        # The whole resource or the status alone, waiting for the end or not.
        path = f"/api/v1/images/{entry.image_id}" + self._dice.choice(("", "/status", "/status"))
        response = await self._ask("GET", path, self._dice.choice(({}, {}, {}, {"Prefer": "wait=2"})))
        if response is None:
            return False
        if response.status_code == 404:
            entry.see_nothing(could_be_deleted=may_be_gone or entry.delete_sent)
        elif response.status_code == 200 and (tag := _VERSION.match(response.headers.get("ETag", ""))):
            entry.see(response.json()["status"], int(tag[1]), known[0], was_gone=known[1])
        else:
            self._complain("read", response, entry.image_id)
        return True

    async def _read_with_retries(self, entry: Accepted) -> None:
        while not await self.read(entry):  # noqa: ASYNC110 - no event says that a gateway works again
            await asyncio.sleep(0.5)

    async def fetch(self, entry: Accepted) -> None:
        """Checks that the bytes equal those of an undisturbed render.

        Retries until a gateway responds.
        """
        while not entry.is_gone and not entry.lost:
            response = await self._ask("GET", f"/api/v1/images/{entry.image_id}/content", {})
            if response is None:
                await asyncio.sleep(0.5)
                continue
            expected = entry.sample.result
            if response.status_code == 404:
                entry.see_nothing(could_be_deleted=entry.delete_sent)
                return
            entry.see_something()
            if response.status_code == 200:
                found = hashlib.sha256(response.content).hexdigest()
                if expected is None or found != expected.sha256:
                    entry.wrong.append(
                        f"other bytes than {entry.sample.name} demands: {len(response.content)}, {found}"
                    )
            elif response.status_code != 409 or entry.status == "completed":
                self._complain("fetch", response, entry.image_id)
            return

    async def _add_later(self, entry: Accepted) -> None:
        """Asks for one more rendition once the image is final.

        Retries until a gateway responds.
        """
        await self._follow(entry)
        while not entry.is_gone and not entry.lost:
            path = f"/api/v1/images/{entry.image_id}/renditions/later"
            entry.later_asked += 1
            response = await self._ask("PUT", path, {}, json={"processing": LATER})
            if response is None:
                await asyncio.sleep(0.5)
                continue
            if response.status_code in (200, 202):
                entry.further.add(LATER)
            elif response.status_code != 404 or not entry.delete_sent:
                self._complain("rendition", response, entry.image_id)
            return

    async def delete_later(self, entry: Accepted, seconds: float) -> None:
        """Repeats the deletion until it is confirmed, and asks each gateway when its cache must know of it.

        A DELETE gets its 404 only when the replica has the deletion too.
        """
        await asyncio.sleep(seconds)
        entry.delete_sent = True
        while not entry.is_gone:
            response = await self._ask("DELETE", f"/api/v1/images/{entry.image_id}", {})
            if response is None:
                await asyncio.sleep(0.5)
            elif response.status_code in (200, 404):
                entry.confirm_deletion()
            else:
                self._complain("deletion", response, entry.image_id)
                return
        await asyncio.sleep(CACHED_SECONDS + 0.1)
        # These start together, so the rotation gives each another gateway.
        await asyncio.gather(*(self._read_with_retries(entry) for _ in self._urls))

    async def _ask(self, method: str, path: str, headers: dict[str, str], json: object = None) -> httpx.Response | None:
        """Asks the gateways in rotation.

        Returns None if there is no response now.
        """
        self._turn += 1
        self._ledger.reads += 1
        try:
            response = await self._http.request(
                method, self._urls[self._turn % len(self._urls)] + path, headers=self.authorization | headers, json=json
            )
        except httpx.TransportError as error:
            self._ledger.unanswered_reads[f"no answer ({type(error).__name__})"] += 1
            return None
        if response.status_code in RETRY_LATER:
            self._ledger.unanswered_reads[str(response.status_code)] += 1
            return None
        return response

    def _complain(self, what: str, response: httpx.Response, about: str) -> None:
        self._ledger.wrong_responses.append(f"{what} answered {response.status_code} ({about}): {response.text[:300]}")


def new_client() -> httpx.AsyncClient:
    return httpx.AsyncClient(timeout=TIME_LIMIT_SECONDS, transport=Connections(), trust_env=False)


@asynccontextmanager
async def open_load(urls: list[str], ledger: Ledger) -> AsyncIterator[Load]:
    async with new_client() as http:
        yield Load(urls, ledger, http)
