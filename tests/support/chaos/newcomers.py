"""Visitors who ask for new files and sizes, kills during their first requests, and the audit of what that leaves.

The service may respond before it has stored a variant. Their origin is a folder that never fails or changes a file.
"""

import asyncio
import itertools
import random
import time
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from pathlib import Path

import asyncpg
import httpx

from common.errors import Unavailable
from common.ports.blob_store import Bucket
from tests.support.chaos import deeds
from tests.support.chaos.deeds import Begin, End
from tests.support.chaos.faults import SHORT, Fault
from tests.support.chaos.ledger import Row
from tests.support.chaos.load import new_client
from tests.support.chaos.origin import PATHS, READABLE, content_of, identify
from tests.support.chaos.servers import Server
from tests.support.chaos.stored import audit_objects, half_variants, is_variant, unfinished_files
from tests.support.chaos.system import Program, System, wait_until_idle
from tests.support.chaos.visitors import DRAIN_SECONDS, NEW_SOURCE

# Nobody asks for the last one before the end, so it shows that the service still finds the original.
FIRST_WIDTH = 40
SECOND_WIDTH = 60
LAST_WIDTH = 80
# No other picture has it, so a proxy knows the result by its header.
KILLING_WIDTH = 47
PAGES_PER_SECOND = 0.3
FILES_OF_A_PAGE = 4
AT_ONCE = 8
# Another fault may keep a page from loading. The kill then waits for one of the next pages.
PAGES_SECONDS = 20
# A gateway that is paused while it reads a file gives a 502.
POSTPONED = ("429", "502", "503", "no response")
PNG_END = b"IEND\xaeB`\x82"
WRONG, MISSING, WITHOUT_OBJECT, HALF, WITHOUT_ROW = VERDICTS = (
    "a wrong or half picture, or a wrong response",
    "no picture in the end",
    "rows without their object",
    "half files",
    "objects without a row, after a sweep",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class NewPictures:
    """The outcome of a run's requests for new pictures.

    `responses`: by status.

    `in_time`: those of the `kills` that came while a picture was still to be sent or stored, by their victim. `found`:
    what is amiss, for each of VERDICTS.
    """

    files: int
    responses: Counter[str]
    kills: int
    in_time: Counter[str]
    found: dict[str, list[str]]


class Newcomers:
    def __init__(self, system: System, origin: Path, seed: int) -> None:
        self._system = system
        self._origin = origin
        self._seed = seed
        self._numbers = itertools.count()
        self._widths: dict[int, set[int]] = {}
        self._responses: Counter[str] = Counter()
        self._kills: list[tuple[str, bool]] = []
        self._found: dict[str, list[str]] = {verdict: [] for verdict in VERDICTS}

    async def run(self, seconds: float) -> None:
        """Opens pages of new files, each with a new size of the last page's first file."""
        dice = random.Random(f"newcomers {self._seed}")
        began = time.monotonic()
        at = 0.0
        earlier = []
        async with new_client() as http, asyncio.TaskGroup() as group:
            while (at := at + dice.expovariate(PAGES_PER_SECOND)) < seconds:
                await asyncio.sleep(began + at - time.monotonic())
                page = self._new_page()
                for number, width in [
                    *((each, FIRST_WIDTH) for each in page),
                    *((each, SECOND_WIDTH) for each in earlier[:1]),
                ]:
                    group.create_task(self._visit(http, dice.choice(self._system.urls), number, width))
                earlier = page

    def faults(self) -> list[Fault]:
        """A gateway stores a variant behind its response.

        The others carry or render it while the visitor waits.
        """
        if not self._system.workers:
            return [self._unstored("server"), self._unsent("render processes", "gateway", deeds.kill_renderers)]
        return [
            self._unstored("gateway"),
            self._unsent("worker", "worker", deeds.worker(deeds.kill)),
            self._unsent("Redis", "redis", deeds.server("redis", Server.kill)),
        ]

    def _unstored(self, victim: str) -> Fault:
        def begin(system: System, dice: random.Random) -> End:
            gateway = dice.choice(system.gateways)
            self._kills.append((victim, self._kill_at_a_response(gateway)))
            return gateway.start_again

        return Fault(name=f"{victim} killed right after a first response", part="gateway", seconds=SHORT, begin=begin)

    def _unsent(self, victim: str, part: str, kill: Begin) -> Fault:
        """Kills at the first picture of a page.

        It ends once the rest of that page, and another page, have their responses.
        """

        async def open_pages(system: System, dice: random.Random) -> End:
            url, deadline = dice.choice(system.urls), time.monotonic() + PAGES_SECONDS
            async with new_client() as http:
                while True:
                    visits = [
                        asyncio.create_task(self._visit(http, url, each, FIRST_WIDTH))
                        for each in self._new_page(AT_ONCE)
                    ]
                    done, waiting = await asyncio.wait(visits, return_when=asyncio.FIRST_COMPLETED)
                    is_in_time = bool(waiting) and done.pop().result() == "200"
                    if is_in_time or time.monotonic() > deadline:
                        break
                    await asyncio.gather(*visits, asyncio.sleep(0.5))
                    url = dice.choice(system.urls)
                end = kill(system, dice)
                self._kills.append((victim, is_in_time))
                await asyncio.gather(*visits, *(self._visit(http, url, each, FIRST_WIDTH) for each in self._new_page()))
            return end

        def begin(system: System, dice: random.Random) -> End:
            return asyncio.run(open_pages(system, dice))

        return Fault(name=f"{victim} killed during first requests", part=part, seconds=SHORT, begin=begin)

    def _kill_at_a_response(self, gateway: Program) -> bool:
        """Returns whether a picture had been shown and not yet stored.

        A proxy makes that certain; with a folder, it is a race.
        """
        store = self._system.proxies.get("minio")
        deadline = time.monotonic() + PAGES_SECONDS
        while time.monotonic() < deadline:
            # A crowd makes a race easier to win.
            page = self._new_page(1 if store else FILES_OF_A_PAGE)
            with store.withholding([b"IHDR" + KILLING_WIDTH.to_bytes(4)]) if store else nullcontext():
                statuses = asyncio.run(self._open_page(gateway.url, page, gateway.kill))
                if "200" in statuses:
                    return self._is_unstored(
                        number for number, status in zip(page, statuses, strict=True) if status == "200"
                    )
            time.sleep(0.5)
        gateway.kill()
        return False

    async def _open_page(self, url: str, page: Sequence[int], at_picture: Callable[[], None]) -> list[str]:
        """Returns the statuses."""
        async with new_client() as http:
            return await asyncio.gather(*(self._visit(http, url, number, KILLING_WIDTH, at_picture) for number in page))

    def _is_unstored(self, numbers: Iterable[int]) -> bool:
        """False if another fault has stopped the database or the store."""
        with suppress(OSError, Unavailable, asyncpg.PostgresError, asyncpg.InterfaceError):
            stored = {
                key.partition("/")[0] for key in self._system.inventory.objects()[Bucket.PROCESSED] if is_variant(key)
            }
            copies = {row.key for row in self._system.inventory.rows().values() if row.image_id in stored}
            return any(f"{NEW_SOURCE}/{number}.png" not in copies for number in numbers)
        return False

    def _new_page(self, files: int = FILES_OF_A_PAGE) -> list[int]:
        page = [next(self._numbers) for _ in range(files)]
        for number in page:
            (self._origin / f"{number}.png").write_bytes(_content(number))
        return page

    async def _visit(
        self, http: httpx.AsyncClient, url: str, number: int, width: int, at_picture: Callable[[], None] = lambda: None
    ) -> str:
        """Returns the status."""
        self._widths.setdefault(number, set()).add(width)
        path = f"{number}.png?w={width}"
        try:
            response = await http.get(f"{url}/s/{NEW_SOURCE}/{path}")
        except httpx.TransportError:
            self._responses["no response"] += 1
            return "no response"
        status = str(response.status_code)
        self._responses[status] += 1
        if status == "200":
            at_picture()
            if (found := identify(response.content)) != (PATHS, number, width) or not response.content.endswith(
                PNG_END
            ):
                self._found[WRONG].append(f"{path} showed {found}, in {len(response.content)} bytes")
        elif status not in POSTPONED:
            self._found[WRONG].append(f"{path}: {status}: {response.text[:300]}")
        return status

    async def drain(self) -> None:
        """After the last fault, audits the store, and then asks for every picture again.

        A request would repair the store.
        """
        await asyncio.to_thread(self._audit_when_quiet)
        waiting = [
            (number, width) for number, widths in self._widths.items() for width in sorted(widths | {LAST_WIDTH})
        ]
        deadline = time.monotonic() + DRAIN_SECONDS + len(waiting) / AT_ONCE
        urls = itertools.cycle(self._system.urls)

        async def revisit() -> None:
            while waiting:
                number, width = waiting.pop()
                status = await self._visit(http, next(urls), number, width)
                if status in POSTPONED and time.monotonic() < deadline:
                    await asyncio.sleep(0.5)
                    waiting.append((number, width))
                elif status != "200":
                    self._found[MISSING].append(f"{number}.png?w={width}: {status}")

        async with new_client() as http:
            await asyncio.gather(*(revisit() for _ in range(AT_ONCE)))

    def _audit_when_quiet(self) -> None:
        """The other source's visitors are still at work, so this leaves out their rows."""
        rows = wait_until_idle(self._system, DRAIN_SECONDS)
        self._found[HALF] += unfinished_files(self._system)
        copies = {row.image_id for row in rows.values() if (row.key or "").startswith(f"{NEW_SOURCE}/")}
        self._audit(row for row in rows.values() if (row.upload_id or row.image_id) in copies)

    def _audit(self, rows: Iterable[Row]) -> None:
        for verdict, cases in zip((WITHOUT_OBJECT, HALF), audit_objects(self._system, list(rows)), strict=True):
            self._found[verdict] += [case for case in cases if case not in self._found[verdict]]

    def judge(self, rows: Iterable[Row], objects_without_row: int) -> NewPictures:
        """Audits the new pictures, and returns the outcome.

        `rows`: those of both sources.

        Nothing may be under way.
        """
        self._audit(rows)
        self._found[HALF] += half_variants(self._system)
        self._found[WITHOUT_ROW] = ["an object"] * objects_without_row
        return NewPictures(
            files=len(self._widths),
            responses=self._responses,
            kills=len(self._kills),
            in_time=Counter(victim for victim, is_in_time in self._kills if is_in_time),
            found=self._found,
        )


def _content(number: int) -> bytes:
    """Its colour is that of a path which the other origin lacks."""
    return content_of(READABLE, PATHS, number)
