"""Decides whether a source shows a PDF, and measures it within the source's budget.

An origin may hold documents that nobody meant to show, so a source shows none without its field `pdf`.
"""

import math
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from uuid import UUID

from common.domain.image import Upload
from common.domain.source import NO_PICTURE, Source
from common.errors import ImageNotFound, InvalidParameter, RateLimited, TooLarge, UnsupportedMedia
from common.ports import Ports
from common.ports.render_calls import MEASURE_SECONDS
from common.ports.renderer import Measured
from common.ports.work_limits import WorkLimits
from common.runtime.cache import Cache
from common.usecases.fetch_file import find_mark
from gateway.sources.recent_failures import MAX_PATHS
from gateway.sources.unsigned_budget import Visitor, spend_on_variant
from gateway.uploads.measure_pdf import measure_pdf

NO_PDF = "This is a PDF, and the source shows only pictures. Its operator can set `pdf: true` for it."


def check_shown(source: Source, upload: Upload) -> None:
    """Refuses a PDF in a source without `pdf`.

    A copy gets the same error as the origin's file would. An upload is treated as missing."""
    if upload.pages and not source.pdf:
        raise UnsupportedMedia(NO_PDF) if upload.is_copy else ImageNotFound(NO_PICTURE)


async def measure_for_source(ports: Ports, limits: WorkLimits, source: Source, content: bytes | Path) -> Measured:
    """Measures an origin's PDF. A refused one costs the budget too. Raises what `measure_pdf` does.

    All visitors share a fetch, so in a public source this is unsigned work."""
    if not source.pdf:
        raise UnsupportedMedia(NO_PDF)
    visitor = Visitor(source, is_signed=not source.public)
    try:
        return await measure_pdf(ports, limits, content, visitor.account, visitor.workers_account(source.owner))
    except (UnsupportedMedia, TooLarge) as error:
        # The budget was checked before the fetch.
        with suppress(RateLimited):
            await spend_on_variant(ports, visitor, MEASURE_SECONDS if isinstance(error, TooLarge) else 0)
        raise


class MarkCheck:
    """Keeps PDFs out of a source's watermarks, also those that steps name by id, and those in variants that are stored already."""

    def __init__(self, ports: Ports, limits: WorkLimits) -> None:
        self._ports, self._limits = ports, limits
        self._is_pdf: Cache[UUID, bool] = Cache(MAX_PATHS, math.inf)

    async def check(self, visitor: Visitor, mark_ids: Iterable[UUID], known: Iterable[Upload]) -> None:
        """Checks that no watermark is a PDF, unless the source has `pdf`.

        Raises InvalidParameter. `known`: watermarks that need no query."""
        if visitor.source.pdf:
            return
        for each in known:
            self._is_pdf.put(each.id, each.pages is not None)
        for mark_id in mark_ids:
            if (is_pdf := self._is_pdf.get(mark_id)) is None:
                async with self._limits.reads.slot(visitor.account):
                    mark = await find_mark(self._ports, visitor.source.owner, mark_id)
                self._is_pdf.put(mark_id, is_pdf := bool(mark and mark.pages))
            if is_pdf:
                raise InvalidParameter("watermark", f"its file can't be used. {NO_PDF}")
