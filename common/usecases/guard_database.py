"""Keep a program from using a database that it must not use.

Such a database isn't migrated, was transferred without its server's link key, or is new and has another one's store.
"""

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress

from common.errors import NotMigrated, Unavailable, WrongConfiguration
from common.observability.telemetry import log
from common.ports import Ports
from common.usecases.mark_store import CLONE_ADVICE, CLONE_FINDING, check_store_at_start

WATCH_SECONDS = 2.0
MAKE_KEY = "Set LINK_KEYS to a key of your own, as `openssl rand -hex 32` makes one."
CARRY_KEY_OVER = "Set LINK_KEYS to the server's value, or to the content of link.key in its data folder."
INTERVAL_SECONDS = 2.0
CLONE_WATCH_SECONDS = 10.0


class DatabaseGuard:
    """Decides whether a program may use its database.

    `has_development_key`: the gateway accepts links that anybody can sign. `is_verified`: the last result of `check`
    was good.

    `refusal`: why the database must not be served until the gateway is restarted with other settings, or None.
    """

    def __init__(self, ports: Ports, *, has_development_key: bool, is_verified: bool = False) -> None:
        self._ports = ports
        self._has_development_key = has_development_key
        self._has_checked_store = is_verified
        self.is_verified = is_verified
        self.refusal: str | None = None

    async def check(self) -> None:
        """Checks that the database may be used.

        Raises NotMigrated, WrongConfiguration, or Unavailable if the query fails.
        """
        if self.refusal is None:
            try:
                await self._ports.images.check()
            except NotMigrated:
                self.is_verified = False
                raise
            if self._has_development_key and await self._ports.upkeep.was_transferred():
                self.refusal = (
                    f"everybody knows the development key, and this database came from `transfer`. {CARRY_KEY_OVER}"
                )
        if self.refusal is None and not self._has_checked_store:
            await check_store_at_start(self._ports)
            self._has_checked_store = True
        self.is_verified = self.refusal is None
        if self.refusal is not None:
            raise WrongConfiguration("LINK_KEYS", self.refusal)

    async def watch(self) -> None:
        """Notices a transfer into the database of a running gateway.

        Runs until then, or until it is cancelled.
        """
        if not self._has_development_key:
            return
        while self.refusal is None:
            await asyncio.sleep(WATCH_SECONDS)
            with suppress(NotMigrated, Unavailable, WrongConfiguration):
                await self.check()
        log.error("requests are refused", reason=f"LINK_KEYS: {self.refusal}")


async def watch_for_clone(ports: Ports, report: Callable[[float], None] = lambda _: None) -> None:
    """Notices if a clone replaces a running program's database, or another database claims the store.

    Runs until it is cancelled. `report` gets 1 while nothing may be deleted, else 0, and NaN if that isn't known.
    """
    was_shared = False
    while True:
        try:
            is_shared = await ports.blobs.is_shared(refresh=True)
        except NotMigrated, Unavailable:
            report(math.nan)
        else:
            report(is_shared)
            if is_shared and not was_shared:
                log.warning(CLONE_FINDING, advice=CLONE_ADVICE)
            was_shared = is_shared
        await asyncio.sleep(CLONE_WATCH_SECONDS)


async def wait_for_database(ports: Ports, stop: asyncio.Event) -> None:
    """Returns when the database responds and has this program's revision or a later one, or when `stop` is set."""
    while not stop.is_set():
        try:
            await ports.images.check()
        except Unavailable as error:
            log.warning("waiting for the database", reason=error.reason)
        except NotMigrated as error:
            log.warning("waiting for the migration", reason=error.detail)
        else:
            return
        await sleep_or_stop(stop, INTERVAL_SECONDS)


async def sleep_or_stop(stop: asyncio.Event, seconds: float) -> None:
    """Waits for `seconds`, or until `stop` is set."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await stop.wait()
