"""Measures a system's capacity, and then what it serves at multiples of that."""

import asyncio
import statistics
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any

import uvloop

from bench import processes
from bench.running import THIS_CHECKOUT, Command
from bench.spike.clients import Reply, at_random, send, steady_rate
from bench.spike.targets import Kind, System, Target, started
from tests.support.files.pictures import jpeg, photo

Row = dict[str, Any]
CLIENTS = 8, 24
BYSTANDERS_PER_SECOND = 0.5
QUICK_SECONDS = 2


@dataclass(frozen=True)
class Spikes:
    """The loads to send, each for `seconds`, as multiples of `capacity`.

    `capacity`: requests a second, or None to measure it first.
    """

    multiples: list[float]
    seconds: float
    capacity: float | None = None


def measure(system: System, kind: Kind, spikes: Spikes, command: Command = THIS_CHECKOUT) -> Iterator[Row]:
    # A thumbnail's original is so small that the gateway is slower than the worker.
    picture = jpeg(photo(320, 240) if kind is Kind.THUMBNAIL else photo(1920, 1280))
    with ExitStack() as cleanup:

        def rested(target: Target | None) -> Target:
            """Replaces a system that still has a backlog."""
            if target is None or not _becomes_idle(target, 8):
                cleanup.close()
                target = cleanup.enter_context(started(system, kind, picture, command))
                uvloop.run(_warm_up(target))
                if not _becomes_idle(target, 60):
                    raise TimeoutError(f"{system} is still busy a minute after its warm-up")
            return target

        target = None
        capacity = spikes.capacity
        if capacity is None:
            rates = []
            for clients in CLIENTS:
                target = rested(target)
                rates.append(uvloop.run(steady_rate(target.port, target.load, clients, spikes.seconds / 7)))
            capacity = max(rates)
        for multiple in spikes.multiples:
            target = rested(target)
            about = {"kind": kind.value, "system": system.value, "capacity": capacity, "multiple": multiple}
            yield about | uvloop.run(_spike(target, capacity, multiple, spikes.seconds))


async def _warm_up(target: Target) -> None:
    for name, requests in target.bystanders.items():
        if not (reply := await send(target.port, next(requests))).served:
            raise RuntimeError(f"{name}: {reply.status} before any load")
    await steady_rate(target.port, target.load, CLIENTS[0], 1)


def _becomes_idle(target: Target, seconds: int) -> bool:
    for _ in range(2 * seconds):
        before = processes.cpu_seconds(*target.pids)
        time.sleep(0.5)
        if abs(processes.cpu_seconds(*target.pids) - before) < 0.5 * processes.IDLE_SHARE:
            return True
    return False


async def _spike(target: Target, capacity: float, multiple: float, seconds: float) -> Row:
    """Only the last third counts, because a queue takes time to outgrow the clients' timeout.

    Below the capacity none grows, so only a third is sent, and all of it counts. The second account is part of the
    load, and of the goodput.
    """
    third = seconds / 3
    memory = [0]
    lines = _log_lines(target)
    length, calm = (seconds, third) if multiple >= 1 else (third, 0)
    rate = multiple * capacity - (BYSTANDERS_PER_SECOND if "second_account" in target.bystanders else 0)
    start = time.monotonic()
    own_cpu = time.process_time()
    end = start + length
    watching = asyncio.create_task(_watch_memory(target, memory))
    load, after, *others = await asyncio.gather(
        at_random(target.port, target.load, rate, start, length),
        at_random(target.port, target.load, capacity / 2, end, calm),
        *(at_random(target.port, each, BYSTANDERS_PER_SECOND, start, length) for each in target.bystanders.values()),
    )
    watching.cancel()
    bystanders = dict(zip(target.bystanders, others, strict=True))

    def counted(replies: list[Reply]) -> list[Reply]:
        return [each for each in replies if each.served and (multiple < 1 or end - third <= each.ended < end)]

    unserved = sum(not each.served for replies in (load, after, *others) for each in replies)
    slow = [each for each in after if not each.served or each.seconds > QUICK_SECONDS]
    return {
        "goodput": len(counted(load + bystanders.get("second_account", []))) / third / capacity,
        "median_seconds": _median_wait(counted(load)),
        "recovery_seconds": max([0, *(each.began - end for each in slow)]),
        "recovered": after[-1] not in slow,
        "peak_mb": max(memory) / 1e6,
        "statuses": dict(sorted(Counter(each.status for each in load).items())),
        "log_lines_per_unserved": (_log_lines(target) - lines) / unserved if unserved else None,
        "client_cores": (time.process_time() - own_cpu) / (time.monotonic() - start),
    } | {
        name: {
            "sent": len(replies),
            "served": sum(each.served for each in replies),
            "median_seconds": _median_wait(replies),
        }
        for name, replies in bystanders.items()
    }


async def _watch_memory(target: Target, found: list[int]) -> None:
    """PSS is costly to read, so it is read only when RSS has grown by a twentieth."""
    highest = 0
    while True:
        if (resident := processes.rss_bytes(*target.pids)) > 1.05 * highest:
            highest = resident
            found.append(await asyncio.to_thread(processes.pss_bytes, *target.pids))
        await asyncio.sleep(1)


def _median_wait(replies: list[Reply]) -> float | None:
    waits = [each.seconds for each in replies if each.served]
    return statistics.median(waits) if waits else None


def _log_lines(target: Target) -> int:
    return sum(log.read_bytes().count(b"\n") for log in target.logs)
