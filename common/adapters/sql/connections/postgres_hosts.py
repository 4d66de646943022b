"""Chooses among the hosts of a PostgreSQL URL, and among their addresses.

asyncpg would spend its whole timeout on a silent one.
"""

import asyncio
from contextlib import suppress
from functools import partial
from ssl import SSLError
from typing import Any

import asyncpg

from common.adapters.addresses import Address, Addresses, race
from common.adapters.sql.connections.postgres_url import PostgresUrl
from common.errors import Unavailable

# Enough for a login, so that a healthy server rarely starts a session in vain.
HEAD_START_SECONDS = 1.0
# Once a server has responded, the others get only this long. A standby may be promoted meanwhile, so it is asked again.
AFTER_REFUSAL_SECONDS = 5.0
ASK_AGAIN_SECONDS = 0.5


class PostgresHosts:
    def __init__(self, url: PostgresUrl) -> None:
        self._url = url
        self._addresses = Addresses(url.hosts, HEAD_START_SECONDS)

    async def connect(self, seconds: float, **arguments: Any) -> Any:
        """Returns a connection of asyncpg.

        Each address gets `seconds`. Raises asyncpg's errors, OSError or Unavailable.

        Without `target_session_attrs`, a read-only server is used only if every host has one.
        """
        url = self._url
        loop = asyncio.get_running_loop()
        # asyncpg reads the URL itself, because SQLAlchemy doesn't pass `sslmode` on as libpq understands it.
        connect: Any = partial(asyncpg.connect, url.dsn, ssl=url.tls, timeout=seconds, **arguments)
        if not url.hosts:
            return await connect()
        skipped: list[Address] = []
        refusals: list[Exception] = []
        mismatched: set[Address] = set()
        discard = asyncpg.Connection.terminate

        async def connect_to(address: Address) -> Any:
            return await connect(host=address.host, port=address.port, loop=_PinnedLoop(loop, address.ip))

        async def attempt(address: Address) -> Any:
            try:
                if await _keep_if_preferred(connection := await connect_to(address), url.target, seconds):
                    return connection
                skipped.append(address)
            except (asyncpg.PostgresError, asyncpg.TargetServerAttributeNotMatched) as error:
                refusals.append(error)
                if isinstance(error, asyncpg.TargetServerAttributeNotMatched):
                    mismatched.add(address)
            if deadline.when() is None:
                deadline.reschedule(loop.time() + AFTER_REFUSAL_SECONDS)
            raise ConnectionRefusedError

        async def attempt_standby(address: Address) -> Any:
            if address not in skipped and address not in mismatched:
                raise ConnectionRefusedError
            return await attempt(address)

        async def ask_standbys() -> Any:
            while True:
                with suppress(Exception):  # the first round's outcome names the error
                    if skipped or mismatched:
                        return await self._addresses.connect(attempt_standby, discard)
                await asyncio.sleep(ASK_AGAIN_SECONDS)

        ask_all = partial(self._addresses.connect, attempt, discard)
        rounds: list[Any] = [ask_all, ask_standbys] if len(url.hosts) > 1 else [ask_all]
        try:
            async with asyncio.timeout(None) as deadline:
                return await race(rounds, lambda ask: ask(), discard, ASK_AGAIN_SECONDS, ends_at_failure=True)
        except OSError as error:
            if not (skipped or refusals) or isinstance(error, SSLError):
                raise
        if skipped and (url.target or (not refusals and {each[:2] for each in skipped} == set(url.hosts))):
            return await connect_to(skipped[0])
        if refusals:
            raise min(refusals, key=lambda each: not isinstance(each, asyncpg.PostgresError))
        raise Unavailable(
            "database", f"{skipped[0].host}:{skipped[0].port} is read-only, and no host that takes writes responds"
        )


async def _keep_if_preferred(connection: Any, target: str | None, seconds: float) -> bool:
    """Returns whether the server is a first choice, and closes the connection if it isn't.

    asyncpg checks the other targets.
    """
    if target not in (None, "prefer-standby"):
        return True
    condition = "pg_is_in_recovery()" if target else "current_setting('transaction_read_only') = 'off'"
    is_preferred = False
    try:
        # asyncpg's own check would leave a prepared statement behind a pooler.
        is_preferred = await connection.execute(f"SELECT WHERE {condition}", timeout=seconds) == "SELECT 1"
    finally:
        if not is_preferred:
            connection.terminate()
    return bool(is_preferred)


class _PinnedLoop:
    """An event loop that connects to one address of a host, since asyncpg lacks libpq's `hostaddr`.

    TLS still checks the host's name, and a request to cancel a statement reaches the server that runs it.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, ip: str) -> None:
        self._loop = loop
        self._ip = ip

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loop, name)

    async def create_connection(self, protocol: Any, host: str, port: int, ssl: Any = None) -> Any:
        return await self._loop.create_connection(
            protocol, self._ip, port, ssl=ssl, server_hostname=host if ssl else None
        )
