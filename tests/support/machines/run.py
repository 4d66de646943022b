"""Loses each machine in turn under a light load, and then audits every accepted image.

`launch` starts this module.
"""

import asyncio
import json
import logging
import secrets
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import closing, nullcontext, suppress
from functools import partial
from pathlib import Path

import httpx

from common.config.settings import load as load_settings
from tests.support.chaos.inventory import Inventory
from tests.support.chaos.ledger import Judgement, Ledger, judge
from tests.support.chaos.load import TIME_LIMIT_SECONDS, Load, make_orders, new_client
from tests.support.chaos.samples import GOOD, GREEDY, LARGE, make_samples
from tests.support.machines.clients import URL, Balancer, Pulse
from tests.support.machines.clusters import MinIO, PostgreSQL, RabbitMQ, Redis
from tests.support.machines.launch import MAX_SECONDS
from tests.support.machines.network import Machine, make_machines
from tests.support.running.stack import PROGRAM

AIM_SECONDS = 15
# Beside the pulse: the uploads of the other chaos runs, with their repeats, tickets and deletions.
ORDERS_PER_SECOND = 0.5
PORTS = {"gateway": 3000, "worker": 3001}


def say(line: str) -> None:
    sys.stdout.write(f"{time.strftime('%H:%M:%S', time.gmtime())} {line}\n")


async def until(
    check: Callable[[], Awaitable[object]], what: str, seconds: float = 180, each_seconds: float = 10
) -> float:
    """Repeats `check` until it raises nothing, and returns that time."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            await asyncio.wait_for(check(), each_seconds)
            return time.time()
        except Exception as error:
            if time.monotonic() > deadline:
                raise TimeoutError(f"waited {seconds:g} s for {what}: {error!r}") from error
        await asyncio.sleep(0.5)


class Run:
    def __init__(self, machines: list[Machine], http: httpx.AsyncClient, ledger: Ledger, site: Path) -> None:
        self.machines = machines
        self.http = http
        self.ledger = ledger
        self.clusters = {kind.__name__: kind(machines, http) for kind in (PostgreSQL, Redis, MinIO, RabbitMQ)}
        self.postgres = self.clusters["PostgreSQL"]
        # Timeouts and leases keep their defaults, so that the pauses are those that an operator gets.
        self.settings = {
            name: value for cluster in self.clusters.values() for name, value in cluster.settings().items()
        } | {
            "API_KEYS_ONLY": "true",
            "LINK_KEYS": secrets.token_hex(32),
            "RATE_LIMIT": "1000000/minute",
            "WORKER_PROCESSES": "1",
            "SOURCES": json.dumps({"site": {"origin": str(site), "public": True}}),
        }

    async def start(self) -> str:
        """Returns an API key."""
        for machine in self.machines:
            self._start_services(machine)
        await self._wait_for_services()
        say("The clusters are up.")
        await self.machines[0].run(PROGRAM, "migrate", **self.settings)
        for machine in self.machines:
            self._start_programs(machine)
        key = await self.machines[0].run(PROGRAM, "keys", "add", "shop", **self.settings)
        await until(self._check_programs, "the gateways and workers")
        return key

    def _start_services(self, machine: Machine) -> None:
        for cluster in self.clusters.values():
            cluster.start(machine)

    def _start_programs(self, machine: Machine) -> None:
        for kind, port in PORTS.items():
            address = {f"{kind.upper()}_HOST": machine.ip, f"{kind.upper()}_PORT": str(port)}
            machine.start(kind, PROGRAM, kind, **self.settings, **address)

    async def _wait_for_services(self) -> None:
        for name, cluster in self.clusters.items():
            await until(cluster.check_whole, f"all nodes of {name}")
            await until(partial(cluster.write, self.machines), f"a write to {name}")

    async def _check_programs(self) -> None:
        for machine in self.machines:
            for kind, port in PORTS.items():
                assert machine.programs[kind].poll() is None, f"the {kind} of {machine.name} has ended"
                ready = await self.http.get(f"http://{machine.ip}:{port}/health/ready")
                assert ready.raise_for_status().json()["status"] != "degraded", (
                    f"{kind} of {machine.name}: {ready.text}"
                )

    async def disturb(self, pulse: Pulse) -> None:
        await until(pulse.check_steady, "the first results", 60)
        machine = await self.postgres.primary(self.machines)
        await self._lose(machine, machine.cut_off, "cut off", pulse)
        machine.reconnect()
        await self._recover(pulse)
        for machine in self.machines:
            await self._lose(machine, machine.switch_off, "switched off", pulse)
            machine.switch_on()
            self._start_services(machine)
            self._start_programs(machine)
            await self._recover(pulse)

    async def _lose(self, machine: Machine, fault: Callable[[], None], how: str, pulse: Pulse) -> None:
        led = [name for name in ("PostgreSQL", "Redis") if await self.clusters[name].primary(self.machines) is machine]
        say(f"{machine.name} is {how}. It had {'the primary of ' + ' and '.join(led) if led else 'no primary'}.")
        began = time.time()
        with self.ledger.failovers.one() if "PostgreSQL" in led else nullcontext():
            await asyncio.to_thread(fault)
            writes = [
                until(partial(each.write, machine.others), f"{name} to fail over", 120, 3)
                for name, each in self.clusters.items()
            ]
            working = dict(zip(self.clusters, await asyncio.gather(*writes), strict=True))
        say(
            "  The services worked again after: "
            + ", ".join(f"{name} {at - began:.0f} s" for name, at in working.items())
        )
        await asyncio.sleep(AIM_SECONDS)
        await until(pulse.check_steady, f"results without {machine.name}", 90)
        # Results need neither the broker nor Redis, so a slow failover of those excuses nothing.
        needed = max(working["PostgreSQL"], working["MinIO"])
        for kind in ("upload", "visit"):
            start, end = pulse.longest_pause(kind, began, time.time())
            last = max([needed, *(each.began for each in pulse.attempts if each.kind == kind and each.failure)])
            say(
                f"  {kind}s: {end - start:.0f} s without a result, until {max(end - needed, 0):.0f} s "
                "after PostgreSQL and MinIO "
                f"worked (aim: {AIM_SECONDS} s). None failed that began over {last - needed:.0f} s after they worked."
            )

    async def _recover(self, pulse: Pulse) -> None:
        began = time.time()
        await until(self.clusters["MinIO"].check_whole, "all nodes of MinIO")
        await until(self.clusters["MinIO"].heal, "MinIO to heal", each_seconds=300)
        await self._wait_for_services()
        await until(self._check_programs, "the gateways and workers")
        ended = await until(pulse.check_steady, "results on all machines", 90)
        pause = max(
            end - start for start, end in (pulse.longest_pause(kind, began, ended) for kind in ("upload", "visit"))
        )
        say(f"  Its return took {ended - began:.0f} s, with at most {pause:.0f} s without a result.")

    async def audit(self, load: Load) -> Judgement:
        """Waits for the last jobs, and fetches every result once more."""
        primary = await self.postgres.primary([each for each in self.machines if each.programs])
        inventory = Inventory(load_settings(postgres_url=self.postgres.url(primary.ip)))
        accepted = list(self.ledger.accepted.values())

        async def check_idle() -> None:
            assert not judge(accepted, await asyncio.to_thread(inventory.rows)).stuck

        with suppress(TimeoutError):  # the judgement names them
            await until(check_idle, "the last jobs", 90)
        for entry in accepted:
            try:
                await asyncio.wait_for(load.fetch(entry), 30)
            except TimeoutError:
                entry.lost.append("its result can't be fetched")
        return judge(accepted, await asyncio.to_thread(inventory.rows), self.ledger.wrong_responses)


async def main(count: int, seed: int, data: Path, logs: Path) -> Judgement:
    machines = make_machines(count, data, logs)
    (site := data / "site").mkdir()
    balancer = Balancer(machines)
    samples = make_samples(seed)
    orders = make_orders(seed, ORDERS_PER_SECOND, MAX_SECONDS, samples | dict.fromkeys((LARGE, GREEDY), samples[GOOD]))
    async with new_client() as direct, httpx.AsyncClient(transport=balancer, timeout=TIME_LIMIT_SECONDS) as balanced:
        with closing(Ledger(logs / "accepted.jsonl")) as ledger:
            run = Run(machines, direct, ledger, site)
            load = Load([URL], ledger, balanced)
            load.authorization = {"Authorization": f"Bearer {await run.start()}"}
            pulse = Pulse(balanced, load.authorization, ledger, site, logs / "attempts.jsonl")
            async with asyncio.TaskGroup() as group:
                clients = (pulse.run(), load.run(orders), *(balancer.watch(machine, direct) for machine in machines))
                tasks = [group.create_task(client) for client in clients]
                try:
                    await run.disturb(pulse)
                except TimeoutError as error:
                    say(f"The faults end early: {error}")
                    ledger.wrong_responses.append(str(error))
                for task in tasks:
                    task.cancel()
            return await run.audit(load)


def report(found: Judgement) -> int:
    """Returns the exit code."""
    problems = {"lost": found.lost, "stuck": found.stuck, "wrong": found.wrong}
    problems["duplicated"] = {name: ["several images"] for name in found.duplicates}
    for kind, images in problems.items():
        for image, reasons in images.items():
            say(f"{kind}: {image}: {'; '.join(reasons)}")
    say(f"{found.accepted} images accepted: " + ", ".join(f"{len(images)} {kind}" for kind, images in problems.items()))
    return int(any(problems.values()))


if __name__ == "__main__":
    logging.basicConfig(filename=Path(sys.argv[4], "clients.log"))
    sys.exit(report(asyncio.run(main(int(sys.argv[1]), int(sys.argv[2]), Path(sys.argv[3]), Path(sys.argv[4])))))
