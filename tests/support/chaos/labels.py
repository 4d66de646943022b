"""The owner of a chaos run's source, who labels its copies while they are replaced, hidden and dropped."""

import asyncio
import itertools
import random
from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import suppress

import httpx

from tests.support.chaos.ledger import Row
from tests.support.chaos.origin import PATHS

LABELS_PER_SECOND = 1.5
# So many fit into an image's metadata.
NAMES = 200
# Every other path gets no labels, so that copies are deleted too.
KEYS = {f"chaos/{path}.png" for path in range(0, PATHS, 2)}


class Labeller:
    """A client that changes the labels of images during a run.

    `authorization` returns the owner's headers, and may block.

    `accepted`: how many changes got a 200.
    """

    def __init__(self, urls: list[str], authorization: Callable[[], dict[str, str]], seed: int) -> None:
        self._urls = urls
        self._authorization = authorization
        self._seed = seed
        self._promised: defaultdict[str, set[str]] = defaultdict(set)
        self.accepted = 0

    async def run(self, http: httpx.AsyncClient) -> None:
        """Runs until it is cancelled."""
        dice = random.Random(f"labels {self._seed}")
        async with asyncio.TaskGroup() as group:
            for number in itertools.count():
                await asyncio.sleep(dice.expovariate(LABELS_PER_SECOND))
                group.create_task(
                    self._label(http, dice.choice(self._urls), dice.randrange(PATHS), f"n{number % NAMES}")
                )

    async def _label(self, http: httpx.AsyncClient, url: str, choice: int, name: str) -> None:
        with suppress(httpx.TransportError):
            headers = await asyncio.to_thread(self._authorization)
            listed = await http.get(
                f"{url}/api/v1/images", params={"key_prefix": "chaos/", "limit": PATHS}, headers=headers
            )
            if (
                copies := [each for each in listed.json()["items"] if each["key"] in KEYS]
                if listed.status_code == 200
                else []
            ):
                copy = copies[choice % len(copies)]
                change = {"tags": ["labelled"], "focus": [0.25, 0.75], "metadata": {name: True}}
                if (
                    await http.patch(f"{url}/api/v1/images/{copy['id']}", json=change, headers=headers)
                ).status_code == 200:
                    self._promised[copy["key"]] |= {"tags", "focus", name}
                    self.accepted += 1

    def lost(self, rows: Iterable[Row]) -> list[str]:
        """Returns the accepted labels that their key's image lacks in the end.

        `rows`: those that aren't deleted.
        """
        kept = {row.key: row.labels for row in rows}
        return [
            f"{key}: {name}"
            for key, names in self._promised.items()
            for name in sorted(names - kept.get(key, frozenset()))
        ]
