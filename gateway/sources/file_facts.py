"""Finds out what a few URLs need to know of a file, and its row doesn't say.

That is its orientation, its kind, or a page's size.
"""

from collections.abc import Hashable
from dataclasses import replace
from functools import partial

from common.domain.images.image import RawObject, Upload
from common.domain.images.rendition import Failure, FailureCode, Measured
from common.domain.processings.processing import Processing
from common.errors import BlobNotFound, FileLost, RenderInterrupted
from common.formats import Format
from common.formats.check_upload import inspect
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from common.runtime.coalescer import Coalescer
from common.usecases.fetch_file import fetch_file, temporary_paths
from gateway.client_wait import LONGEST_WAIT_SECONDS
from gateway.images.add_rendition import RenditionPolicy
from gateway.images.call_worker import WorkerCall, measure_on_worker
from gateway.images.copy_files import located_original
from gateway.images.fetch_content import processing_failed
from gateway.links.auto_format import is_photo
from gateway.sources.recent_failures import render_failure
from gateway.sources.records import Records
from gateway.sources.unsigned_budget import Visitor, VisitorBill, fetch_account

# In HEIC and AVIF, a rotation is part of the picture, and imgproxy always applies it.
_TURNED_BY_EXIF = (Format.JPEG, Format.PNG, Format.WEBP, Format.TIFF)


class FileFacts:
    """Reads each fact once, and keeps it in the image's record."""

    def __init__(self, ports: Ports, limits: WorkLimits, records: Records, policy: RenditionPolicy) -> None:
        self._ports = ports
        self._limits = limits
        self._records = records
        self._policy = policy
        self._reads, self._measurements = Coalescer(self._read), Coalescer(self._measure)

    async def orientation(self, upload: Upload) -> int:
        """Returns EXIF's orientation, from 1 to 8.

        Raises FileLost, and what `located_original` does.
        """
        return await self._fact(upload, "orientation") if upload.content_type in _TURNED_BY_EXIF else 1

    async def is_photo(self, upload: Upload) -> bool:
        """Returns whether a JPEG can take the file's place.

        Raises FileLost, and what `located_original` does.
        """
        return bool(await self._fact(upload, "is photo"))

    async def at_page(self, upload: Upload, page: int, visitor: Visitor) -> Upload:
        """Returns a PDF with the size of that page, and any other upload as it is.

        Measuring counts as a new variant.

        Raises InvalidProcessing if the page isn't there, ProcessingFailed, RateLimited, and what `measure_on_worker`
        does.
        """
        if page == 1 or upload.content_type != Format.PDF:
            return upload
        Processing(page=page).check_page(Format.PDF, upload.pages)
        reply = self._records.image(upload.id).pages.get(page) or self.failure_of(upload, page)
        if reply is None:
            await VisitorBill(self._ports, visitor).admit()
            async with self._limits.waits.slot(visitor.account):
                reply = await self._measurements.run((upload, page, visitor))
        if isinstance(reply, Failure):
            raise processing_failed(reply.code, reply.detail)
        return replace(upload, width=reply.width, height=reply.height)

    def failure_of(self, upload: Upload, task: Hashable) -> Failure | None:
        """Returns why a worker has lately failed at this page or variant, unless the image was purged since."""
        failure = self._records.image(upload.id).failures.get(task)
        return failure.reason if failure and failure.is_current else None

    def remember_failure(self, upload: Upload, task: Hashable, visitor: Visitor, failure: Failure) -> None:
        with self._records.changing_image(upload.id) as record:
            record.failures = {each: known for each, known in record.failures.items() if known.is_current}
            record.failures[task] = render_failure(visitor.source, failure)

    async def _fact(self, upload: Upload, name: str) -> int:
        known = self._records.image(upload.id).facts.get(name)
        return await self._reads.run((upload, name)) if known is None else known

    async def _read(self, key: tuple[Upload, str]) -> int:
        upload, name = key
        account = fetch_account(upload.owner)
        async with self._limits.transfers.slot(account):
            fact = await (
                self._read_orientation(upload, account) if name == "orientation" else is_photo(self._ports, upload)
            )
        with self._records.changing_image(upload.id) as record:
            record.facts[name] = fact
        return fact

    async def _read_orientation(self, upload: Upload, account: str) -> int:
        async with located_original(self._ports, upload) as file:
            with temporary_paths() as new_path:
                try:
                    content = await fetch_file(self._ports, file, new_path) if isinstance(file, RawObject) else file
                except (BlobNotFound, RenderInterrupted):
                    raise FileLost from None
                return (
                    await self._limits.in_thread(account, partial(inspect, content, self._policy.limits))
                ).orientation

    async def _measure(self, key: tuple[Upload, int, Visitor]) -> Measured | Failure:
        upload, page, visitor = key
        bill = VisitorBill(self._ports, visitor, paid=1)
        call = WorkerCall(visitor.account, visitor.workers_account(upload.owner), LONGEST_WAIT_SECONDS, bill=bill)
        reply = await measure_on_worker(self._ports, self._limits, call, upload, page)
        if isinstance(reply, Measured):
            with self._records.changing_image(upload.id) as record:
                record.pages[page] = reply
            return reply
        if reply.code is FailureCode.SOURCE_MISSING:
            raise FileLost
        self.remember_failure(upload, page, visitor, reply)
        return reply
