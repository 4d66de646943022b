"""Have a worker measure a file whose format is too complex for the gateway to parse.

Only a sandboxed process does that.
"""

from collections.abc import Awaitable, Callable
from pathlib import Path
from uuid import UUID

from common.domain.accounts.payer import Payer
from common.domain.images.rendition import Failure, FailureCode
from common.domain.jobs.job import Lane
from common.errors import TooLarge, UnsupportedMedia
from common.formats import Format
from common.ports import Ports
from common.ports.renderer import Measured
from common.ports.work_limits import WorkLimits
from gateway.images.call_worker import Bill, WorkerCall, measure_on_worker

Measure = Callable[[UUID, Format], Awaitable[Measured]]
"""Measures the file that will become the image with this id, or refuses it.

Tickets and sources have their own rules for that.
"""


async def measure_file(
    ports: Ports,
    limits: WorkLimits,
    content: bytes | Path,
    payer: Payer,
    lane: Lane,
    page: int = 1,
    bill: Bill | None = None,
) -> Measured:
    """Returns the size of the file's picture, or of a PDF's page.

    It takes a gateway slot of `payer`, and the workers charge `lane`.
    Raises UnsupportedMedia if it is damaged, needs a password or an extra that the worker lacks. Raises TooLarge, and
    Unavailable if no worker replies in time.
    """
    reply = await measure_on_worker(ports, limits, WorkerCall(payer, lane, bill=bill), content, page)
    if isinstance(reply, Failure):
        if reply.code in (FailureCode.CORRUPT_IMAGE, FailureCode.MISSING_EXTRA):
            raise UnsupportedMedia(reply.detail)
        raise TooLarge(reply.detail)
    return reply
