"""Has a result made again when a request finds it lost.

Concurrent requests share one start, and then one wait for the worker.
"""

import asyncio
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import suppress
from datetime import timedelta
from typing import NamedTuple
from uuid import UUID

from common.domain.accounts.payer import Party, Payer
from common.domain.images.remake import REPAIR_EVERY
from common.domain.images.rendition import FailureCode, Rendition
from common.errors import BlobNotFound, FileLost, ResultLost, StoreFault, Unavailable, Unreadable
from common.observability.telemetry import LOST_RESULTS, log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.status_cache import CACHED_SECONDS
from common.ports.work_limits import Client, WorkLimits
from common.runtime.cache import Cache
from common.runtime.coalescer import Coalescer
from gateway.client_wait import LONGEST_WAIT_SECONDS, waiting_client
from gateway.images.fetch_content import processing_failed
from gateway.images.get_image import POLL_SECONDS
from gateway.images.remake_rendition import repair_result

REMEMBERED_LOSSES = 10_000
# A request may first meet a replaced result in a cache, and then a lost one.
MAX_ROUNDS = 2
# More unreadable results than this mean a degraded store, which remakes would only load further.
UNREADABLE_PER_MINUTE = 10


class Loss(NamedTuple):
    """A result that the object store has lost.

    `key`: of the lost object.

    `payer`: who the limits charge.
    """

    rendition_id: UUID
    key: str
    payer: Payer


class ResultRepairs:
    def __init__(self, ports: Ports, limits: WorkLimits, stale_after: timedelta, stopping: asyncio.Event) -> None:
        self._ports = ports
        self._limits = limits
        self._stale_after = stale_after
        self._stopping = stopping
        self._starts = Coalescer(self._start)
        self._waits = Coalescer(self._wait_for_end, cancel_abandoned=True)
        # All by the object's key.
        self._counted: Cache[str, bool] = Cache(REMEMBERED_LOSSES, REPAIR_EVERY.total_seconds())
        self._refusals: Cache[str, tuple[str, str, str]] = Cache(REMEMBERED_LOSSES, CACHED_SECONDS)
        self._damaged: Cache[str, bool] = Cache(REMEMBERED_LOSSES, LONGEST_WAIT_SECONDS)
        self._unreadable_at: dict[str, float] = {}

    async def repair[Sent](
        self, client: Client, payer: Payer, lost: ResultLost, send: Callable[[], Awaitable[Sent]]
    ) -> Sent:
        """Waits for a new result, and then calls `send`, which must look it up in the rows.

        Raises FileLost if the original is lost too, ProcessingFailed, and Unavailable.
        """
        async with waiting_client(client, self._stopping, LONGEST_WAIT_SECONDS) as waiting:
            for _ in range(MAX_ROUNDS):
                loss = Loss(lost.rendition_id, lost.key, payer)
                if image_id := await waiting.wait_for(self._starts, loss):
                    async with self._limits.waits.slot(payer):
                        await waiting.wait_for(self._waits, (image_id, loss))
                try:
                    return await send()
                except ResultLost as error:
                    lost = error
        raise lost

    def is_damaged(self, key: str) -> bool:
        """Whether a download has just broken off, so that the next one would, too."""
        return bool(self._damaged.get(key))

    async def watch(self, chunks: AsyncIterator[bytes], payer: Payer) -> AsyncGenerator[bytes]:
        """Starts the repair if a loss shows only during a download, which then breaks off."""
        try:
            async for chunk in chunks:
                yield chunk
        except ResultLost as lost:
            self._damaged.put(lost.key, True)
            await self._starts.run(Loss(lost.rendition_id, lost.key, payer))
            raise

    async def _start(self, loss: Loss) -> UUID | None:
        """Returns the image's id, or None if there is nothing to wait for."""
        if (rendition := await self._rendition_of(loss)) is None:
            return None
        if not self._counted.get(loss.key):
            self._counted.put(loss.key, True)
            LOST_RESULTS.inc()
            log.warning("a result is lost or damaged", image_id=str(rendition.image_id), key=loss.key)
        if refusal := self._refusals.get(loss.key):
            raise Unavailable(*refusal)
        self._ports.blobs.check_free_space()
        is_for_link = loss.payer == Payer(rendition.owner, Party.VISITORS)
        async with self._limits.changes.slot(loss.payer):
            try:
                await self._check_not_degraded(loss.key)
                await repair_result(self._ports, rendition, self._stale_after, is_request=True, is_for_link=is_for_link)
            except Unavailable as error:  # each try locks the image's rows
                self._refusals.put(loss.key, (error.service, error.reason, error.detail))
                raise
        return rendition.image_id

    async def _check_not_degraded(self, key: str) -> None:
        """Counts the result if the store fails to read it, and raises that error if there were too many lately."""
        try:
            with suppress(BlobNotFound):
                await self._ports.blobs.head(Bucket.PROCESSED, key, 1)
        except StoreFault:
            now = time.monotonic()
            others = {each: at for each, at in self._unreadable_at.items() if each != key and now - at < 60}
            if len(others) >= UNREADABLE_PER_MINUTE:
                raise
            self._unreadable_at = others | {key: now}

    async def _wait_for_end(self, awaited: tuple[UUID, Loss]) -> None:
        image_id, loss = awaited
        has_same_steps = True
        with self._ports.notifier.subscribe(image_id) as notified:
            # A cancelled query would close its connection.
            while (rendition := await asyncio.shield(self._rendition_of(loss))) and rendition.remake:
                has_same_steps = rendition.remake.processing == rendition.processing
                with suppress(TimeoutError):
                    await asyncio.wait_for(notified.wait(), POLL_SECONDS)
                notified.clear()
        if rendition and has_same_steps and (failure := rendition.remake_failure):
            if failure.is_unreadable:
                raise Unreadable("a repair couldn't read its original or watermark")
            raise (
                FileLost
                if failure.code is FailureCode.SOURCE_MISSING
                else processing_failed(failure.code, failure.detail)
            )

    async def _rendition_of(self, loss: Loss) -> Rendition | None:
        """Returns None if the object was deleted or replaced, which is no loss."""
        with self._limits.paid_by(loss.payer):
            job = await self._ports.images.job(loss.rendition_id)
        return job.rendition if job and job.rendition.result and job.rendition.result.key == loss.key else None
