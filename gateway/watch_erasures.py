"""Keep track of the accounts that are being erased, so that a gateway refuses their writes, links and tickets."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from common.domain.accounts.erasure import POLL_SECONDS, WRITER, ErasingAccounts
from common.domain.accounts.payer import Payer
from common.errors import AccountErasing, NotMigrated, Unavailable, WrongConfiguration
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.work_limits import WorkLimits


@asynccontextmanager
async def watching_erasures(ports: Ports, erasing: ErasingAccounts) -> AsyncIterator[None]:
    """Reads the erasures and quotas regularly while the block runs.

    While the database is unavailable, the last erasures hold.
    """
    watching = asyncio.create_task(_watch(ports, erasing))
    try:
        yield
    finally:
        watching.cancel()
        await asyncio.wait([watching])


async def _watch(ports: Ports, erasing: ErasingAccounts) -> None:
    is_migrated = False
    while True:
        try:
            if not is_migrated:
                await ports.images.check()
            await read_erasures(ports, erasing)
            await ports.quotas.preload_quotas()
            is_migrated = True
        except (NotMigrated, Unavailable, WrongConfiguration) as error:
            log.debug("erasures not read", reason=error.detail)
        except Exception:  # noqa: BLE001 - the watch must outlast a database that is being restored
            log.exception("erasures not read")
            is_migrated = False
        await asyncio.sleep(POLL_SECONDS)


async def read_erasures(ports: Ports, erasing: ErasingAccounts) -> None:
    read_at = time.monotonic()
    erasing.update(await ports.accounts.erasures(), read_at)


async def admit_writer(ports: Ports, limits: WorkLimits, account: str) -> None:
    """Names the account for which the request writes, so that the database checks each write.

    Raises AccountErasing. Only such an account costs a query, so that it can write as soon as its erasure is done.
    """
    if account in limits.erasing:
        with limits.paid_by(Payer(account)):
            await read_erasures(ports, limits.erasing)
        if account in limits.erasing:
            raise AccountErasing("This account is being erased, so it takes no changes. Try again when that is done.")
    if writer := WRITER.get():
        writer.account, writer.unchecked_until = account, limits.erasing.unchecked_until(writer.began_at)
