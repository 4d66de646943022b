"""Images' lives in any order of steps.

There are two workers, two dispatchers, clients, readers, an operator and the upkeep. Each stops between any two calls,
goes on later, or dies, while messages are lost, repeated and out of order, leases end, and services are unavailable.

The real use cases on the fakes. Not in it: a broker's or a database's own failures, which the contract tests and those
of real faults are for; and an upload that takes longer than the sweeper's grace, which `sweep` says cannot be.
"""

import asyncio
import os
import tempfile
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import aclosing, nullcontext, suppress
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path
from random import Random
from typing import Any
from uuid import UUID

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from cli.pictures.failed.find_jobs import FailedFilter, find_failed
from common.adapters.memory import MemoryQueue
from common.domain.images.change import Change
from common.domain.images.image import Priority, Upload
from common.domain.images.rendition import AskedBy, ImageStatus
from common.domain.jobs.job import RetryPolicy
from common.domain.jobs.message import JobMessage
from common.domain.jobs.report import Tally
from common.errors import ImageNotFound
from common.formats import Limits
from common.ports import Ports
from common.usecases.finish_deletion import finish_due_deletions
from gateway.images.add_rendition import RenditionPolicy, add_rendition
from gateway.images.change_image import change_image
from gateway.images.delete_image import delete_image
from gateway.images.delete_original import delete_original
from gateway.images.get_image import get_image
from gateway.limits import GatewayLimits
from gateway.uploads.restore_original import undelete_original
from tests.support.api.gateway import DEFAULTS
from tests.support.rows.builders import rendition_of
from tests.support.rows.failed_images import retry_failed
from tests.support.rows.store_image import file_of
from tests.support.worlds.job_runner import new_claimer, process_job
from tests.support.worlds.promises import Promises
from tests.support.worlds.stepped import Outage, Stepped
from tests.support.worlds.world import ADMIN, ALICE, BOB, LEASE, STALE, World
from worker.jobs.dispatch_due import DispatchPolicy, dispatch_due
from worker.jobs.policy import ProcessPolicy
from worker.upkeep.sweep import sweep

RETRY = RetryPolicy(max_attempts=2, max_outages=3, first_delay=timedelta(0))
PROCESS = ProcessPolicy(lease=LEASE, retry=RETRY, stale_after=STALE)
DISPATCH = DispatchPolicy(stale_after=STALE, retry=RETRY)
LIMITS = Limits(pixels=10**8, frames=100, total_pixels=10**9, result_bytes=10**9)
RENDITIONS = RenditionPolicy(
    limits=LIMITS, render_seconds=30, max_renditions=10, max_stored_bytes=None, stale_after=STALE
)
CLIENTS = ("client", "another client", "deleting client", "restoring client")
CALLERS = {"client": ALICE, "another client": BOB}
# Where an invalidation was lost with the cache, an old state may be shown until it expires.
CACHE_DOUBT = timedelta(minutes=10)

contents = st.sampled_from([b"good", b"good several", b"bad", b"hard"])
keys = st.sampled_from([None, "k", "l"])
times = st.sampled_from([timedelta(seconds=6), timedelta(seconds=11), LEASE, STALE])
anything = st.integers(0, 1_000)


class LossyQueue(MemoryQueue):
    """`messages` are delivered in any order, if at all."""

    def __init__(self) -> None:
        super().__init__()
        self.messages: list[JobMessage] = []

    async def publish(self, job: JobMessage, priority: Priority) -> None:
        self.messages.append(replace(job, queue=priority))


class LossyWorld(World):
    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.lossy = LossyQueue()
        self.queue = self.lossy
        self.ports = replace(
            self.ports, queue=self.lossy, messages=self.lossy, gauge=self.lossy, dead_letters=self.lossy
        )

    async def work(self, retry: RetryPolicy = RETRY) -> None:
        while self.lossy.messages:
            job = self.lossy.messages.pop()
            await process_job(
                self.ports, self.renderer, ProcessPolicy(lease=LEASE, retry=retry, stale_after=STALE), job, self.claimer
            )

    async def waiting(self) -> int:
        return len(self.lossy.messages)


@dataclass(frozen=True, slots=True)
class Reading:
    """What a reader was shown.

    It holds when it asked, when it got the response, and the version; None if there was no such image.
    """

    image_id: UUID
    asked: int
    responded: int
    version: int | None


class Lives(RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.loop = asyncio.Runner()
        self.folder = tempfile.TemporaryDirectory(prefix="lives-")
        self.world = self.run(self.create())
        self.promises = Promises(self.world, RETRY)
        self.outages: dict[str, Outage] = {}
        self.actors: dict[str, Stepped] = {}
        self.claimers = {name: new_claimer(1) for name in ("worker", "another worker")}
        self.uploaded_with: dict[tuple[str, str], tuple[bytes, UUID]] = {}
        self.readings: list[Reading] = []
        self.deleted_at: dict[UUID, int] = {}
        self.time = 0
        self.cache_doubted_until = self.world.now

    async def create(self) -> LossyWorld:
        return LossyWorld(Path(self.folder.name))

    def run[T](self, doing: Coroutine[Any, Any, T]) -> T:
        return self.loop.run(doing)

    def begin(self, name: str, do: Callable[[Ports], Awaitable[object]]) -> None:
        async def start() -> Stepped:
            actor = Stepped(self.world.ports, self.outages, do)
            await actor.step()
            return actor

        self.actors[name] = self.run(start())

    def is_free(self, name: str) -> bool:
        return name not in self.actors or self.actors[name].is_over

    @property
    def images(self) -> list[UUID]:
        return sorted(self.promises.accepted)

    @property
    def without_original(self) -> list[Upload]:
        return [each for each in self.world.images.uploads.values() if not each.has_original]

    @property
    def busy(self) -> list[Stepped]:
        return [actor for actor in self.actors.values() if not actor.is_over]

    @initialize(content=contents)
    def begin_with_an_image(self, content: bytes) -> None:
        self.upload("client", content, None)
        self.run(self.actors["client"].finish())

    # ---- What somebody begins

    @rule(name=st.sampled_from(CLIENTS[:2]), content=contents, key=keys)
    def upload(self, name: str, content: bytes, key: str | None) -> None:
        if not self.is_free(name):
            return

        async def do(ports: Ports) -> None:
            further = ("resize:7", "resize:8") if content == b"good several" else ()
            upload = self.world.upload_of(content, idempotency_key=key, further=further)
            image = await self.world.submit(upload, ports, CALLERS[name])
            self.promises.accepted[image.id] = content
            if key is not None:
                before, image_id = self.uploaded_with.setdefault((name, key), (content, image.id))
                assert before == content or image_id in self.promises.doomed
                assert image_id == image.id or image_id in self.promises.doomed
                self.uploaded_with[name, key] = content, image.id

        self.begin(name, do)

    @precondition(lambda self: self.images and self.is_free("deleting client"))
    @rule(which=anything)
    def delete(self, which: int) -> None:
        image_id = self.images[which % len(self.images)]
        self.promises.doomed.add(image_id)

        async def do(ports: Ports) -> None:
            await delete_image(ports, ADMIN, image_id)
            self.promises.deleted.add(image_id)
            self.deleted_at[image_id] = self.time

        self.begin("deleting client", do)

    @precondition(lambda self: self.images and self.is_free("adding client"))
    @rule(which=anything, width=st.sampled_from([7, 9]), name=st.sampled_from([None, "a"]))
    def add_rendition(self, which: int, width: int, name: str | None) -> None:
        row = self.world.images.rows.get(self.images[which % len(self.images)])
        if row is None:
            return
        asked_by = AskedBy.NAME if name else AskedBy.LINK
        requested = rendition_of(row.job, f"resize:{width}", sha256=row.job.original.sha256, asked_by=asked_by)
        # A client who names a rendition that is there has it tried again if it has failed.
        others = (each.job for each in self.world.images.rows.values())
        is_there = any(
            (each.image_id, each.rendition.processing) == (row.job.image_id, requested.rendition.processing)
            for each in others
        )
        self.promises.is_redriven |= name is not None and is_there

        async def do(ports: Ports) -> None:
            with suppress(ImageNotFound):
                await add_rendition(ports, requested, name, RENDITIONS)

        self.begin("adding client", do)

    @precondition(lambda self: self.images and self.is_free("admin"))
    @rule(which=anything, hold=st.sampled_from([True, True, False]), private=st.booleans())
    def hold_or_release(self, which: int, *, hold: bool, private: bool) -> None:
        image_id = self.images[which % len(self.images)]
        change = Change(hold=hold, labels={"private": private})
        if not hold:
            self.promises.held.discard(image_id)

        async def do(ports: Ports) -> None:
            await change_image(ports, GatewayLimits(DEFAULTS), ADMIN, await get_image(ports, ADMIN, image_id), change)
            if hold:
                self.promises.held.add(image_id)

        self.begin("admin", do)

    @precondition(lambda self: self.images and self.is_free("thrifty client"))
    @rule(which=anything, is_patient=st.booleans())
    def delete_original(self, which: int, *, is_patient: bool) -> None:
        image_id = self.images[which % len(self.images)]
        if is_patient and not self.outages:
            self.run(self.world.work())
        self.begin("thrifty client", lambda ports: delete_original(ports, ADMIN, image_id))

    @precondition(lambda self: self.without_original and self.is_free("restoring client"))
    @rule(which=anything)
    def bring_original_back(self, which: int) -> None:
        upload = self.without_original[which % len(self.without_original)]
        file = file_of(upload, self.promises.accepted[upload.id])
        self.begin(
            "restoring client", lambda ports: undelete_original(ports, upload, file, RENDITIONS, None, nullcontext)
        )

    @precondition(lambda self: self.world.lossy.messages)
    @rule(name=st.sampled_from(["worker", "another worker"]), which=anything)
    def deliver(self, name: str, which: int) -> None:
        if not self.is_free(name):
            name = "another worker"
        if not self.is_free(name):
            return
        messages = self.world.lossy.messages
        job = messages.pop(which % len(messages))

        async def do(ports: Ports) -> None:
            is_done = False
            try:
                await process_job(ports, self.world.renderer, PROCESS, job, self.claimers[name])
                is_done = True
            finally:
                if not is_done:
                    messages.append(job)

        self.begin(name, do)

    @rule(name=st.sampled_from(["dispatcher", "another dispatcher"]))
    def dispatch(self, name: str) -> None:
        if self.is_free(name):
            self.begin(name, lambda ports: dispatch_due(ports, Tally(), DISPATCH))

    @precondition(lambda self: self.is_free("deleter"))
    @rule()
    def finish_deletions(self) -> None:
        self.begin("deleter", finish_due_deletions)

    @precondition(lambda self: self.world.lossy.dead_letters and self.is_free("operator"))
    @rule()
    def retry_failed(self) -> None:
        self.promises.is_redriven = True

        async def do(ports: Ports) -> None:
            async with aclosing(find_failed(ports, FailedFilter())) as images:
                async for image in images:
                    await retry_failed(ports, image.id)

        self.begin("operator", do)

    @precondition(lambda self: self.is_free("sweeper"))
    @rule()
    def sweep(self) -> None:
        async def uploads_end(_: float) -> bool:
            for name in CLIENTS:
                if name in self.actors:
                    await self.actors[name].finish()
            return True

        self.begin("sweeper", lambda ports: sweep(ports, timedelta(0), uploads_end))

    @precondition(lambda self: self.images)
    @rule(which=anything)
    def read_slowly(self, which: int) -> None:
        self.read(which, slowly=True)

    @precondition(lambda self: self.images)
    @rule(which=anything)
    def read_at_once(self, which: int) -> None:
        self.read(which, slowly=False)

    def read(self, which: int, *, slowly: bool) -> None:
        image_id = self.images[which % len(self.images)]
        name = "reader" if slowly else "quick reader"
        if not self.is_free(name):
            return
        asked = self.time

        async def do(ports: Ports) -> None:
            version = None
            with suppress(ImageNotFound):
                version = (await get_image(ports, ADMIN, image_id)).version
            if not actor_met_with(name, "cache"):
                self.readings.append(Reading(image_id, asked, self.time, version))

        def actor_met_with(name: str, port: str) -> bool:
            return name in self.actors and port in self.actors[name].lost

        self.actors.pop(name, None)
        self.begin(name, do)
        if not slowly:
            self.run(self.actors[name].finish())

    # ---- How they go on

    @precondition(lambda self: self.busy)
    @rule(which=anything, count=st.sampled_from([1, 2, 3, 4, 5]), is_watched=st.booleans())
    def go_on(self, which: int, count: int, *, is_watched: bool) -> None:
        actor = self.busy[which % len(self.busy)]
        for _ in range(count):
            self.time += 1
            self.run(actor.step())
        if is_watched and self.images:
            self.read_at_once(which)

    @precondition(lambda self: self.busy)
    @rule(which=anything)
    def finish(self, which: int) -> None:
        self.run(self.busy[which % len(self.busy)].finish())

    @precondition(lambda self: self.busy)
    @rule(which=anything, killed=st.booleans())
    def end_one(self, which: int, *, killed: bool) -> None:
        actor = self.busy[which % len(self.busy)]
        self.run(actor.kill() if killed else actor.stop())

    @precondition(lambda self: self.world.lossy.messages)
    @rule(which=anything, is_lost=st.booleans())
    def lose_or_repeat_a_message(self, which: int, *, is_lost: bool) -> None:
        messages = self.world.lossy.messages
        message = messages.pop(which % len(messages))
        if not is_lost:
            messages += [message, message]

    @rule(
        port=st.sampled_from(["images", "blobs", "queue", "dead_letters", "cache", "notifier"]),
        outage=st.sampled_from(Outage),
    )
    def start_or_end_outage(self, port: str, outage: Outage) -> None:
        if self.outages:
            self.outages.clear()
        else:
            self.outages[port] = outage

    @rule(time=times)
    def let_pass(self, time: timedelta) -> None:
        if time >= LEASE and any(each["original_of"] for each in self.world.images.deletions.values()):
            # No request to remove an original outlasts its lease.
            for name in self.actors.keys() & {"thrifty client", "restoring client", "deleter", "sweeper"}:
                self.run(self.actors[name].finish())
        self.world.let_pass(time)
        if self.busy:
            # Whoever stood still before it wrote to the cache may bring back for a few seconds what the cache has
            # forgotten.
            self.readings.clear()
            self.deleted_at.clear()

    # ---- What is so at any time

    @invariant()
    def every_life_is_in_order(self) -> None:
        self.time += 1
        self.promises.check_history()
        self.promises.check_kept_files()
        if "cache" in self.outages:
            self.cache_doubted_until = self.world.now + CACHE_DOUBT
        if self.world.now < self.cache_doubted_until:
            self.readings.clear()
        for later in self.readings[-1:]:
            for earlier in self.readings:
                if earlier.image_id == later.image_id and earlier.responded < later.asked:
                    assert later.version is None or earlier.version is None or later.version >= earlier.version
            if later.asked > self.deleted_at.get(later.image_id, later.asked):
                assert later.version is None

    @invariant()
    def results_that_are_named_are_there(self) -> None:
        for row in self.world.images.rows.values():
            if row.job.rendition.result:
                assert ("processed-images", row.job.rendition.result.key) in self.world.blobs.objects

    def teardown(self) -> None:
        try:
            self.run(self.end())
        finally:
            # After a failure, `close` would wait for them, and they for their next step.
            for actor in self.busy:
                self.run(actor.kill())
            self.loop.close()
            self.folder.cleanup()

    async def end(self) -> None:
        """Everything is well again.

        Those who stood still do so until all is done, and then wake.
        """
        self.outages.clear()
        for name in CLIENTS:
            if name in self.actors:
                await self.actors[name].finish()
        await self.promises.until_quiet()
        for actor in self.actors.values():
            await actor.finish()
        await self.promises.until_quiet()
        await self.promises.check_final_state()
        messages = self.promises.letters()
        for row in self.world.images.rows.values():
            assert (row.job.rendition.status is ImageStatus.FAILED) <= (messages[row.job.id] > 0), "no dead letter"


@pytest.mark.slow
@pytest.mark.parametrize("lives", [10, pytest.param(25, marks=pytest.mark.slow)])
def test_whatever_happens_in_any_order_every_image_ends_once(lives: int) -> None:
    run_state_machine_as_test(Lives, settings=settings(max_examples=lives, stateful_step_count=80, deadline=None))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(int(os.environ.get("LIFE_SEEDS", "24"))))
def test_holds_and_deletions_of_one_original_overlap_in_any_order(seed: int) -> None:
    """The lives above rarely get that far, so these begin with an image that has just lost its original."""
    dice = Random(seed)
    lives = Lives()
    beginnings = {
        "admin": lambda: lives.hold_or_release(0, hold=dice.random() < 0.6, private=dice.random() < 0.5),
        "thrifty client": lambda: lives.delete_original(0, is_patient=True),
        "restoring client": lambda: lives.without_original and lives.bring_original_back(0),
        "adding client": lambda: lives.add_rendition(0, 9, dice.choice([None, "a"])),
        "deleting client": lambda: dice.random() < 0.1 and lives.delete(0),
        "deleter": lambda: (lives.let_pass(timedelta(seconds=11)), lives.finish_deletions()),
    }
    try:
        lives.begin_with_an_image(b"good")
        lives.delete_original(0, is_patient=True)
        while not lives.without_original:
            assert lives.busy
            lives.go_on(0, 1, is_watched=False)

        for _ in range(150):
            name = dice.choice(list(beginnings))
            if lives.is_free(name):
                if dice.random() < 0.4:
                    beginnings[name]()
            elif dice.random() < 0.03:
                lives.run(lives.actors[name].kill())
            else:
                for _ in range(dice.choice([1, 1, 3])):
                    lives.run(lives.actors[name].step())
                    lives.promises.check_kept_files()
    finally:
        lives.teardown()
