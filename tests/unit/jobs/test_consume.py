"""The worker acknowledges, requeues or rejects every message once, even when it stops.

The job's error decides which.
"""

import asyncio
from collections.abc import AsyncGenerator
from dataclasses import dataclass, field
from datetime import timedelta
from uuid import UUID

import pytest
from prometheus_client import REGISTRY

from common.domain.ids import uuid7
from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage, decode, encode
from common.errors import ImageNotFound, Unavailable
from common.ports.broker import Delivery
from tests.support.rows.memory_stores import MemoryStores
from tests.support.virtual_time import in_virtual_time, now
from tests.support.worlds.job_runner import consume_with, new_claimer
from worker import consume as consume_module


@dataclass
class FakeDelivery:
    body: bytes
    outcomes: list[str] = field(default_factory=list)
    request_id: str | None = "request-1"
    priority: Priority = Priority.NORMAL
    traceparent: str | None = None

    async def ack(self) -> None:
        self.outcomes.append("ack")

    async def requeue(self) -> None:
        self.outcomes.append("requeue")

    async def reject(self) -> None:
        self.outcomes.append("reject")


class FakeSource:
    """Yields what it is given, then waits; tells when it was closed."""

    def __init__(self, deliveries: list[FakeDelivery]) -> None:
        self._deliveries = deliveries
        self.closed = False
        self.taken = 0

    @property
    def is_receiving(self) -> bool:
        return not self.closed

    async def deliveries(self, capacity: int) -> AsyncGenerator[Delivery]:
        try:
            for delivery in self._deliveries:
                self.taken += 1
                yield delivery
            await asyncio.Event().wait()
        finally:
            self.closed = True


def job(image_id: UUID | None = None) -> FakeDelivery:
    return FakeDelivery(encode(JobMessage(job_id=image_id or uuid7(), request_id="request-1")))


async def run_until(condition: asyncio.Event, source: FakeSource, handle, shutdown_seconds: float = 5) -> None:
    stop = asyncio.Event()
    running = asyncio.create_task(consume_with(handle, source, 2, stop, shutdown_seconds))
    async with asyncio.timeout(5):
        await condition.wait()
        stop.set()
        await running


@in_virtual_time
async def test_a_job_that_was_done_is_acked() -> None:
    source = FakeSource([job(), job(), job()])
    done = asyncio.Event()
    seen: list[JobMessage] = []

    async def handle(given: JobMessage) -> None:
        seen.append(given)
        if len(seen) == 3:
            done.set()

    await run_until(done, source, handle)

    assert [delivery.outcomes for delivery in source._deliveries] == [["ack"]] * 3
    assert source.closed


@in_virtual_time
async def test_a_quarantined_job_never_runs_beside_another() -> None:
    jobs = [JobMessage(job_id=uuid7(), request_id="request-1", is_quarantined=number == 1) for number in range(4)]
    source = FakeSource([FakeDelivery(encode(each)) for each in jobs])
    done = asyncio.Event()
    steps = []
    claimer = new_claimer(2)

    async def handle(given: JobMessage) -> None:
        number = [each.job_id for each in jobs].index(given.job_id)
        async with claimer.claiming(MemoryStores(), given, timedelta(seconds=1)):
            steps.append(("begins", number))
            for _ in range(10):
                await asyncio.sleep(0)
            steps.append(("ends", number))
        if len(steps) == 2 * len(jobs):
            done.set()

    await run_until(done, source, handle)

    assert steps == [
        *[("begins", 0), ("ends", 0), ("begins", 1), ("ends", 1)],
        *[("begins", 2), ("begins", 3), ("ends", 2), ("ends", 3)],
    ]


@pytest.mark.parametrize(
    ("error", "settled"),
    [(Unavailable("database", "gone"), "requeue"), (ZeroDivisionError(), "ack"), (ImageNotFound("x"), "ack")],
)
@in_virtual_time
async def test_the_error_decides_the_outcome_of_a_message(
    error: Exception, settled: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(consume_module, "PAUSE_SECONDS", 0)
    source = FakeSource([job()])
    done = asyncio.Event()

    async def handle(given: JobMessage) -> None:
        done.set()
        raise error

    await run_until(done, source, handle)

    assert source._deliveries[0].outcomes == [settled]


@in_virtual_time
async def test_a_message_that_met_an_outage_is_requeued_only_after_a_pause() -> None:
    requeued = asyncio.Event()
    times: dict[str, float] = {}

    class TimedDelivery(FakeDelivery):
        async def requeue(self) -> None:
            times["requeue"] = now()
            requeued.set()

    async def handle(given: JobMessage) -> None:
        times["outage"] = now()
        raise Unavailable("database", "gone")

    await run_until(requeued, FakeSource([TimedDelivery(job().body)]), handle)

    pause = times["requeue"] - times["outage"]
    assert pause > 0
    assert pause == pytest.approx(consume_module.PAUSE_SECONDS, abs=0.01)


@in_virtual_time
async def test_a_message_that_cannot_be_read_is_rejected_and_the_next_is_done() -> None:
    source = FakeSource([FakeDelivery(b"nonsense"), job()])
    done = asyncio.Event()

    async def handle(given: JobMessage) -> None:
        done.set()

    await run_until(done, source, handle)

    assert [delivery.outcomes for delivery in source._deliveries] == [["reject"], ["ack"]]


@in_virtual_time
async def test_no_more_run_at_once_than_there_is_room_for() -> None:
    source = FakeSource([job() for _ in range(5)])
    full = asyncio.Event()
    release = asyncio.Event()
    last = asyncio.Event()
    running = most = 0

    last_id = decode(source._deliveries[-1].body, None).job_id

    async def handle(given: JobMessage) -> None:
        nonlocal running, most
        running += 1
        most = max(most, running)
        if running == 2:
            full.set()
        if given.job_id == last_id:
            last.set()
        await release.wait()
        running -= 1

    stop = asyncio.Event()
    consuming = asyncio.create_task(consume_with(handle, source, 2, stop, 5))
    async with asyncio.timeout(5):
        await full.wait()
        assert source.taken == 2
        release.set()
        await last.wait()
        stop.set()
        await consuming

    assert most == 2
    assert all(delivery.outcomes == ["ack"] for delivery in source._deliveries)


@in_virtual_time
async def test_stopping_lets_what_runs_finish() -> None:
    source = FakeSource([job()])
    started = asyncio.Event()

    async def handle(given: JobMessage) -> None:
        started.set()
        await asyncio.sleep(0.05)

    await run_until(started, source, handle)

    assert source._deliveries[0].outcomes == ["ack"]


@in_virtual_time
async def test_stopping_requeues_what_does_not_finish_in_time() -> None:
    source = FakeSource([job()])
    started = asyncio.Event()

    async def handle(given: JobMessage) -> None:
        started.set()
        await asyncio.Event().wait()

    def counted():
        return REGISTRY.get_sample_value("image_processor_deliveries_total", {"outcome": "requeue"})

    before = counted()
    await run_until(started, source, handle, shutdown_seconds=0.01)

    assert counted() == before + 1
    assert source._deliveries[0].outcomes == ["requeue"]
    assert source.closed


@in_virtual_time
async def test_a_broken_source_ends_the_loop_with_its_error() -> None:
    class Broken(FakeSource):
        async def deliveries(self, capacity: int) -> AsyncGenerator[Delivery]:
            raise RuntimeError("broken")
            yield

    async def handle(given: JobMessage) -> None: ...

    with pytest.raises(RuntimeError, match="broken"):
        await consume_with(handle, Broken([]), 1, asyncio.Event(), 1)
