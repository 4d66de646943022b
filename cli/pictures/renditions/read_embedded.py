"""`image-processor read-embedded`: has the workers read the captions and count the pages of stored images."""

import asyncio
import time
from collections.abc import AsyncIterator
from functools import partial
from uuid import UUID

from cli.messages import counted
from cli.pictures.renditions.report import ORIGINAL_DELETED, Report
from cli.pictures.renditions.run_tasks import PROGRESS_SECONDS, count_processes, in_background
from cli.pictures.renditions.selection import Selection
from common.domain.images.embedded import Thoroughness
from common.domain.images.image import Image
from common.ports import Ports

# A new upload without renditions waits behind these. And after Ctrl-C, the workers read only these.
MAX_REQUESTED = 300
POLL_SECONDS = 0.2
NOT_READ = "its original is lost or can't be read. `image-processor verify --read-data` says more"
POSITION_NOT_READ = f"the workers lack READ_POSITION=true, or {NOT_READ}"
COPY_NOT_READ = "a source's copy, which is read with its next new picture"


class Reading:
    """Requests a few files at a time, and counts in the report how each has ended."""

    def __init__(self, ports: Ports, report: Report, *, with_position: bool) -> None:
        self._ports = ports
        self._wanted = Thoroughness.of(with_position=with_position)
        self._report = report
        self._requested: set[UUID] = set()
        self._next_progress_at = time.monotonic() + PROGRESS_SECONDS

    async def run(self, selection: Selection) -> None:
        report = self._report
        async with in_background(self._count_unread(selection)):
            async for page in self._pages(selection):
                unread = [image for image in page if self._is_unread(image)]
                report.selected += len(page)
                report.unchanged += len(page) - len(unread)
                for image in unread:
                    if not image.has_original:
                        self._count(image)
                unread_ids = [image.id for image in unread if image.has_original]
                if unread_ids:
                    await report.retry(partial(self._ports.embedded.request_readings, unread_ids, self._wanted))
                    self._requested.update(unread_ids)
                await self._wait_until_at_most(MAX_REQUESTED)
                await self._print_progress_if_due()
            await self._wait_until_at_most(0)

    async def _pages(self, selection: Selection) -> AsyncIterator[list[Image]]:
        for trashed in (False, True):
            async for page in selection.pages(self._ports, self._report.retry, trashed=trashed):
                yield page

    async def _count_unread(self, selection: Selection) -> None:
        """This pass is far quicker than the workers, so it misses few files that they have read meanwhile."""
        count = 0
        async for page in self._pages(selection):
            count += sum(self._is_unread(image) and image.has_original for image in page)
        self._report.total = count

    async def _wait_until_at_most(self, count: int) -> None:
        while len(self._requested) > count:
            await asyncio.sleep(POLL_SECONDS)
            waiting = await self._report.retry(partial(self._ports.embedded.awaiting_reading, self._requested))
            if ended_ids := list(self._requested - waiting):
                for image in await self._report.retry(partial(self._ports.catalog.images_by_id, ended_ids)):
                    self._count(image)
            self._requested = waiting
            await self._print_progress_if_due()

    def _count(self, image: Image) -> None:
        if not self._is_unread(image):
            self._report.done += 1
        elif not image.has_original:
            self._report.skipped.add(ORIGINAL_DELETED)
        elif image.is_copy:
            self._report.skipped.add(COPY_NOT_READ)
        elif image.is_read_at_least(Thoroughness.WITHOUT_POSITION) and not image.has_uncounted_pages:
            self._report.add_failure(image, POSITION_NOT_READ)
        else:
            self._report.add_failure(image, NOT_READ)

    def _is_unread(self, image: Image) -> bool:
        return not image.is_read_at_least(self._wanted) or image.has_uncounted_pages

    async def _print_progress_if_due(self) -> None:
        if time.monotonic() < self._next_progress_at:
            return
        self._next_progress_at = time.monotonic() + PROGRESS_SECONDS
        self._report.print_progress(self._report.progress())
        if self._requested:
            await count_processes(self._ports, self._report)


def totals(report: Report) -> list[str]:
    """Returns the closing lines."""
    counts = f"{report.unchanged:,} read before, {len(report.skipped):,} skipped, {len(report.failed):,} failed"
    return [f"{counted(report.done, 'file')} read, {counts}.", *report.causes()]
