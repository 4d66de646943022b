"""Runs each scenario on both commits at the same time, so that a busy machine slows both alike."""

import asyncio
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import uvloop

from bench.everyday.pictures import finish_links, new_files, new_links, send_patiently
from bench.everyday.scenarios import SCENARIOS, runs_on
from bench.everyday.sites import Site, System, check_out, check_services, started
from bench.everyday.verdict import Figures, clearly_worse
from bench.running import stopped_by_signals

REST_SECONDS = 1
# So few scenarios may be worse by chance, because a service can pick its next job at random.
MAX_REPEATED = 3
# The base's site, and the candidate's.
Pair = tuple[Site, Site]


@dataclass(frozen=True)
class Comparison:
    scenario: str
    system: System
    base: Figures
    candidate: Figures

    @property
    def worse(self) -> list[str]:
        return clearly_worse(self.base, self.candidate)


def measure(base: str, candidate: str | None, systems: list[System], names: list[str]) -> Iterator[Comparison]:
    """Without a candidate, it measures this checkout.

    A repeated comparison replaces the first. Raises NotRunning.
    """
    if System.STACK in systems:
        check_services()
    with stopped_by_signals(), tempfile.TemporaryDirectory(prefix="bench-") as folder, ExitStack() as cleanup:
        commands = {
            side: check_out(commit, Path(folder, side)) for side, commit in (("base", base), ("candidate", candidate))
        }

        def start(system: System, side: str) -> Site:
            site = cleanup.enter_context(started(system, commands[side], Path(folder, f"{side}-{system}")))
            uvloop.run(_warm_up(site))
            return site

        needed = [system for system in systems if any(runs_on(name, system) for name in names)]
        pairs = {system: (start(system, "base"), start(system, "candidate")) for system in needed}
        yield from _run_scenarios(names, pairs)


def _run_scenarios(names: list[str], pairs: dict[System, Pair]) -> Iterator[Comparison]:
    suspects: dict[str, dict[System, Pair]] = {}
    for name in names:
        rows = uvloop.run(_compare_all(name, pairs))
        yield from rows
        if worse := {row.system: pairs[row.system] for row in rows if row.worse}:
            suspects[name] = worse
    if len(suspects) <= MAX_REPEATED:
        for name, worse in suspects.items():
            yield from uvloop.run(_compare_all(name, worse))


async def _warm_up(site: Site) -> None:
    for kind in (new_files, new_links):
        if not (reply := await send_patiently(site, next(await kind(site, 1)))).served:
            raise RuntimeError(f"{site.folder.name}: {kind.__name__} got {reply.status} before any load")


async def _compare_all(name: str, pairs: dict[System, Pair]) -> list[Comparison]:
    await asyncio.sleep(REST_SECONDS)
    found = await asyncio.gather(
        *(_compare(name, system, pair) for system, pair in pairs.items() if runs_on(name, system))
    )
    await asyncio.gather(*(finish_links(site) for pair in pairs.values() for site in pair))
    return found


async def _compare(name: str, system: System, pair: Pair) -> Comparison:
    base, candidate = await asyncio.gather(*map(SCENARIOS[name], pair))
    return Comparison(name, system, base, candidate)
