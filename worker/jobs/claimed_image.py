"""The jobs of one image that a worker has claimed together, so that it fetches the original only once.

The image has the worker for a time slice. After that, its remaining jobs are released if other lanes are waiting.
Of a document, a worker claims only a few pages at a time, and offers the next ones to all workers.
"""

import asyncio
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager, nullcontext, suppress
from datetime import timedelta
from typing import Self

from common.domain.images.rendition import AskedBy
from common.domain.jobs.job import Job
from common.domain.jobs.turn_cost import TIME_SLICE_SECONDS
from common.domain.processings import processing
from common.errors import InvalidProcessing, Unavailable
from common.observability.telemetry import log
from common.ports import Ports
from common.usecases.announce import announce
from common.usecases.publish_job import publish, wake_workers
from worker.jobs.claim import Claim, now
from worker.jobs.delayed import starting_after
from worker.jobs.held_jobs import HeldJobs
from worker.jobs.leases import renewing_leases
from worker.jobs.policy import ProcessPolicy
from worker.jobs.source_files import SourceFiles

# After this time, the visitor who followed a link has probably left.
VISITORS_WAIT = timedelta(seconds=10)
# The cache learns of a claim only after this time. Most jobs have ended by then, and have cached a later status.
ANNOUNCE_AFTER_SECONDS = 0.25


class ClaimedImage:
    """Hands out an image's jobs one after the other, and releases those that this worker doesn't begin.

    Attributes:
        files: The original and the watermarks, which the jobs share.
        completing: Makes the jobs complete one by one, because each locks the image.
    """

    def __init__(self, ports: Ports, policy: ProcessPolicy, held: HeldJobs, claim: Claim, files: SourceFiles) -> None:
        self._ports = ports
        self._policy = policy
        self._held = held
        self.claim = claim
        self.files = files
        self.completing = asyncio.Lock()

        self._unbegun = [claim.job]
        self._attempts: list[asyncio.Task[None]] = []
        self._must_claim_others = claim.job.has_others and not claim.job.is_quarantined
        self._must_offer_next_page = claim.job.is_of_document
        self._slice_ends_at: float | None = None
        self._has_given_up = False

    @asynccontextmanager
    async def holding(self) -> AsyncIterator[Self]:
        """Keeps the jobs during the block. Then releases the unbegun ones, and waits until all attempts have ended.

        Raises the first error of an attempt.
        """
        async with starting_after(ANNOUNCE_AFTER_SECONDS, self._announce_claim):
            try:
                async with self._keeping_unbegun():
                    yield self
                await self._publish_released()
            except asyncio.CancelledError:
                for attempt in self._attempts:
                    attempt.cancel()
                raise
            finally:
                await asyncio.gather(*self._attempts, return_exceptions=True)

        for attempt in self._attempts:
            attempt.result()

    async def next_job(self) -> Job | None:
        """Returns the claimed job first, and then the image's others. Returns None if no further one should begin."""
        if self._slice_ends_at is None:
            return await self._first_job()

        has_failed = any(attempt.done() and attempt.exception() for attempt in self._attempts)
        if self._has_given_up or self._held.is_stopping or has_failed:
            return None

        # An outage may have kept the first call from claiming them.
        if await self._claim_others():
            await self._announce(self._unbegun)
        await self._offer_next_page()
        if not self._unbegun:
            return None

        job = self._unbegun[0]
        if self._fits_time_slice(job, self._slice_ends_at) or await self._delays_nobody(job):
            return self._unbegun.pop(0)
        return None

    def add_attempt(self, attempt: asyncio.Task[None]) -> None:
        """Makes `holding` wait for the attempt, and cancel it if it is cancelled itself."""
        self._attempts.append(attempt)

    def give_up_remaining(self, job: Job) -> None:
        """Leaves this job, which got no render process, and all later ones to other workers."""
        self._unbegun.insert(0, job)
        self._has_given_up = True

    async def _first_job(self) -> Job:
        """Claims the image's other jobs, and starts its time slice."""
        await self._claim_others()
        await self._offer_next_page()
        if len(self._unbegun) > 1 and not self.claim.job.is_of_document:  # pages share no pixels
            # A later version's step can't be parsed. That rendition's own attempt reports it.
            with suppress(InvalidProcessing):
                self.files.unshared = [processing.parse(job.task.processing) for job in self._unbegun]

        self._slice_ends_at = now() + TIME_SLICE_SECONDS
        return self._unbegun.pop(0)

    async def _claim_others(self) -> list[Job]:
        """Claims the image's other waiting jobs, once, and returns them. Links are rendered last."""
        others = []
        if self._must_claim_others:
            try:
                others = await self._ports.jobs.claim_others(self.claim.job, self._policy.lease)
            except Unavailable as error:
                log.warning("other renditions not claimed", service=error.service, reason=error.reason)
                return []
        self._must_claim_others = False

        self.claim.add_others(others)
        if self.claim.job.rendition.asked_by is AskedBy.LINK:
            self._held.notify()  # if no other link waits, the worker claims ahead again
        self._unbegun += sorted(
            others, key=lambda job: (job.rendition.asked_by is AskedBy.LINK, self._is_abandoned(job))
        )
        return others

    async def _offer_next_page(self) -> None:
        """Lets any worker claim the document's pages that this one has left, once it has claimed its own."""
        if not self._must_offer_next_page or self._must_claim_others:
            return
        try:
            offered = await self._ports.dispatch.offer_next_page(self.claim.job.image_id, self._policy.stale_after)
        except Unavailable as error:
            log.warning("next pages not offered", service=error.service, reason=error.reason)
            return
        self._must_offer_next_page = False
        if offered:
            # In the background, so that a slow broker doesn't keep the render process idle.
            self._attempts.append(asyncio.create_task(wake_workers(self._ports, offered)))

    def _fits_time_slice(self, job: Job, slice_ends_at: float) -> bool:
        """Returns whether the job may run even if other lanes wait."""
        # If decoding was slow, the time slice is extended, so that another worker needn't repeat it.
        was_slow_to_decode = self.files.kept_until > slice_ends_at
        if was_slow_to_decode:
            return now() < self.files.kept_until
        return now() < slice_ends_at and not self._is_abandoned(job)

    def _is_abandoned(self, job: Job) -> bool:
        """Returns whether this link is so much older than the claimed job that its visitor has probably left."""
        return job.rendition.asked_by is AskedBy.LINK and self.claim.job.created_at - job.created_at > VISITORS_WAIT

    async def _delays_nobody(self, job: Job) -> bool:
        """Returns whether no job waits that this one should give way to."""
        waiting_lanes = await self._ports.jobs.next_lanes()
        if job.lane.is_linked:
            return not waiting_lanes  # a link also gives way to its owner's newer links
        return all(lane == job.lane for lane in waiting_lanes)

    @asynccontextmanager
    async def _keeping_unbegun(self) -> AsyncIterator[None]:
        """Renews the leases of the waiting jobs during the block. Then frees the files, and releases those jobs."""
        # The renewals follow the list, so they end for each job that is handed out. Its attempt takes them over.
        leases = renewing_leases(self._ports.jobs, self._unbegun, self._policy.lease)
        try:
            async with leases if self.claim.job.has_others else nullcontext():
                yield
        finally:
            self.files.close()
            self._held.end_rendering(self.claim)
            if self._unbegun:
                await asyncio.shield(self._release())

    async def _release(self) -> None:
        try:
            released = await self._ports.jobs.release(self._unbegun)
            await self._announce(released)
        except Unavailable as error:
            log.warning("lease left to end by itself", service=error.service, reason=error.reason)

    async def _publish_released(self) -> None:
        """Wakes other workers for the released jobs. The dispatcher would too, but it may be busy with a backlog."""
        first_of_each_group = {job.message_group: job for job in reversed(self._unbegun)}
        for job in first_of_each_group.values():
            await publish(self._ports, job, self._policy.stale_after)

    async def _announce_claim(self) -> None:
        await self._announce([self.claim.job, *self.claim.others])

    async def _announce(self, changed: Collection[Job]) -> None:
        """Updates the image's cached status, unless only links have changed, which it doesn't show."""
        shown = [job for job in changed if job.rendition.asked_by is not AskedBy.LINK]
        if shown:
            await announce(self._ports, shown[0])  # the cache holds the image as a whole
