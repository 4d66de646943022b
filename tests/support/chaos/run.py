"""`scripts/chaos`: see `--help`."""

import asyncio
import heapq
import shutil
import signal
import sys
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Annotated, Literal

import httpx
import typer
from rich.console import Console

from common.observability.log_output import configure_logging
from tests.support.chaos.faults import (
    DISTANCE_SECONDS,
    faults_of_serve,
    faults_with,
    in_turn,
    make_schedule,
    sick_workers,
)
from tests.support.chaos.injection import Injection
from tests.support.chaos.ledger import FINAL, Row, judge
from tests.support.chaos.leftovers import Leftovers
from tests.support.chaos.load import Load, make_orders, open_load
from tests.support.chaos.newcomers import Newcomers
from tests.support.chaos.one_server import running_serve
from tests.support.chaos.origin import Origin, running_origin
from tests.support.chaos.receiver import (
    end_holds,
    following,
    judge_followed,
    judge_told,
    receiving,
    summary,
    wait_until_delivered,
)
from tests.support.chaos.report import Report, Times
from tests.support.chaos.samples import RENDER_MEMORY_BYTES, make_samples
from tests.support.chaos.servers import ROOT, Servers, running_servers
from tests.support.chaos.system import System, running_system, wait_until_idle
from tests.support.chaos.versions import versions, versions_of_serve
from tests.support.chaos.visitors import OWNER, OWNERS_NAME, Visitors, source_settings
from tests.support.machines.launch import launch

GATEWAYS = 2
# For what was accepted in the run's last second, and for the clients who wait for it.
DRAIN_SECONDS = 90.0
CLIENTS_SECONDS = 20.0
FETCHES_SECONDS = 300.0
# An image that was accepted this soon after a fault may still have felt it.
AFTERMATH = timedelta(seconds=5)
SHOWN_EVERY_SECONDS = 10.0
FETCHES_AT_ONCE = 16


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    minutes: float
    seed: int
    rate: float
    workers: int
    only_broker: bool = False
    serve: str | None = None
    ends_holds: bool = False
    cloud: bool = False

    @property
    def seconds(self) -> float:
        return self.minutes * 60


class Run:
    """One run over a system that is up."""

    def __init__(self, options: Options, system: System, origin: Origin, new_files: Path, console: Console) -> None:
        self.options = options
        self.system = system
        self.console = console
        self.samples = make_samples(options.seed)
        self.injection = Injection(system)
        self.stopped = asyncio.Event()
        self.leftovers = Leftovers(system)
        self.visitors = Visitors(system.urls, origin, options.seed, lambda: system.as_user(OWNERS_NAME), self.injection)
        self.newcomers = Newcomers(system, new_files, options.seed)

    async def report(self, services: dict[str, str]) -> Report:
        """All of it: load and faults, healing, audit."""
        for number in (signal.SIGINT, signal.SIGTERM):
            asyncio.get_running_loop().add_signal_handler(number, self.stopped.set)
        began = time.monotonic()
        ledger = self.system.ledger
        async with (
            open_load(self.system.urls, ledger) as load,
            receiving(self.system) as receiver,
            following(self.system) as followed,
        ):
            await self._disturbed(load)
            minutes = (time.monotonic() - began) / 60
            await asyncio.to_thread(self._heal)
            rows, *_ = await asyncio.gather(self._final_rows(load), self.visitors.drain(), self.newcomers.drain())
            ledger.wrong_responses.extend(await judge_followed(followed, receiver))
        # Visitors may have added rows meanwhile. Those that were stuck before have had their time.
        all_rows = await asyncio.to_thread(wait_until_idle, self.system, CLIENTS_SECONDS)
        leftovers = await asyncio.to_thread(self.leftovers.count, all_rows)
        of_source = {image_id: row for image_id, row in all_rows.items() if row.owner == OWNER}
        without_row = await asyncio.to_thread(self.leftovers.superfluous, all_rows)
        new_pictures = await asyncio.to_thread(self.newcomers.judge, of_source.values(), without_row)
        ledger.wrong_responses.extend(self.injection.ended_by_themselves)
        ledger.wrong_responses.extend(judge_told(receiver, ledger.accepted.values(), rows))
        self.console.print("Accepted:", ", ".join(f"{count} {way}" for way, count in load.accepted_by_way.items()))
        undisturbed, disturbed = self._times(rows)
        return Report(
            seed=self.options.seed,
            minutes=round(minutes, 1) if self.stopped.is_set() else self.options.minutes,
            rate=self.options.rate,
            workers=self.options.workers,
            broker=self.system.servers.broker,
            only_broker=self.options.only_broker,
            cloud=self.options.cloud,
            serve=self.options.serve,
            versions=services,
            uploads=load.sent,
            judgement=judge(list(ledger.accepted.values()), rows, ledger.wrong_responses),
            refused=ledger.refused,
            repeats=ledger.repeats,
            reads=ledger.reads,
            unanswered_reads=ledger.unanswered_reads,
            webhooks=summary(receiver),
            followed=len(followed),
            longest_seconds=max(
                (row.seconds for row in rows.values() if row.status in FINAL and not row.deleted), default=0
            ),
            disturbed=disturbed,
            undisturbed=undisturbed,
            faults=self.injection.done,
            faults_failed=self.injection.failed,
            leftovers=leftovers,
            by_path=self.visitors.judge(of_source),
            new_pictures=new_pictures,
            logs=self.system.folder,
            is_complete=not self.stopped.is_set(),
        )

    async def _final_rows(self, load: Load) -> dict[str, Row]:
        """Returns the rows of uploads, once their results are fetched and their events delivered."""
        rows = await asyncio.to_thread(wait_until_idle, self.system, DRAIN_SECONDS)
        await self._fetch_all(load, rows)
        if self.options.ends_holds:
            await asyncio.to_thread(end_holds, self.system)
        await asyncio.to_thread(wait_until_delivered, self.system)
        return {image_id: row for image_id, row in rows.items() if row.owner != OWNER}

    async def _disturbed(self, load: Load) -> None:
        """Load and faults, until both are over or the run is stopped."""
        orders = make_orders(self.options.seed, self.options.rate, self.options.seconds, self.samples)
        load.authorization = await asyncio.to_thread(self.system.as_user)
        watching = asyncio.create_task(self._watch(load))
        serve = self.options.serve
        broker = self.system.servers.broker
        cloud = self.options.cloud
        only_broker = self.options.only_broker
        faults = (
            faults_of_serve(serve, cloud=cloud) if serve else faults_with(broker, only_broker=only_broker, cloud=cloud)
        )
        for name, proxy in self.system.proxies.items():
            proxy.distance_seconds = DISTANCE_SECONDS.get(name, 0) if cloud else 0
        # No other server takes over while this one starts, so it needs time between faults to accept anything.
        schedule = make_schedule(self.options.seed, self.options.seconds, faults, stretch=2 if serve else 1)
        kills = in_turn(
            self.options.seed, self.options.seconds, [] if self.options.only_broker else self.newcomers.faults()
        )
        sick = [] if serve or only_broker else sick_workers(self.options.seconds)
        merged = heapq.merge(schedule, kills, sick, key=lambda planned: planned.at)
        injecting = asyncio.create_task(asyncio.to_thread(self.injection.run, merged))

        async def run_clients() -> None:
            async with asyncio.TaskGroup() as group:
                group.create_task(load.run(orders))
                group.create_task(self.visitors.run(self.options.seconds))
                group.create_task(self.newcomers.run(self.options.seconds))

        clients = asyncio.create_task(run_clients())
        stopping = asyncio.create_task(self.stopped.wait())
        try:
            await asyncio.wait([clients, stopping], timeout=self.options.seconds, return_when=asyncio.FIRST_COMPLETED)
            self.injection.stop()
            await injecting
            await asyncio.wait([clients, stopping], timeout=CLIENTS_SECONDS, return_when=asyncio.FIRST_COMPLETED)
        finally:
            self.injection.stop()
            for task in (clients, stopping, watching):
                task.cancel()
            ended = await asyncio.gather(clients, stopping, watching, injecting, return_exceptions=True)
        for error in ended:
            if isinstance(error, Exception):
                raise error

    async def _watch(self, load: Load) -> None:
        """Keeps the token fresh and the programs up, and says how it goes."""
        began = shown = time.monotonic()
        with self.console.status("") as status:
            while True:
                now = time.monotonic()
                with suppress(httpx.TransportError):
                    load.authorization = await asyncio.to_thread(self.system.as_user)
                self.injection.supervise_programs()
                line = self._progress(now - began, load)
                status.update(line)
                if not self.console.is_terminal and now - shown > SHOWN_EVERY_SECONDS:
                    self.console.print(line, markup=False, highlight=False, soft_wrap=True)
                    shown = now
                await asyncio.sleep(0.5)

    def _progress(self, seconds: float, load: Load) -> str:
        ledger = self.system.ledger
        final = sum(entry.status in FINAL or entry.is_gone for entry in ledger.accepted.values())
        bad = sum(bool(entry.lost or entry.wrong) for entry in ledger.accepted.values()) + len(ledger.wrong_responses)
        now = ", ".join(list(self.injection.active.values())) or "none"
        return (
            f"{timedelta(seconds=int(seconds))} of {timedelta(seconds=int(self.options.seconds))}: {load.sent} sent, "
            f"{len(ledger.accepted)} accepted, {final} seen to their end, {bad} lost or wrong; "
            f"{self.injection.done.total()} faults, now: {now}"
        )

    def _heal(self) -> None:
        """Everything runs and can be reached, whatever a fault that failed has left."""
        for proxy in self.system.proxies.values():
            proxy.heal()
        for server in self.system.servers.all:
            if server.is_up:
                server.resume()
            server.start()
        for program in (*self.system.gateways, *self.system.workers):
            if program.is_running():
                program.send(signal.SIGCONT)
            else:
                program.start_again()
        for program in (*self.system.gateways, *self.system.workers):
            try:
                self.system.wait_for(program)
            except AssertionError as error:
                self.system.ledger.wrong_responses.append(f"after the last fault: {error}")

    async def _fetch_all(self, load: Load, rows: Mapping[str, Row]) -> None:
        """The bytes of every completed image, once more, after the last fault."""
        load.authorization = await asyncio.to_thread(self.system.as_user)
        accepted = self.system.ledger.accepted
        waiting = [
            accepted[image_id] for image_id, row in rows.items() if image_id in accepted and row.status == "completed"
        ]

        async def fetch() -> None:
            while waiting:
                await load.fetch(waiting.pop())

        try:
            async with asyncio.timeout(FETCHES_SECONDS), asyncio.TaskGroup() as group:
                for _ in range(FETCHES_AT_ONCE):
                    group.create_task(fetch())
        except TimeoutError:
            self.system.ledger.wrong_responses.append(
                f"{len(waiting)} results could not be fetched in {FETCHES_SECONDS:g} s"
            )

    def _times(self, rows: Mapping[str, Row]) -> tuple[Times, Times]:
        """Returns without a fault near, with one."""
        seconds: dict[bool, list[float]] = {False: [], True: []}
        for image_id in self.system.ledger.accepted:
            row = rows.get(image_id)
            if row is not None and row.status == "completed" and not row.deleted:
                is_near = any(span.touches(row.created_at, row.updated_at, AFTERMATH) for span in self.injection.spans)
                seconds[is_near].append(row.seconds)
        return Times.of(seconds[False]), Times.of(seconds[True])


def chaos(options: Options, servers: Servers, folder: Path, console: Console) -> Report:
    """Starts the programs, and makes the run.

    The folder gets the logs of all processes.
    """
    memory = {"RENDER_MEMORY_BYTES": str(RENDER_MEMORY_BYTES)}
    new_files = folder.absolute() / "new-files"
    new_files.mkdir()
    running = running_serve if options.serve else partial(running_system, gateways=GATEWAYS)
    with (
        running_origin() as origin,
        running(folder, servers, workers=options.workers, **memory, **source_settings(origin, new_files)) as system,
    ):
        used = versions_of_serve(servers) if options.serve else versions(system)
        report = asyncio.run(Run(options, system, origin, new_files, console).report(used))
    for server in servers.all:
        shutil.copy(server.log, folder / f"{server.name}.log")
    (folder / "report.json").write_text(report.json())
    return report


def main(
    context: typer.Context,
    minutes: Annotated[float, typer.Option(min=0.2, help="how long load and faults go on")] = 2,
    seed: Annotated[
        int | None, typer.Option(help="of faults and pictures: the same for the same; default: by the clock")
    ] = None,
    rate: Annotated[float, typer.Option(min=0.1, help="uploads a second, on average")] = 6,
    workers: Annotated[int, typer.Option(min=1, help="workers; with --serve, render processes")] = 2,
    broker: Annotated[Literal["rabbitmq", "kafka", "redis"], typer.Option(help="no other is started")] = "rabbitmq",
    only_broker: Annotated[bool, typer.Option("--only-broker", help="no faults but the broker's")] = False,
    cloud: Annotated[bool, typer.Option(help="distant services, silent connections, stalls and a failover")] = True,
    serve: Annotated[
        Literal["folder", "bucket"] | None,
        typer.Option(help="run `serve` instead of the full stack, with its pictures there"),
    ] = None,
    machines: Annotated[
        int | None,
        typer.Option(min=3, max=3, help="instead, run clusters on so many machines, and lose each in turn; needs root"),
    ] = None,
    report: Annotated[
        Path | None, typer.Option(metavar="FILE.md", help="write the outcome as markdown, into a page's place for it")
    ] = None,
    logs: Annotated[
        Path | None, typer.Option(metavar="DIR", help="for all processes' logs; default: below chaos-results/")
    ] = None,
) -> None:
    """Random faults under a steady load of good and bad pictures, \
on real processes and services; then an audit of every promise.

    Clients upload files, and visitors request pictures by path from an unreliable origin. Meanwhile, it kills and
    pauses programs, adds a worker with a wrong password, locks the database, and cuts off or wipes services. Leases and
    timeouts are shortened.

    In the end, it heals all faults. An image is lost if the service no longer knows it, and stuck if it isn't final
    after 90 more seconds. It is wrong if its result differs from an undisturbed render, or a response or event about it
    was false or missing.

    Exits with 1 if any accepted image was lost, stuck or wrong, or a picture by path was amiss.
    Ctrl-C ends it early, with the audit and the table. With --machines, it ends at once.
    """
    # As Ctrl-C, from the first moment on: nothing is to be left running.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    console = Console(width=None if sys.stdout.isatty() else 180)
    configure_logging("error", "text")
    if serve and (only_broker or broker != "rabbitmq"):
        raise typer.BadParameter("`serve` has no broker", param_hint="--serve")
    changed = {
        each.name for each in context.command.params if context.params.get(each.name, each.default) != each.default
    }
    if machines and changed - {"machines", "seed", "logs"}:
        raise typer.BadParameter("it goes only with --seed and --logs", param_hint="--machines")
    seed = int(time.time()) if seed is None else seed
    options = Options(
        minutes=minutes, seed=seed, rate=rate, workers=workers, only_broker=only_broker, serve=serve, cloud=cloud
    )
    kind = "machines" if machines else serve or broker
    folder = logs or ROOT / "chaos-results" / f"{datetime.now(UTC):%Y%m%d-%H%M%S}-{kind}-seed-{options.seed}"
    folder.mkdir(parents=True)
    console.print(f"seed {options.seed}; logs in {folder}", markup=False, highlight=False, soft_wrap=True)
    if machines:
        raise typer.Exit(launch(machines, seed, folder))
    only = {"folder": (), "bucket": ("minio",)}.get(serve)
    with running_servers("memory" if serve else broker, only) as servers:
        outcome = chaos(options, servers, folder, console)
    outcome.print_to(console)
    if report is not None:
        outcome.write_to(report)
    raise typer.Exit(outcome.exit_code)


if __name__ == "__main__":
    typer.run(main)
