"""Keeps a TIFF's further pages from a source that isn't meant to show documents."""

from common.domain.sources.source import Source
from common.errors import InvalidProcessing
from common.formats import Format


def check_page_shown(source: Source, kind: Format, page: int) -> None:
    """Raises InvalidProcessing for a later page, unless the source has `pdf`.

    A format with an opt-in of its own isn't checked here, because without that, the source refuses the whole file.
    """
    if page > 1 and not kind.traits.opt_in and not Format.PDF.is_taken(source.opt_ins):
        raise InvalidProcessing(
            f"the source shows only the first page of a {kind.name}. Its operator can set `pdf: true` for it.",
            step=f"page:{page}",
        )
