"""Decides whether a source shows a PDF, and measures it within the source's budget.

An origin may hold documents that nobody meant to show, so a source shows none without its field `pdf`.
"""

from contextlib import suppress
from pathlib import Path

from common.domain.image import Upload
from common.domain.source import NO_PICTURE, Source
from common.errors import ImageNotFound, RateLimited, TooLarge, UnsupportedMedia
from common.ports import Ports
from common.ports.render_calls import MEASURE_SECONDS
from common.ports.renderer import Measured
from common.ports.work_limits import WorkLimits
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
