"""Wait until the database answers, and check that it is migrated."""

import asyncio

from common.errors import Unavailable
from common.observability.telemetry import log
from common.ports import Ports

INTERVAL_SECONDS = 2.0


async def wait_for_database(ports: Ports, stop: asyncio.Event) -> None:
    """Returns when the database answers, or when `stop` is set. Raises NotMigrated if it isn't at this program's revision."""
    while not stop.is_set():
        try:
            await ports.images.check()
        except Unavailable as error:
            log.warning("waiting for the database", reason=error.reason)
            await sleep_or_stop(stop, INTERVAL_SECONDS)
        else:
            return


async def sleep_or_stop(stop: asyncio.Event, seconds: float) -> None:
    """Waits for `seconds`, or until `stop` is set."""
    try:
        async with asyncio.timeout(seconds):
            await stop.wait()
    except TimeoutError:
        pass
