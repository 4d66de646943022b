"""A load balancer, and the clients that measure how long no result comes."""

import asyncio
import io
import itertools
import json
import random
import time
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

import httpx
from PIL import Image

from tests.support.chaos.connections import Connections
from tests.support.chaos.ledger import Ledger
from tests.support.chaos.load import RETRY_LATER
from tests.support.chaos.samples import GOOD, rendered
from tests.support.files.pictures import photo_jpeg
from tests.support.machines.network import Machine

URL = "http://balancer:3000"


class Balancer(Connections):
    """Sends each request to a gateway that is ready, or to any if none is.

    It repeats no request.
    """

    def __init__(self, machines: list[Machine]) -> None:
        super().__init__()
        self._is_ready = dict.fromkeys(machines, True)

    async def watch(self, machine: Machine, http: httpx.AsyncClient) -> None:
        while True:
            try:
                self._is_ready[machine] = (
                    await http.get(f"http://{machine.ip}:3000/health/ready", timeout=4)
                ).is_success
            except httpx.TransportError:
                self._is_ready[machine] = False
            await asyncio.sleep(2)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        ready = [machine for machine, is_ready in self._is_ready.items() if is_ready]
        request.url = request.url.copy_with(host=random.choice(ready or list(self._is_ready)).ip)
        return await super().handle_async_request(request)


@dataclass(frozen=True, slots=True)
class Attempt:
    """One attempt of a client to get a result.

    `failure` is empty if the response had the finished result.

    The times are those of time.time(), as in the logs.
    """

    kind: str
    began: float
    ended: float
    failure: str


class Pulse:
    """Begins an upload and a visit every second, each of a new picture, and waits for their results."""

    def __init__(
        self, http: httpx.AsyncClient, authorization: dict[str, str], ledger: Ledger, site: Path, log: Path
    ) -> None:
        self._http = http
        self._authorization = authorization
        self._ledger = ledger
        self._site = site
        self._log = log
        self.attempts: list[Attempt] = []

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            for number in itertools.count():
                group.create_task(self._attempt("upload" if number % 2 else "visit", number))
                await asyncio.sleep(0.5)

    def longest_pause(self, kind: str, start: float, end: float) -> tuple[float, float]:
        """Returns the start and the end of the longest time without a result."""
        results = [
            each.ended for each in self.attempts if each.kind == kind and not each.failure and start < each.ended < end
        ]
        return max(itertools.pairwise([start, *results, end]), key=lambda pair: pair[1] - pair[0])

    async def check_steady(self) -> None:
        assert len(self.attempts) >= 10
        assert not (failures := [each.failure for each in self.attempts[-10:] if each.failure]), failures

    async def _attempt(self, kind: str, number: int) -> None:
        began = time.time()
        try:
            response, is_done = await (self._upload if kind == "upload" else self._visit)(number)
            failure = "" if is_done else f"{response.status_code} from {response.url.host}: {response.text[:300]}"
            if not response.is_success and response.status_code not in RETRY_LATER:
                self._ledger.wrong_responses.append(f"{kind} {number}: {failure}")
        except httpx.TransportError as error:
            failure = f"{type(error).__name__} at {error.request.url.host}"
        self.attempts.append(Attempt(kind, began, time.time(), failure))
        with self._log.open("a") as log:
            print(json.dumps(asdict(self.attempts[-1])), file=log)

    async def _upload(self, number: int) -> tuple[httpx.Response, bool]:
        sample = rendered(f"pulse-{number}.jpg", GOOD, photo_jpeg(96, 64, number), "resize:40")
        response = await self._http.post(
            f"{URL}/api/v1/images",
            headers=self._authorization | {"Prefer": "wait=10"},
            files={"image": (sample.name, sample.content)},
            data={"processing": sample.processing},
        )
        if response.is_success:
            self._ledger.accept(response.json()["id"], sample.name, sample)
        return response, response.is_success and response.json()["status"] == "completed"

    async def _visit(self, number: int) -> tuple[httpx.Response, bool]:
        colour = (*divmod(number, 256), 99)
        Image.new("RGB", (128, 64), colour).save(self._site / f"{number}.png")
        response = await self._http.get(f"{URL}/s/site/{number}.png?w=64")
        if response.is_success and _colours(response.content) != [(64 * 32, colour)]:
            self._ledger.wrong_responses.append(f"visit {number} got another picture than its file has")
        return response, response.is_success


def _colours(content: bytes) -> list | None:
    with suppress(OSError):
        return Image.open(io.BytesIO(content)).convert("RGB").getcolors()
    return None
