"""Leave a job or a render call to a worker that has the font, extra, plugin or face models that this one lacks.

Workers with the same abilities are of one kind. Only an attempt shows whether other fonts will do, so the work carries the kinds
that have tried it. If no kind is left to try, the error stands.
"""

import re
import zlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from common.domain.rendition import FailureCode
from common.domain.report import GONE_AFTER
from common.errors import InvalidProcessing, PassedOn, PictureRefused, Unavailable
from common.ports import Ports
from common.ports.renderer import FACE_MODELS, Renderer


def kind_of(abilities: str) -> str:
    return f"kind-{zlib.crc32(abilities.encode()):08x}"


@asynccontextmanager
async def passing_on(ports: Ports, renderer: Renderer, tried_by: str, *, can_wait: bool) -> AsyncIterator[None]:
    """Turns the block's error into PassedOn if a live worker may do better. An unfit one counts only for work that `can_wait`.

    `tried_by`: a text that names the kinds which have tried."""
    try:
        yield
    except (PictureRefused, InvalidProcessing, Unavailable) as error:
        if lacking := _lacking(error):
            own = renderer.abilities()
            tried = {kind_of(own), *re.findall(r"kind-\w{8}", tried_by)}
            for peer in await ports.reports.live_reports(GONE_AFTER):
                is_left = kind_of(peer.abilities or own) not in tried and (can_wait or not peer.why_unfit)
                if is_left and lacking in peer.abilities_beyond(own):
                    raise PassedOn(lacking, " ".join(sorted(tried))) from error
        raise


def _lacking(error: PictureRefused | InvalidProcessing | Unavailable) -> str | None:
    """Returns the name of the ability whose lack may have caused the error."""
    if isinstance(error, Unavailable):
        return "the face models" if error.service == FACE_MODELS else None
    if isinstance(error, InvalidProcessing):
        return f"the plugin {error.detail.partition(':')[0]}"
    if error.failure_code is FailureCode.MISSING_FONT:
        return "fonts"
    named = re.search(r"the (extra|package) \w+", error.detail.replace("`", ""))
    return named[0] if named else None
