"""The places where a source's pictures lie: see Origin in common/ports/origin.py. Each module imports only its own library."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from common.errors import ImageNotFound, OriginFailed
from common.ports.origin import Origin

_NO_SUCH_FILE = "image-processor-check.jpg"


@asynccontextmanager
async def time_limit(seconds: float) -> AsyncIterator[None]:
    """Raises OriginFailed when the time is up. Another timeout in the block stays what it is."""
    deadline = asyncio.timeout(seconds)
    try:
        async with deadline:
            yield
    except TimeoutError:
        if not deadline.expired():
            raise
        raise OriginFailed(f"no whole file in {seconds:g} s (IMPORT_SECONDS)") from None


async def ask_for_missing_file(origin: Origin) -> None:
    """Checks an origin without knowing any of its files. Raises OriginFailed."""
    with suppress(ImageNotFound):
        async with origin.open(_NO_SUCH_FILE):
            pass
