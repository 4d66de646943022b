"""Store a source's new copy, together with the first size that was asked for.

A copy can be fetched again, so nothing here waits for the disk. If a size comes with it, the file goes to the worker through the
handover, and is stored meanwhile. The worker finishes that size only once the store has the file, and otherwise drops the copy.
So a gateway that dies leaves no copy without its file.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Protocol
from uuid import UUID

from common.domain.image import Image, Upload
from common.domain.job import Job
from common.errors import Unavailable
from common.formats import Format
from common.observability.telemetry import PUBLISH_DEFERRED, REPLAYED, log
from common.observability.tracing import span
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import WorkLimits
from common.usecases.images.add_rendition import RenditionPolicy
from common.usecases.jobs.send_job import send_job
from common.usecases.links.auto_format import MODERN
from common.usecases.sources.withdraw_copy import withdraw_copy
from common.usecases.uploads.accept_upload import count_accepted
from common.usecases.uploads.submit_upload import FIRST_DISPATCH, remove_object, resolve_unknown, store_original

# How much may wait to be stored. Further files are stored first.
MAX_UNSTORED_BYTES, MAX_UNSTORED_FILES = 16 * 1024 * 1024, 128
# After a handed file was lost, all files are stored first for this long.
STORE_FIRST_SECONDS = 300
# How long a gateway that stops waits for its files to be stored, and then for the other copies to be withdrawn.
CLOSE_SECONDS = 2.0


class FirstSize(Protocol):
    """The size that a new copy is fetched for."""

    async def job_for(self, upload: Upload, content: bytes | Path) -> Job | None:
        """Returns its job, paid from the budget. Returns None if it is refused, or can't be known yet."""

    def expect(self, upload: Upload, job: Job) -> None:
        """Called when its row is stored, before a worker is told."""

    async def make_room(self, job: Job) -> None: ...


class NewCopies:
    def __init__(self, ports: Ports, limits: WorkLimits, policy: RenditionPolicy, stopping: asyncio.Event) -> None:
        self._ports, self._limits, self._policy, self._stopping = ports, limits, policy, stopping
        # The sizes of the files that wait to be stored.
        self._unstored: dict[UUID, int] = {}
        self._all_stored = asyncio.Event()
        self._storing: set[asyncio.Task[None]] = set()
        self._store_first_until = 0.0

    async def add(
        self,
        image: Image,
        content: bytes | Path,
        account: str,
        first_size: FirstSize | None,
        release: Callable[[], Awaitable[None]],
    ) -> Upload:
        """Returns the image that has the key afterwards. `release` frees the spool of `content`. Raises Unavailable."""
        size = await first_size.job_for(image, content) if first_size else None
        if size and isinstance(content, bytes) and await self._hand_over(image, content):
            is_added = await self._add_handed(image, size, content, account, release)
        else:
            is_added = await self._add_stored(image, size, content, account)
        if not is_added:
            return await self._holder(image)
        count_accepted(image)
        if first_size and size:
            first_size.expect(image, size)
            await self._publish(size)
            await first_size.make_room(size)
        return image

    def store_first(self) -> None:
        """Hands no file over for a while: the store fails, or a worker of an earlier release doesn't look into the handover."""
        self._store_first_until = time.monotonic() + STORE_FIRST_SECONDS

    async def close(self) -> None:
        """Waits until the files are stored. Withdraws the copies for which that takes too long."""
        self.store_first()
        try:
            async with asyncio.timeout(CLOSE_SECONDS):
                while self._unstored:
                    self._all_stored.clear()
                    await self._all_stored.wait()
        except TimeoutError:
            late = list(self._unstored)
            for task in self._storing:
                task.cancel()
            withdrawing = [asyncio.create_task(self._withdraw(image_id)) for image_id in late]
            if tasks := [*self._storing, *withdrawing]:
                await asyncio.wait(tasks, timeout=CLOSE_SECONDS)
            for task in withdrawing:
                task.cancel()

    async def _hand_over(self, image: Image, content: bytes) -> bool:
        """Every gateway, also of an earlier release, may read a WebP's or an AVIF's object to choose a format for it."""
        is_paused = self._stopping.is_set() or time.monotonic() < self._store_first_until
        is_full = len(self._unstored) >= MAX_UNSTORED_FILES or sum(self._unstored.values()) + len(content) > MAX_UNSTORED_BYTES
        if is_paused or is_full or Format(image.content_type) in MODERN:
            return False
        self._unstored[image.id], is_handed = len(content), False
        try:
            is_handed = await self._ports.handover.put(image.raw_key, content)
        finally:
            if not is_handed:
                self._forget(image.id)
        return is_handed

    async def _add_handed(
        self, image: Image, size: Job, content: bytes, account: str, release: Callable[[], Awaitable[None]]
    ) -> bool:
        """If the rows were stored in spite of an error, the size's worker finds no file, and drops the copy."""
        is_added = False
        try:
            await release()
            is_added = await self._ports.images.add_copy(image, size, self._policy.stale_after)
        finally:
            if not is_added:
                self._forget(image.id)
                await self._ports.handover.discard(image.raw_key)
        if is_added:
            task = asyncio.create_task(self._store_meanwhile(image, content, account))
            self._storing.add(task)
            task.add_done_callback(self._storing.discard)
        return is_added

    async def _add_stored(self, image: Image, size: Job | None, content: bytes | Path, account: str) -> bool:
        ports = self._ports
        await store_original(ports, image, content, self._limits.transfers.slot(account), durable=False)
        try:
            is_added = await ports.images.add_copy(image, size, self._policy.stale_after)
        except Unavailable:
            if await resolve_unknown(ports, image):
                return True
            raise
        except asyncio.CancelledError:
            await asyncio.shield(resolve_unknown(ports, image))
            raise
        if not is_added:
            await remove_object(ports, image)
        return is_added

    async def _store_meanwhile(self, image: Image, content: bytes, account: str) -> None:
        ports = self._ports
        try:
            with ports.notifier.subscribe(image.id) as changed:
                async with self._limits.transfers.slot(account):
                    with span("store original", size_bytes=image.size_bytes):
                        await ports.blobs.put(Bucket.RAW, image.raw_key, content, image.content_type, durable=False)
                await ports.handover.discard(image.raw_key)
                # A deletion may have come before the object.
                if changed.is_set():
                    await self._remove_if_deleted(image)
        except Exception as error:  # noqa: BLE001 - whatever the reason, the copy has no file
            reason = error.reason if isinstance(error, Unavailable) else repr(error)
            log.warning("copy not stored", image_id=str(image.id), reason=reason)
            self.store_first()
            await self._withdraw(image.id)
            await ports.handover.discard(image.raw_key)
        finally:
            self._forget(image.id)

    async def _remove_if_deleted(self, image: Image) -> None:
        try:
            if await self._ports.images.job(image.id) is None:
                await self._ports.blobs.delete(Bucket.RAW, image.raw_key)
        except Unavailable as error:
            log.warning("object left for the sweeper", image_id=str(image.id), service=error.service, reason=error.reason)

    async def _withdraw(self, image_id: UUID) -> None:
        try:
            await withdraw_copy(self._ports, image_id)
        except Unavailable as error:
            log.warning("copy left for a worker to drop", image_id=str(image_id), service=error.service, reason=error.reason)

    def _forget(self, image_id: UUID) -> None:
        del self._unstored[image_id]
        if not self._unstored:
            self._all_stored.set()

    async def _holder(self, image: Image) -> Upload:
        REPLAYED.inc()
        if holder := await self._ports.keys.by_key(image.owner, image.key or ""):
            return holder
        raise Unavailable("workers", "a path's image changed again", "The picture is changing; try again in a few seconds.")

    async def _publish(self, size: Job) -> None:
        """The row is queued already. So if the broker is unavailable, it has to become due earlier."""
        try:
            await send_job(self._ports, size)
        except Unavailable as error:
            PUBLISH_DEFERRED.inc()
            log.warning("publish left to the dispatcher", image_id=str(size.id), service=error.service, reason=error.reason)
            await self._ports.dispatch.mark_queued(size.id, size.fence, FIRST_DISPATCH)
