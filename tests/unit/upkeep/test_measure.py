"""What the workers say of the whole system."""

import asyncio
import math
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from prometheus_client import REGISTRY

from common.adapters.memory import MemoryRenderCalls
from common.config.settings import Settings
from common.domain.accounts.payer import Payer
from common.domain.images.image import Priority
from common.domain.images.rendition import FailureCode, ImageStatus
from common.domain.jobs.job import Lane
from common.domain.jobs.message import JobMessage
from common.errors import PictureRefused, RenderInterrupted, Unavailable
from common.ports.render_calls import MeasureRequest
from gateway.state import Gateway
from tests.support.rows.reports import a_report
from tests.support.rows.stored_rows import set_job_columns
from tests.support.worlds.world import STALE, World
from worker.upkeep.measure_backlog import measure


@pytest.fixture
def world(tmp_path: Path) -> World:
    return World(tmp_path)


def value(name: str, **labels: str) -> float:
    found = REGISTRY.get_sample_value(f"image_processor_{name}", labels)
    assert found is not None, f"{name} {labels} is not exported"
    return found


async def unavailable(*_: Any) -> None:
    raise Unavailable("something", "away")


async def test_the_backlog_and_its_age_are_measured(world: World) -> None:
    for status in ImageStatus:
        await world.image_in(status)
    await world.image_in(ImageStatus.QUEUED)
    world.let_pass(STALE + timedelta(seconds=5))

    await measure(world.ports, world.tally)

    assert [value("backlog", status=status) for status in ("uploaded", "queued", "processing")] == [1, 2, 1]
    assert 600 < value("oldest_seconds", status="queued") < 610
    # the one that nobody has published was due five seconds after its upload
    assert value("dispatch_lag_seconds") == pytest.approx(600)


async def test_waiting_render_calls_count_in_the_backlog_but_hide_no_surplus(world, monkeypatch):
    async def waiting():
        return 5

    await world.submit()
    await world.queue.publish(JobMessage(job_id=uuid4(), request_id="surplus"), Priority.HIGH)
    monkeypatch.setattr(world.ports.renders, "waiting", waiting)

    assert await measure(world.ports, world.tally) == 1
    assert value("backlog", status="queued") == 6


async def test_waiting_calls_want_workers_and_go_into_the_report(world):
    ports = replace(world.ports, renders=MemoryRenderCalls())
    report = a_report(processes=1, busy=0.7, load=0.7, renders_per_second=0.7)
    began = world.now
    for number, (calls, wanted, since) in enumerate(((61, 2, began), (121, 3, began), (1, 1, None))):
        await ports.reports.save_report(replace(report, number=number))
        ports.renders.report_queued(calls)
        await measure(ports, world.tally)
        assert (value("workers_wanted"), world.tally.calls, world.tally.calls_since) == (wanted, calls - 1, since)
        world.let_pass(timedelta(seconds=15))


async def test_an_old_count_makes_no_message_surplus(world, monkeypatch):
    old = replace(await world.images.backlog(), is_exact=False)

    async def backlog():
        return old

    monkeypatch.setattr(world.images, "backlog", backlog)
    await world.submit()

    assert await measure(world.ports, world.tally) == 0


async def test_requests_behind_a_gateways_render_slots_count_in_the_backlog(world):
    ports = replace(world.ports, renders=MemoryRenderCalls())  # no worker serves these
    slots = Gateway(Settings(_env_file=None, worker_processes=3), ports).limits.renders

    async def visit():
        async with slots.slot(Payer("shop")):
            with slots.working():
                await ports.renders.call(MeasureRequest(lane=Lane("shop"), original=b"%PDF-", page=1))

    visitors = [asyncio.create_task(visit()) for _ in range(110)]
    await asyncio.sleep(0)
    await measure(ports, world.tally)
    assert (slots.running, value("backlog", status="queued")) == (6, 110)

    for visitor in visitors:
        visitor.cancel()
    await asyncio.wait(visitors)
    await measure(ports, world.tally)
    assert 90 < value("backlog", status="queued") <= 104  # those that were shed


async def test_render_slots_follow_the_workers(world):
    slots = Gateway(Settings(_env_file=None, worker_processes=1), world.ports).limits.renders
    for changes in ({"processes": 60}, {"processes": 40}, {"has_stopped": True}):
        await world.ports.reports.save_report(a_report(**changes))
    ended = asyncio.Event()

    async def visit():
        async with slots.slot(Payer("shop")):
            with slots.working():
                await ended.wait()

    visitors = asyncio.gather(*(visit() for _ in range(300)))
    for _ in range(10):
        await asyncio.sleep(0)

    assert slots.running == 200
    ended.set()
    await visitors


async def test_what_is_in_the_queues(world: World) -> None:
    await world.submit()
    await world.image_in(ImageStatus.FAILED)

    await measure(world.ports, world.tally)

    assert value("queue_depth", queue="dead") == 1
    assert value("queue_depth", queue="high") == 2
    assert value("queue_depth", queue="low") == 0


async def test_an_unavailable_store_leaves_no_stale_metrics(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    await world.submit()
    await world.ports.reports.save_report(a_report(busy=1))
    await measure(world.ports, world.tally)

    monkeypatch.setattr(world.images, "backlog", unavailable)
    await measure(world.ports, world.tally)
    assert value("workers_wanted") == 0
    assert math.isnan(value("backlog", status="queued"))
    assert math.isnan(value("oldest_seconds", status="queued"))
    assert math.isnan(value("dispatch_lag_seconds"))
    assert value("queue_depth", queue="high") == 1

    monkeypatch.undo()
    monkeypatch.setattr(world.queue, "depths", unavailable)
    await measure(world.ports, world.tally)
    assert value("backlog", status="queued") == 1
    assert math.isnan(value("queue_depth", queue="high"))


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        (RenderInterrupted(FailureCode.MEMORY_LIMIT, "short"), "memory-limit"),
        (Unavailable("object store", "away"), "object store"),
    ],
)
async def test_retries_are_counted_by_reason(world: World, error: Exception, reason: str) -> None:
    image = await world.submit()
    world.renderer.error = error
    before = REGISTRY.get_sample_value("image_processor_retries_total", {"reason": reason}) or 0

    await world.process(image)

    assert value("retries_total", reason=reason) == before + 1


async def test_how_many_attempts_an_image_took(world: World) -> None:
    completed = value("attempts_sum", status="completed")
    failed = value("attempts_count", status="failed")
    image = await world.submit()
    world.renderer.error = RenderInterrupted(FailureCode.MEMORY_LIMIT, "short")
    await world.process(image)
    world.renderer.error = None
    await world.process(image)
    assert value("attempts_sum", status="completed") == completed + 2

    other = await world.submit()
    world.renderer.error = PictureRefused(FailureCode.CORRUPT_IMAGE, "damaged")
    await world.process(other)
    assert value("attempts_count", status="failed") == failed + 1


async def test_a_lost_lease_is_counted(tmp_path: Path) -> None:
    from common.domain.jobs.message import JobMessage
    from tests.support.polling import eventually
    from tests.support.worlds.job_runner import new_claimer, process_job
    from tests.support.worlds.world import RETRY
    from worker.jobs.policy import ProcessPolicy

    world = World(tmp_path)
    before = value("leases_lost_total")
    image = await world.submit()

    async def taken_over() -> None:
        await set_job_columns(world.images, image.id, due_at=world.now)
        await world.images.claim(image.id, timedelta(hours=1))

        async def is_counted() -> bool:
            return value("leases_lost_total") == before + 1

        await eventually(is_counted, "the loss to be noticed")

    world.renderer.meanwhile = taken_over
    policy = ProcessPolicy(lease=timedelta(milliseconds=60), retry=RETRY, stale_after=STALE)
    await process_job(world.ports, world.renderer, policy, JobMessage(job_id=image.id, request_id="r"), new_claimer(1))
    assert value("leases_lost_total") == before + 1
