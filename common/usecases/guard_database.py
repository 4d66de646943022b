"""Keep a program from using a database that it must not use.

Such a database isn't migrated, was transferred without its server's link key, or is new and has another one's store.
"""

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress

from common.domain.sign_of_life import Hold
from common.errors import NotMigrated, Unavailable, WrongConfiguration
from common.observability.telemetry import log
from common.ports import Ports
from common.usecases.mark_store import HOLD_FINDINGS, advice_for, check_store_at_start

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
            if self._has_development_key and await self._ports.ownership.was_transferred():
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
    """Renews the database's sign of life, and notices if it is a clone, or another database claims the store.

    Runs until it is cancelled. `report` gets 1 while deletions wait for a claim, else 0, and NaN if that isn't known.
    """
    last_hold = None
    while True:
        try:
            await ports.images.check()
            hold = await ports.blobs.renew_sign()
        except NotMigrated, Unavailable:
            report(math.nan)
        else:
            report(hold is not None and hold.needs_claim)
            if hold is not last_hold:
                _log_change(hold)
            last_hold = hold
        await asyncio.sleep(CLONE_WATCH_SECONDS)


def _log_change(hold: Hold | None) -> None:
    if hold is None:
        log.info("this database has taken over the store, so deletions go on")
    else:
        log.warning(HOLD_FINDINGS[hold], advice=advice_for(hold))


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
