"""Histories of one path with overlapping fetches, and what the rule "the fetch that began last wins" demands of them.

A response is judged by the fetches that the origin has seen: it must show what one of them saw, and that one must be
late enough.
"""

import asyncio
import random
from dataclasses import dataclass
from typing import NamedTuple

import httpx

from tests.support.by_path.held_fetches import FILES, GONE, HeldService, outcome

STEPS = 16
LAST_STEPS = 6
# More would wait for the gateway's limits, and not for the origin.
MAX_WAITING = 5
_WEIGHTS = {"request": 9, "change": 7, "end": 2, "end_last": 4, "work": 3, "purge": 1, "delete": 1, "pin": 0.5}


class Step(NamedTuple):
    """One event in a history of fetches.

    `choice` picks the version, the file, the fetch or the replacement.

    A step that is impossible at its time does nothing.
    """

    kind: str
    gateway: int = 0
    choice: int = 0


def steps_of(seed):
    """The path begins as unknown, as copied, or as pinned.

    The last steps only end what has begun.
    """
    chance = random.Random(seed)
    start = [Step("request"), Step("end"), Step("pin")][: chance.choice((0, 2, 3))]
    kinds = chance.choices(list(_WEIGHTS), list(_WEIGHTS.values()), k=STEPS)
    kinds += chance.choices(("end", "end_last", "work"), k=LAST_STEPS)
    return start + [Step(kind, chance.randrange(2), chance.randrange(840)) for kind in kinds]


@dataclass
class _Request:
    """A request in a history, with how fresh its response must be.

    `earliest`: the step in which the fetch that it shows may have begun at the earliest, because of `reason`.
    """

    task: asyncio.Task[httpx.Response]
    began: int
    earliest: int
    reason: str


class History:
    """Takes steps at a new path.

    `faults`: what has broken the rule. `told`: what has happened, for people.
    """

    def __init__(self, service: HeldService, name: str) -> None:
        self.service = service
        self.origin = service.origin
        service.name, service.requests, self.origin.has, self.origin.fetches, self._start = (
            name,
            [],
            "old",
            [],
            self.origin.step,
        )
        self.faults: list[str] = []
        self.told: list[str] = []
        self._waiting: list[_Request] = []
        self._purges: list[int] = []
        self._earliest = 0, "nothing"
        self._first_seen: dict[tuple[int, str], int] = {}
        self._told_fetches = 0

    async def run(self, steps):
        for step in steps:
            await self._take(step)
        await self._settle()
        for gateway in (0, 1):
            self._tell(await self._send(gateway, "", is_signed=False))
            await self._settle()
            if (shown := outcome(self.service.requests[-1])) != (last := self.origin.fetches[-1].saw):
                self.faults.append(f"In the end, gateway {gateway} shows {shown}, but the last fetch saw {last}.")

    async def _settle(self):
        for _ in range(100):
            if not (self.service.held or self.service.replacements):
                break
            await self._take(Step("work" if self.service.replacements else "end_last"))
        assert not self._waiting, "\n".join(["A request doesn't end.", *self.told])

    async def _take(self, step):
        if text := await getattr(self, f"_{step.kind}")(step):
            self._tell(text)

    def _tell(self, text):
        """Also judges the requests that the step has ended."""
        self.told.append(f"{self.origin.step - self._start}: {text}")
        self.told += [f"    a fetch begins, and sees {each.saw}" for each in self.origin.fetches[self._told_fetches :]]
        self._told_fetches = len(self.origin.fetches)
        for request in [each for each in self._waiting if each.task.done()]:
            self._waiting.remove(request)
            self.told.append(f"    request {request.began - self._start} gets {outcome(request.task)}")
            if fault := self._fault_of(request):
                self.faults.append(f"Request {request.began - self._start} gets {outcome(request.task)}, {fault}.")

    def _fault_of(self, request):
        shown = outcome(request.task)
        response = request.task.result()
        ended = [each for each in self.origin.fetches if each.ended is not None]
        if shown == 503 and "picture is changing" in response.text:
            others = [each.ended for each in ended if each.request_id != response.headers["X-Request-ID"]]
            rivals = sum(step > request.began for step in others + self._purges)
            return None if rivals >= 3 else f"although only {rivals} fetches or purges could overtake it"
        if isinstance(shown, int):
            return f"although the origin is up: {response.text}"
        if not (fitting := [each.began for each in ended if each.saw == shown and each.began >= request.earliest]):
            return f"which no fetch has brought since {request.reason}"
        # That fetch or a later one has been applied, so no earlier one may be from now on.
        if fitting[0] > self._earliest[0]:
            self._earliest = fitting[0], f"the one that request {request.began - self._start} has shown"
        return None

    async def _request(self, step):
        if len(self._waiting) >= MAX_WAITING:
            return None
        known = [version for _, version in self._first_seen] or [""]
        new = f"v{len(self._first_seen)}"
        version = ("", "", new, new, known[step.choice % len(known)])[step.choice % 5]
        return await self._send(step.gateway, version, is_signed=step.choice % 7 == 0)

    async def _send(self, gateway, version, *, is_signed):
        task = await self.service.request(gateway, version, is_signed=is_signed)
        now = self.origin.step
        earliest = self._earliest
        if version:
            earliest = max(earliest, (self._first_seen.setdefault((gateway, version), now), "its version was new"))
        self._waiting.append(_Request(task, now, *earliest))
        return f"{'signed ' * is_signed}request to gateway {gateway} {version}"

    async def _change(self, step):
        others = [each for each in (*FILES, GONE, GONE, GONE, "old", "old") if each != self.origin.has]
        self.origin.has = others[step.choice % len(others)]
        self.told.append(f"the origin's file is {self.origin.has}")

    async def _end(self, step):
        if not (held := self.service.held):
            return None
        await self.service.end(fetch := held[step.choice % len(held)])
        return f"the fetch from {fetch.began - self._start} ends with {fetch.saw}"

    async def _end_last(self, step):
        return await self._end(step._replace(choice=-1))

    async def _work(self, step):
        if not (count := len(self.service.replacements)):
            return None
        await self.service.work(step.choice % count)
        return f"the worker checks replacement {step.choice % count + 1} of {count}"

    async def _purge(self, step):
        await self.service.purge(step.gateway)
        return self._note_purge(f"purge on gateway {step.gateway}", "the purge")

    async def _delete(self, step):
        if not await self.service.holder():
            return None
        await self.service.delete(step.gateway)
        return self._note_purge(f"deletion on gateway {step.gateway}", "the deletion")

    def _note_purge(self, text, reason):
        self._purges.append(self.origin.step)
        self._earliest = self.origin.step, reason
        return text

    async def _pin(self, step):
        if not await self.service.holder():
            return None
        await self.service.pin(step.gateway)
        return "the copy is pinned"
