"""What the choice of broker costs the gateway and the worker: CPU time, memory, and the time of an upload to an idle service.

A gateway and a worker run for each broker at the same time, and take short turns, so that all see the same machine. RabbitMQ is
always among them, as the measure.
"""

import asyncio
import statistics
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Any
from uuid import uuid4

from aiokafka.admin import AIOKafkaAdminClient
from rich.console import Console
from rich.table import Table

from bench import processes
from bench.results import show, write_results
from bench.running import Running, running
from bench.services import NotRunning
from bench.systems import OurSystem
from common.adapters.kafka.cluster import PARTITIONS
from common.config.settings import load
from tests.support.pictures import jpeg, photo

IN_FLIGHT = 8
IMAGES_A_CLIENT = 12
IDLE_IMAGES = 15
IDLE_PAUSE_SECONDS = 0.1


class Choice(StrEnum):
    RABBITMQ = "rabbitmq"
    KAFKA = "kafka"
    REDIS = "redis"
    ALL = "all"


@dataclass
class Measured:
    cpu_ms: list[float] = field(default_factory=list)
    memory_mb: list[float] = field(default_factory=list)
    idle_ms: list[float] = field(default_factory=list)


def run(out: Path, choices: list[Choice], *, quick: bool) -> None:
    console, picture = Console(), jpeg(photo(1920, 1280))
    others = [each for each in (Choice.KAFKA, Choice.REDIS) if each in choices or Choice.ALL in choices]
    found = {broker: Measured() for broker in (Choice.RABBITMQ, *others)}
    with ExitStack() as stack, console.status("measuring"):
        systems = {broker: stack.enter_context(_running(broker)) for broker in found}
        for _ in range(1 if quick else 7):
            for broker, system in systems.items():
                asyncio.run(_turn(system, picture, found[broker]))
    rows = [
        {"broker": str(broker), "picture": "1920x1280"} | {name: statistics.median(each) for name, each in vars(measured).items()}
        for broker, measured in found.items()
    ]
    show(console, out, "brokers", [_table(rows)])
    console.print(f"Written: {write_results(out, 'brokers', rows, x='picture', y='cpu_ms', by='broker')}")


@contextmanager
def _running(broker: Choice) -> Iterator[Running]:
    with ExitStack() as stack:
        settings: dict[str, Any] = {"broker": broker, "worker_processes": 1}
        if broker is Choice.KAFKA:
            address, name = load().kafka_brokers[0], f"bench-{uuid4().hex[:12]}"
            if processes.listening(int(address.rpartition(":")[2])) is None:
                raise NotRunning(f"kafka: nothing listens on {address}; scripts/services up --native kafka")
            settings |= {"kafka_topic": name, "kafka_group_id": name}
            stack.callback(lambda: asyncio.run(_delete_topics(address, name)))
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        yield stack.enter_context(running(folder, **settings))


async def _delete_topics(address: str, name: str) -> None:
    admin = AIOKafkaAdminClient(bootstrap_servers=address)
    try:
        await admin.start()
        await admin.delete_topics([f"{name}.{queue}" for queue in PARTITIONS])
    finally:
        await admin.close()


async def _turn(system: Running, picture: bytes, measured: Measured) -> None:
    pids = [program.pid for program in (*system.gateways, *system.workers)]
    async with OurSystem(system).clients() as clients:

        async def upload(count: int) -> None:
            for _ in range(count):
                await clients.completed(await clients.upload(picture))

        # What is loaded and connected with the first ones doesn't count.
        await asyncio.gather(*(upload(1) for _ in range(IN_FLIGHT)))
        before = processes.cpu_seconds(*pids)
        await asyncio.gather(*(upload(IMAGES_A_CLIENT) for _ in range(IN_FLIGHT)))
        measured.cpu_ms.append((processes.cpu_seconds(*pids) - before) * 1000 / (IN_FLIGHT * IMAGES_A_CLIENT))
        measured.memory_mb.append(processes.rss_bytes(*pids) / 1e6)
        for _ in range(IDLE_IMAGES):
            await asyncio.sleep(IDLE_PAUSE_SECONDS)
            began = time.monotonic()
            await upload(1)
            measured.idle_ms.append((time.monotonic() - began) * 1000)


def _table(rows: list[dict[str, Any]]) -> Table:
    table = Table("broker", title="Gateway and worker at 1920×1280: medians, compared with RabbitMQ", title_justify="left")
    for column in ("CPU ms an image", "resident MB", "idle upload to completed, ms"):
        table.add_column(column, justify="right")
    for row in rows:
        table.add_row(
            row["broker"],
            *(f"{row[name]:.1f} ({row[name] / rows[0][name]:.2f}×)" for name in ("cpu_ms", "memory_mb")),
            f"{row['idle_ms']:.1f} ({row['idle_ms'] - rows[0]['idle_ms']:+.1f})",
        )
    return table
