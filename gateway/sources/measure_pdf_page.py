"""Finds the size of a PDF's later page. A URL's steps and bounds follow from that size, and the row has only the first's."""

import math
import time
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from uuid import UUID

from common.domain.image import Upload
from common.domain.processing import Processing
from common.domain.rendition import Failure, FailureCode, Measured
from common.errors import FileLost, RateLimited
from common.formats import Format
from common.ports import Ports
from common.ports.render_calls import MEASURE_SECONDS
from common.ports.work_limits import WorkLimits
from common.runtime.cache import Cache
from common.runtime.coalescer import Coalescer
from gateway.client_wait import LONGEST_WAIT_SECONDS
from gateway.images.call_worker import WorkerCall, measure_on_worker
from gateway.images.fetch_content import processing_failed
from gateway.sources.recent_failures import RenderFailures
from gateway.sources.unsigned_budget import Visitor, spend_on_variant

MAX_PAGES = 20_000


class PageSizes:
    """Measures the pages of PDFs, and caches their sizes. It remembers a failure as long as that of a variant."""

    def __init__(self, ports: Ports, limits: WorkLimits) -> None:
        self._ports, self._limits = ports, limits
        # By the file's hash, so no entry is ever out of date.
        self._known: Cache[tuple[str, int], Measured] = Cache(MAX_PAGES, math.inf)
        self._failures = RenderFailures(ports, limits)
        self._calls = Coalescer(self._measure)

    async def at_page(self, upload: Upload, page: int, visitor: Visitor) -> Upload:
        """Returns a PDF with the size of that page, and any other upload as it is. Measuring counts as a new variant.

        Raises InvalidProcessing if the page isn't there, ProcessingFailed, RateLimited, and what `measure_on_worker` does."""
        if page == 1 or upload.content_type != Format.PDF:
            return upload
        Processing(page=page).check_page(Format.PDF, upload.pages)
        reply = self._known.get((upload.sha256, page)) or await self._failures.of(upload, visitor, page)
        if reply is None:
            await spend_on_variant(self._ports, visitor, 0)
            async with self._limits.waits.slot(visitor.account):
                reply = await self._calls.run((upload, page, visitor))
        if isinstance(reply, Failure):
            raise processing_failed(reply.code, reply.detail)
        return replace(upload, width=reply.width, height=reply.height)

    def forget(self, image_ids: Collection[UUID]) -> None:
        """Drops these images' failures."""
        self._failures.forget(image_ids)

    async def _measure(self, key: tuple[Upload, int, Visitor]) -> Measured | Failure:
        upload, page, visitor = key
        call, began = WorkerCall(visitor.account, visitor.workers_account(upload.owner), LONGEST_WAIT_SECONDS), time.monotonic()
        reply = await measure_on_worker(self._ports, self._limits, call, upload, page)
        if isinstance(reply, Measured):
            self._known.put((upload.sha256, page), reply)
            return reply
        if reply.code is FailureCode.SOURCE_MISSING:
            raise FileLost
        self._failures.remember(upload, visitor, page, reply, began)
        if reply.code is FailureCode.TIME_LIMIT:
            with suppress(RateLimited):
                await spend_on_variant(self._ports, visitor, MEASURE_SECONDS)
        return reply
