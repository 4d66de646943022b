"""Leave a job or a render call to a worker that has the font, extra, plugin or face models that this one lacks.

Workers with the same abilities are of one kind. Only an attempt shows whether other fonts will do, so the work carries
the kinds that have tried it. If no kind is left to try, the error stands.
"""

import zlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from common.domain.jobs.report import GONE_AFTER
from common.errors import ImageProcessorError, PassedOn
from common.ports import Ports
from common.ports.renderer import Renderer


def kind_of(abilities: str) -> str:
    return f"kind-{zlib.crc32(abilities.encode()):08x}"


@asynccontextmanager
async def passing_on(ports: Ports, renderer: Renderer, tried_by: str, *, can_wait: bool) -> AsyncIterator[None]:
    """Turns the block's error into PassedOn if a live worker may do better.

    An unfit one counts only for work that `can_wait`.

    `tried_by`: the kinds that have tried, with spaces between them.
    """
    try:
        yield
    except ImageProcessorError as error:
        if error.lacking is None:
            raise
        own = renderer.abilities()
        tried = {kind_of(own), *tried_by.split()}
        untried = [
            peer for peer in await ports.reports.live_reports(GONE_AFTER) if kind_of(peer.abilities or own) not in tried
        ]
        able = [peer for peer in untried if error.lacking in peer.abilities_beyond(own)]
        are_unfit = all(peer.why_unfit for peer in able)
        if able and (can_wait or not are_unfit):
            raise PassedOn(error.lacking, " ".join(sorted(tried)), is_for_unfit=are_unfit) from error
        raise
