"""Decides whether a source shows a file that needs an opt-in, such as a PDF.

It also measures the file within the source's budget.

An origin may hold documents that nobody meant to show, so a source shows none without the field for its format.
"""

from pathlib import Path

from common.domain.images.image import KeyedOriginal
from common.domain.sources.source import NO_PICTURE, Source
from common.errors import ImageNotFound, TooLarge, UnsupportedMedia
from common.formats import MEASURED, Format
from common.ports import Ports
from common.ports.renderer import Measured
from common.ports.work_limits import WorkLimits
from gateway.sources.unsigned_budget import UNIT_SECONDS, Visitor, VisitorBill
from gateway.uploads.measure_file import measure_file


def refusal_for(kind: Format) -> str:
    """Says why a source doesn't show a file of this format."""
    return (
        f"This is a {kind.noun}, and the source shows only pictures. "
        f"Its operator can set `{kind.traits.opt_in}: true` for it."
    )


def _not_shown(kind: Format) -> UnsupportedMedia:
    return UnsupportedMedia(refusal_for(kind), needs_opt_in=kind.traits.opt_in)


def check_format_enabled(source: Source, upload: KeyedOriginal) -> None:
    """Refuses a file whose opt-in the source lacks.

    A copy gets the same error as the origin's file would. An upload is treated as missing.
    """
    if (kind := MEASURED.get(upload.content_type)) and not kind.is_taken(source.opt_ins):
        raise _not_shown(kind) if upload.is_copy else ImageNotFound(NO_PICTURE)


async def measure_for_source(
    ports: Ports, limits: WorkLimits, source: Source, content: bytes | Path, kind: Format
) -> Measured:
    """Has a worker measure an origin's file, and charges the source's budget even if the file is refused.

    All visitors share a fetch, so in a public source this is unsigned work. Raises what `measure_file` does.
    """
    if not kind.is_taken(source.opt_ins):
        raise _not_shown(kind)
    visitor = Visitor(source, is_signed=not source.public)
    lane = visitor.lane(source.owner)
    bill = VisitorBill(ports, visitor, paid=1)
    try:
        return await measure_file(ports, limits, content, visitor.payer, lane, bill=bill)
    except UnsupportedMedia, TooLarge:
        await VisitorBill(ports, visitor).charge(UNIT_SECONDS)  # the fetch pays the first unit only if it succeeds
        raise
