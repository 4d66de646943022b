"""Visitors who ask for pictures by path while their origin fails and changes, and the judgement of what they got."""

import asyncio
import json
import math
import random
import re
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from uuid import UUID

import httpx

from tests.support.chaos.injection import Injection
from tests.support.chaos.labels import Labeller
from tests.support.chaos.ledger import Row, why_stuck
from tests.support.chaos.load import RETRY_LATER, TIME_LIMIT_SECONDS, new_client
from tests.support.chaos.origin import (
    BRIEF_404,
    DAMAGED,
    DELETED,
    FAILURES,
    FORBIDDEN,
    HALF_FILE,
    NO_PICTURE,
    PATHS,
    READABLE,
    REMEMBERED_SECONDS,
    STILL_UNREADABLE,
    Origin,
    identify,
)

# An account of the realm that sends none of the run's uploads.
OWNER = "5f1e0a52-7d0c-4a55-9a0e-3b1f6c2d0002"
OWNERS_NAME = "other"
NEW_SOURCE = "new"
# More than MAX_RENDITIONS, so that variants are evicted. An upload of the run has three renditions at most.
WIDTHS = (20, 30, 40, 50, 60)
MAX_RENDITIONS = 3
MAX_AGE_SECONDS = 1
VISITS_PER_SECOND = 4
CHANGES_PER_SECOND = 0.8
WELL_SECONDS = (3, 7)
FAILING_SECONDS = (2, 4)
DRAIN_SECONDS = 90
# For so long, a response of the origin may still decide what a gateway responds.
AFTERMATH_SECONDS = REMEMBERED_SECONDS + TIME_LIMIT_SECONDS
# A web page in a picture's place withdraws the copy, as a deletion does.
WITHDRAWING = (DELETED, NO_PICTURE)
# What a path may end with if its last version can't be shown. A damaged file leaves the earlier copy, if there is one.
FINAL_STATUSES = {DELETED: ("404",), NO_PICTURE: ("404", "415"), DAMAGED: ("200", "415", "422")}
WRONG, UNAVAILABLE, OUTDATED, DOUBLED, LEFT, LOST = VERDICTS = (
    "a wrong picture or response",
    "shown, then unavailable because the origin failed",
    "not as at the origin in the end",
    "more than one image",
    "rows left over",
    "lost labels",
)


def source_settings(origin: Origin, new_files: Path) -> dict[str, str]:
    both = {"public": True, "owner": OWNER, "new_per_minute": 100_000}
    sources = {
        "chaos": both | {"origin": origin.url, "max_age": MAX_AGE_SECONDS},
        NEW_SOURCE: both | {"origin": str(new_files)},
    }
    return {"SOURCES": json.dumps(sources), "MAX_RENDITIONS": str(MAX_RENDITIONS), "IMPORT_SECONDS": "2"}


@dataclass(frozen=True, slots=True, kw_only=True)
class ByPath:
    """The outcome of a run's requests for pictures by path.

    `responses`: by status.

    `origin`: its changes and failed responses. `found`: what is amiss, for each of VERDICTS.
    `labels`: how many changes of copies the service has accepted.
    """

    responses: Counter[str]
    origin: Counter[str]
    found: Mapping[str, list[str]]
    labels: int = 0


class Visitors:
    def __init__(
        self, urls: list[str], origin: Origin, seed: int, as_owner: Callable[[], dict[str, str]], faults: Injection
    ) -> None:
        self._faults = faults
        # When each path's newest copy was made, as a Unix time.
        self._copied_at: dict[int, float] = {}
        self._labeller = Labeller(urls, as_owner, seed)
        self._urls = urls
        self._origin = origin
        self._seed = seed
        self._responses: Counter[str] = Counter()
        self._found: dict[str, list[str]] = {verdict: [] for verdict in VERDICTS}
        # The newest version that somebody has seen, by path.
        self._shown: dict[int, int] = {}
        self._shown_at: dict[int, float] = {}

    async def run(self, seconds: float) -> None:
        """Visits, labels, changes and failures, for so long.

        The same seed gives the same ones.

        It waits for the last visits, so that they are judged too.
        """
        dice = random.Random(f"visitors {self._seed}")
        began = time.monotonic()
        at = 0.0
        async with new_client() as http, asyncio.TaskGroup() as group:
            failing = group.create_task(self._fail())
            labelling = group.create_task(self._labeller.run(http))
            while (at := at + dice.expovariate(VISITS_PER_SECOND)) < seconds:
                await asyncio.sleep(began + at - time.monotonic())
                group.create_task(
                    self._visit(http, dice.choice(self._urls), dice.randrange(PATHS), dice.choice(WIDTHS))
                )
                if dice.random() < CHANGES_PER_SECOND / VISITS_PER_SECOND:
                    self._origin.change(dice, seconds - at)
            failing.cancel()
            labelling.cancel()

    async def _fail(self) -> None:
        dice = random.Random(f"origin {self._seed}")
        try:
            while True:
                for failure in dice.sample(FAILURES, len(FAILURES)):
                    await asyncio.sleep(dice.uniform(*WELL_SECONDS))
                    self._origin.failure = failure
                    await asyncio.sleep(dice.uniform(*FAILING_SECONDS))
                    self._origin.failure = None
        finally:
            self._origin.failure = None

    async def drain(self) -> None:
        """After the last fault, waits until each gateway shows the origin's state.

        Then only the origin fails, so nothing excuses an error.
        """
        places = [(url, path) for url in self._urls for path in range(PATHS)]
        async with new_client() as http:
            ends = await asyncio.gather(*(self._wait_until_current(http, *place) for place in places))
            self._origin.failure = "hangs"
            await asyncio.sleep(MAX_AGE_SECONDS)
            shown = [place for place, status in zip(places, ends, strict=True) if status == "200"]
            for (_, path), (status, _) in zip(
                shown, await asyncio.gather(*(self._visit(http, *p) for p in shown)), strict=True
            ):
                if _is_postponed(status):
                    self._found[UNAVAILABLE].append(
                        f"{path}.png: {status} while the origin hangs, and all else is well"
                    )
            self._origin.failure = None

    async def _wait_until_current(self, http: httpx.AsyncClient, url: str, path: int) -> str:
        """Returns the last status."""
        versions = self._origin.versions[path]
        deadline = time.monotonic() + DRAIN_SECONDS
        kind = versions[-1].kind
        current = len(versions) - 1
        while True:
            status, version = await self._visit(http, url, path)
            is_settled = version == current if kind == READABLE else status in FINAL_STATUSES[kind]
            if is_settled:
                return status
            if time.monotonic() > deadline:
                self._found[OUTDATED].append(
                    f"{path}.png: {status}, version {version}; the origin has version {current}, {kind}"
                )
                return status
            await asyncio.sleep(0.5)

    async def _visit(
        self, http: httpx.AsyncClient, url: str, path: int, width: int = WIDTHS[0]
    ) -> tuple[str, int | None]:
        """Returns the status, and the version that was shown."""
        shown = self._shown.get(path)
        shown_at = self._shown_at.get(path, 0.0)
        began = time.monotonic()
        try:
            response = await http.get(f"{url}/s/chaos/{path}.png?w={width}")
        except httpx.TransportError:
            self._responses["no response"] += 1
            return "no response", None
        status = str(response.status_code)
        self._responses[status] += 1
        if status == "200":
            self._shown_at[path] = max(began, self._shown_at.get(path, 0.0))
            copy = UUID(re.search(r"[0-9a-f]{8}-[0-9a-f-]{27}", response.headers["cache-tag"])[0])
            self._copied_at[path] = max((copy.int >> 80) / 1000, self._copied_at.get(path, 0.0))
            return status, self._judge_picture(path, width, response.content)
        if self._was_withdrawn(path, shown_at):
            shown = None
        if self._faults.has_hindered_storing(self._copied_at.get(path, 0.0)):
            # A new copy is shown before its file is stored. Without that file, only the origin has the picture.
            shown = None
        if not _is_postponed(status) and (verdict := self._judge_error(path, status, shown, shown_at, began)):
            kinds = ", ".join(version.kind for version in self._origin.versions[path])
            self._found[verdict].append(
                f"{path}.png: {status} after version {shown} of [{kinds}]: {response.text[:300]}"
            )
        return status, None

    def _judge_picture(self, path: int, width: int, content: bytes) -> int | None:
        found = identify(content)
        for number, version in enumerate(self._origin.versions[path]):
            if version.kind == READABLE and found == (path, number, width):
                self._shown[path] = max(number, self._shown.get(path, 0))
                return number
        self._found[WRONG].append(f"{path}.png?w={width} showed this path, version and width: {found}")
        return None

    def _judge_error(self, path: int, status: str, shown: int | None, shown_at: float, began: float) -> str | None:
        """Returns what is wrong with an error response, or None if it is allowed.

        `shown`: the version that had been seen when the request began. `shown_at`: when that was.
        """
        versions = self._origin.versions[path]
        ends = [version.since for version in versions[1:]] + [time.monotonic()]
        deletions = {number: ends[number] for number, version in enumerate(versions) if version.kind in WITHDRAWING}
        if status == "404" and any(began - end < AFTERMATH_SECONDS for end in deletions.values()):
            return None
        if status == "404" and self._was_withdrawn(path, began):
            return None
        # An old picture stands in for an unreadable file only until the next fetch. Then an outage finds no copy.
        if status in ("415", "502") and self._has_lapsed(path, STILL_UNREADABLE, shown_at):
            return None
        if shown is not None and shown > max(deletions, default=-1):
            return UNAVAILABLE if status != "500" else WRONG
        if status == "415" and self._has_lapsed(path, HALF_FILE, began):
            return None
        was_unreadable = any(version.kind not in (READABLE, DELETED) for version in versions)
        return None if status == "502" or (status in ("415", "422") and was_unreadable) else WRONG

    def _was_withdrawn(self, path: int, moment: float) -> bool:
        """Whether a 404 or a 403 of the origin may have taken the copy from its path."""
        return any(self._has_lapsed(path, kind, moment) for kind in (BRIEF_404, FORBIDDEN))

    def _has_lapsed(self, path: int, kind: str, moment: float) -> bool:
        """Whether the origin gave the path such a response shortly before the moment, or since."""
        return self._origin.lapses.get((path, kind), -math.inf) > moment - AFTERMATH_SECONDS

    def judge(self, rows: Mapping[str, Row]) -> ByPath:
        """Audits the copies of the origin's pictures, and returns the outcome.

        `rows`: those of the source's owner.
        """
        live = [row for row in rows.values() if not row.deleted]
        images = defaultdict(list)
        for row in live:
            if row.upload_id is None:
                images[row.key or row.wanted_key].append(row.image_id)
        keyless = images.pop(None, [])
        known = {image_id for ids in images.values() for image_id in ids}
        self._found[DOUBLED] = [f"{key}: {', '.join(ids)}" for key, ids in images.items() if len(ids) > 1]
        self._found[LEFT] = [
            *(f"{image_id}: an image without a key" for image_id in keyless),
            *(
                f"{row.image_id}: a size of no path's image"
                for row in live
                if row.upload_id and row.upload_id not in known
            ),
            *(f"{row.image_id}: {why}" for row in live if (why := why_stuck(row, is_promised=False))),
            *(f"{row.image_id}: deleted, and never due" for row in rows.values() if row.deleted and row.is_settled),
        ]
        self._found[LOST] = self._labeller.lost(live)
        return ByPath(
            responses=self._responses, origin=self._origin.done, found=self._found, labels=self._labeller.accepted
        )


def _is_postponed(status: str) -> bool:
    return not status.isdigit() or int(status) in RETRY_LATER
