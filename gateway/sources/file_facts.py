"""Reads the facts about an image's file that the database doesn't store.

These are its EXIF orientation, whether it is a photo or stretched, and the size of a later page. Only a few URLs need
them, so they are read on demand. Concurrent requests share each read, and the results are cached in the image's
*record* (see records.py).
The record also remembers workers' recent failures, so that a hopeless render isn't repeated at once.
"""

from collections.abc import Hashable
from dataclasses import replace
from functools import partial
from typing import Literal, NamedTuple

from common.domain.accounts.payer import Party, Payer
from common.domain.images.image import RawObject
from common.domain.images.rendition import Failure, FailureCode, Measured
from common.domain.processings.processing import Processing
from common.domain.visibility.viewers import Viewed
from common.errors import BlobNotFound, FileLost, RenderInterrupted
from common.formats import Format
from common.formats.check_upload import inspect
from common.formats.header import Header
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from common.runtime.coalescer import Coalescer
from common.usecases.fetch_file import fetch_file, temporary_paths
from gateway.client_wait import LONGEST_WAIT_SECONDS
from gateway.dialects import Original
from gateway.dialects.further_pages import check_page_shown
from gateway.images.add_rendition import RenditionPolicy
from gateway.images.call_worker import WorkerCall, measure_on_worker
from gateway.images.copy_files import located_original
from gateway.images.fetch_content import processing_failed
from gateway.links.auto_format import is_photo
from gateway.sources.recent_failures import render_failure
from gateway.sources.records import Records
from gateway.sources.unsigned_budget import Visitor, VisitorBill

# The formats whose EXIF orientation a URL can switch off. HEIC and AVIF aren't among them: their rotation is part of
# the picture, and imgproxy always applies it.
_FORMATS_WITH_EXIF_ORIENTATION = (Format.JPEG, Format.PNG, Format.WEBP, Format.TIFF)

_FactName = Literal["orientation", "is photo", "is stretched", "pages"]


class _FactRequest(NamedTuple):
    """A fact to read from an image's file."""

    upload: Viewed
    name: _FactName


class _PageRequest(NamedTuple):
    """A document's page to measure, and the visitor who pays for that."""

    upload: Viewed
    number: int
    visitor: Visitor


class FileFacts:
    """Reads each fact once, and keeps it in the image's record."""

    def __init__(self, ports: Ports, limits: WorkLimits, records: Records, policy: RenditionPolicy) -> None:
        self._ports = ports
        self._limits = limits
        self._records = records
        self._policy = policy
        self._reads = Coalescer(self._read)
        self._measurements = Coalescer(self._measure)

    async def orientation(self, upload: Viewed) -> int:
        """Returns EXIF's orientation, from 1 to 8.

        Raises FileLost, and what `located_original` does.
        """
        if upload.content_type not in _FORMATS_WITH_EXIF_ORIENTATION:
            return 1
        return await self._cached_or_read(upload, "orientation")

    async def is_photo(self, upload: Viewed) -> bool:
        """Returns whether the file is opaque and lossy, so that a JPEG can take its place.

        Raises FileLost, and what `located_original` does.
        """
        return bool(await self._cached_or_read(upload, "is photo"))

    async def is_stretched(self, upload: Viewed) -> bool:
        """Returns whether a TIFF was measured as on paper, and that differs from its pixels.

        Raises FileLost, and what `located_original` does.
        """
        return bool(await self._cached_or_read(upload, "is stretched"))

    async def with_pages(self, upload: Viewed) -> Viewed:
        """Returns the upload with its `pages`, also if it was stored without them.

        Raises FileLost, and what `located_original` does.
        """
        if not upload.has_uncounted_pages:
            return upload
        return replace(upload, pages=await self._cached_or_read(upload, "pages"))

    async def at_page(self, upload: Viewed, page: int, visitor: Visitor) -> Viewed:
        """Returns the upload with the width and height of this page, if it is a document, and else unchanged.

        Measuring a page costs the budget as much as a new variant.

        Raises InvalidProcessing if the page isn't there, ProcessingFailed, RateLimited, and what `measure_on_worker`
        does.
        """
        if page == 1:
            return upload
        original = Original.of(upload)
        if not original.may_be_document:
            return upload
        check_page_shown(visitor.source, original.kind, page)
        Processing(page=page).check_page(original.kind, upload.pages)
        # The reply is a size or a failure, from the record if a worker was asked lately.
        reply = self._records.image(upload.id).pages.get(page) or self.failure_of(upload, page)
        if reply is None:
            await VisitorBill(self._ports, visitor).admit()
            async with self._limits.waits.slot(visitor.payer):
                reply = await self._measurements.run(_PageRequest(upload, page, visitor))
        if isinstance(reply, Failure):
            raise processing_failed(reply.code, reply.detail)
        return replace(upload, width=reply.width, height=reply.height)

    def failure_of(self, upload: Viewed, task: Hashable) -> Failure | None:
        """Returns why a worker has lately failed at a task, unless the image was purged since.

        A task is a page's number or a `VariantRequest`.
        """
        failure = self._records.image(upload.id).failures.get(task)
        return failure.reason if failure and failure.is_current else None

    def remember_failure(self, upload: Viewed, task: Hashable, visitor: Visitor, failure: Failure) -> None:
        """Notes a worker's failure for `failure_of`, and drops the image's expired failures."""
        with self._records.changing_image(upload.id) as record:
            record.failures = {key: recent for key, recent in record.failures.items() if recent.is_current}
            record.failures[task] = render_failure(visitor.source, failure)

    async def _cached_or_read(self, upload: Viewed, name: _FactName) -> int:
        """Returns a fact from the image's record, or else from its file."""
        cached = self._records.image(upload.id).facts.get(name)
        if cached is not None:
            return cached
        return await self._reads.run(_FactRequest(upload, name))

    async def _read(self, fact: _FactRequest) -> int:
        """Reads a fact from the file, and keeps it in the image's record."""
        upload = fact.upload
        payer = Payer(upload.owner, Party.FETCHES)
        async with self._limits.transfers.slot(payer):
            if fact.name == "orientation":
                value = (await self._read_header(upload, payer)).orientation
            elif fact.name == "pages":
                value = (await self._read_header(upload, payer)).pages or 1
            elif fact.name == "is stretched":
                pixel_sizes = (await self._read_header(upload, payer)).pixel_sizes
                value = bool(pixel_sizes) and pixel_sizes[0] != upload.size_to_keep
            else:
                value = await is_photo(self._ports, upload)
        with self._records.changing_image(upload.id) as record:
            record.facts[fact.name] = value
        return value

    async def _read_header(self, upload: Viewed, payer: Payer) -> Header:
        async with located_original(self._ports, upload) as file:
            with temporary_paths() as new_path:
                try:
                    content = await fetch_file(self._ports, file, new_path) if isinstance(file, RawObject) else file
                except BlobNotFound, RenderInterrupted:
                    raise FileLost from None
                return await self._limits.in_thread(payer, partial(inspect, content, self._policy.limits))

    async def _measure(self, request: _PageRequest) -> Measured | Failure:
        """Has a worker measure a page, and keeps the size or the failure in the image's record."""
        upload, page, visitor = request
        bill = VisitorBill(self._ports, visitor, paid=1)  # `at_page` has paid the advance
        call = WorkerCall(visitor.payer, visitor.lane(upload.owner), LONGEST_WAIT_SECONDS, bill=bill)
        reply = await measure_on_worker(self._ports, self._limits, call, upload, page)
        if isinstance(reply, Measured):
            with self._records.changing_image(upload.id) as record:
                record.pages[page] = reply
            return reply
        if reply.code is FailureCode.SOURCE_MISSING:
            raise FileLost
        self.remember_failure(upload, page, visitor, reply)
        return reply
