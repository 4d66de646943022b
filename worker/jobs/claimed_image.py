"""The jobs of one image that a worker has claimed together.

This covers which is next, their leases, and the release of those that the worker leaves.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, nullcontext, suppress
from datetime import timedelta
from typing import Self
from uuid import UUID

from common.domain import processing
from common.domain.cost import TURN_SECONDS
from common.domain.job import Job
from common.domain.rendition import AskedBy
from common.errors import InvalidProcessing, Unavailable
from common.observability.telemetry import IN_PROGRESS, LEASES_LOST, QUEUE_SECONDS, log
from common.ports import Ports
from common.usecases.announce import announce
from common.usecases.fetch_file import MarkFiles, NewPath, full_disk_is_an_outage, temporary_paths
from common.usecases.publish_job import publish
from worker.jobs.claim import Claim, NotBegun, now
from worker.jobs.end_attempt import ProcessPolicy
from worker.jobs.held_jobs import HeldJobs
from worker.jobs.source_files import SourceFiles

VISITORS_WAIT = timedelta(seconds=10)


class ClaimedImage:
    def __init__(self, ports: Ports, policy: ProcessPolicy, held: HeldJobs, claim: Claim, marks: MarkFiles) -> None:
        self._ports = ports
        self._policy = policy
        self._held = held
        self._claim = claim
        self.files = SourceFiles(ports, marks)
        self.completing = asyncio.Lock()  # the jobs complete one by one, because each locks the image's first row
        self._unbegun = [claim.job]
        self._storing: list[asyncio.Task[None]] = []
        self._lacks_others = claim.job.has_others and not claim.job.is_quarantined
        self._turn_ends_at: float | None = None

    @asynccontextmanager
    async def holding(self) -> AsyncIterator[Self]:
        """Keeps the jobs during the block.

        Then releases those that weren't begun, and waits until all results are stored.
        """
        ports = self._ports
        has_others = self._claim.job.has_others
        try:
            try:
                async with _renewing_leases(ports, self._unbegun, self._policy.lease) if has_others else nullcontext():
                    with suppress(NotBegun):
                        yield self
            finally:
                self.files.close()
                self._held.end_rendering(self._claim)
                if self._unbegun:
                    await asyncio.shield(self._release())
            # The dispatcher would do this, too, but it may be busy with the backlog of another owner.
            for first in {each.message_group: each for each in reversed(self._unbegun)}.values():
                await publish(ports, first, self._policy.stale_after)
        except asyncio.CancelledError:
            for task in self._storing:
                task.cancel()
            raise
        finally:
            await asyncio.gather(*self._storing, return_exceptions=True)
        for task in self._storing:
            task.result()

    async def next_job(self) -> Job | None:
        """Returns the claimed job, and then the image's other waiting ones.

        It ends when none is left or the image's turn is over.
        """
        if self._turn_ends_at is None:
            await self._claim_others()
            with suppress(InvalidProcessing):  # a later version's step: that rendition's own attempt reports it
                self.files.unshared = (
                    [processing.parse(each.work) for each in self._unbegun] if self._unbegun[1:] else []
                )
            self._turn_ends_at = now() + TURN_SECONDS
            await self._announce(self._unbegun)
            return self._unbegun.pop(0)
        if self._held.is_stopping or any(task.done() and task.exception() for task in self._storing):
            return None
        if await self._claim_others():
            await self._announce(self._unbegun)
        if self._unbegun and (
            self._has_turn(self._unbegun[0], self._turn_ends_at) or await self._may_go_on(self._unbegun[0])
        ):
            return self._unbegun.pop(0)
        return None

    def _has_turn(self, job: Job, turn_ends_at: float) -> bool:
        """A slow decoding extends the image's turn, so that it needn't be repeated.

        An abandoned link has a turn only then.
        """
        was_slow_to_decode = self.files.kept_until > turn_ends_at
        if was_slow_to_decode:
            return now() < self.files.kept_until
        return now() < turn_ends_at and not self._is_abandoned(job)

    @asynccontextmanager
    async def attempt(self, job: Job, ending: AbstractAsyncContextManager[None]) -> AsyncIterator[NewPath]:
        """Renews the job's lease during the block, and names its temporary files.

        `ending` handles its errors.
        """
        if job.attempts == 1 and not (job.is_retried or job.last_error or job.remake):
            QUEUE_SECONDS.labels(job.priority).observe(job.age_seconds)
        try:
            async with ending, _renewing_leases(self._ports, [job], self._policy.lease):
                with IN_PROGRESS.track_inprogress(), full_disk_is_an_outage(), temporary_paths() as new_path:
                    yield new_path
        except NotBegun:
            self._unbegun.insert(0, job)
            raise

    async def finish_in_background(self, attempt: AsyncExitStack, last_steps: Callable[[], Awaitable[None]]) -> None:
        """Moves the open attempt into a task, which takes its last steps and ends it."""

        async def finish(moved: AsyncExitStack) -> None:
            async with moved:
                await last_steps()

        self._storing.append(asyncio.create_task(finish(attempt.pop_all())))
        await asyncio.sleep(0)  # a task that is cancelled before it has begun wouldn't end the attempt

    def _is_abandoned(self, job: Job) -> bool:
        """Returns whether this link is so much older than the claimed job that its visitor has probably left."""
        return job.asked_by is AskedBy.LINK and self._claim.job.created_at - job.created_at > VISITORS_WAIT

    async def _may_go_on(self, job: Job) -> bool:
        """A further rendition gives way to other accounts.

        One for a link also gives way to newer links.
        """
        waiting = await self._ports.jobs.next_accounts()
        return not waiting if job.account.is_linked else all(account == job.account for account in waiting)

    async def _claim_others(self) -> list[Job]:
        """Claims the image's other waiting renditions once, links last.

        After an outage, the next call tries again.
        """
        try:
            others = (
                await self._ports.jobs.claim_others(self._claim.job, self._policy.lease) if self._lacks_others else []
            )
        except Unavailable as error:
            log.warning("other renditions not claimed", service=error.service, reason=error.reason)
            return []
        self._lacks_others = False
        self._claim.add_others(others)
        if self._claim.job.asked_by is AskedBy.LINK:
            self._held.notify()  # if no other link waits, the worker claims ahead again
        self._unbegun += sorted(others, key=lambda each: (each.asked_by is AskedBy.LINK, self._is_abandoned(each)))
        return others

    async def _release(self) -> None:
        try:
            await self._announce(await self._ports.jobs.release(self._unbegun))
        except Unavailable as error:
            log.warning("lease left to end by itself", service=error.service, reason=error.reason)

    async def _announce(self, changed: Collection[Job]) -> None:
        """Announces all of them at once, because the cache holds an image as a whole."""
        if seen := next((each for each in changed if each.asked_by is not AskedBy.LINK), None):
            await announce(self._ports, seen)


@asynccontextmanager
async def _renewing_leases(ports: Ports, jobs: Collection[Job], lease: timedelta) -> AsyncIterator[None]:
    """Renews the leases of these jobs while the body runs, three times per lease.

    If one is lost, the body goes on, and the fence refuses its result.
    """
    lost: set[UUID] = set()
    pause_seconds = lease.total_seconds() / 3

    async def renew() -> None:
        while True:
            for job in [job for job in jobs if job.id not in lost]:
                try:
                    if not await ports.jobs.renew(job.id, job.fence, lease):
                        lost.add(job.id)
                        LEASES_LOST.inc()
                        log.warning("lease lost", attempt=job.attempts)
                except Unavailable as error:
                    log.warning("lease not renewed", reason=error.reason)
            await asyncio.sleep(pause_seconds)

    # Most jobs end before the first renewal, and a timer costs less than a task.
    renewing: list[asyncio.Task[None]] = []
    timer = asyncio.get_running_loop().call_later(pause_seconds, lambda: renewing.append(asyncio.create_task(renew())))
    try:
        yield
    finally:
        timer.cancel()
        for task in renewing:
            task.cancel()
            await asyncio.wait([task])
