"""Connects to the right server when a PostgreSQL URL has several hosts, or a host has several addresses.

What it guarantees:

- A silent address delays the attempt on the next one by a second only. asyncpg would spend its whole timeout on it.
- The URL's `target_session_attrs` chooses the server. Without it, a server that takes writes is chosen, and a read-only
  one only if all hosts turn out to be read-only.
- A standby that is promoted while the old primary is still silent is found during the same call.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from ssl import SSLError
from typing import Any

import asyncpg

from common.adapters.addresses import Address, Addresses, race
from common.adapters.sql.connections.postgres_url import PostgresUrl
from common.errors import Unavailable

# How long an address is tried alone, before the next one is tried too. A healthy server completes a login in this time.
HEAD_START_SECONDS = 1.0
# Once one server has refused the login or proved unsuitable, the others get only this long to respond.
AFTER_REFUSAL_SECONDS = 5.0
# The pause before an unsuitable server is tried again, in case it has been promoted.
ASK_AGAIN_SECONDS = 0.5

type Connection = Any  # asyncpg has no type annotations


class PostgresHosts:
    """The servers of one URL. Keep the instance, because it starts with the address that worked last."""

    def __init__(self, url: PostgresUrl) -> None:
        self._url = url
        self._addresses = Addresses(url.hosts, HEAD_START_SECONDS)

    async def connect(self, seconds: float, **arguments: Any) -> Connection:
        """Returns an asyncpg connection to the best server.

        `seconds` is the time limit for each address, and `arguments` are passed to `asyncpg.connect`.
        Raises asyncpg's errors, OSError or Unavailable.
        """
        # asyncpg reads the URL itself, because SQLAlchemy doesn't pass `sslmode` on as libpq understands it.
        connect = partial(asyncpg.connect, self._url.dsn, ssl=self._url.tls, timeout=seconds, **arguments)
        if not self._url.hosts:
            # The URL leaves it to asyncpg to find the server.
            return await connect()
        return await _ServerSearch(self._url, self._addresses, connect, seconds).run()


class _ServerSearch:
    """One search for a server, and what it has learned about the servers that it didn't choose."""

    def __init__(
        self, url: PostgresUrl, addresses: Addresses, connect: Callable[..., Awaitable[Connection]], seconds: float
    ) -> None:
        self._url = url
        self._addresses = addresses
        self._connect = connect
        self._seconds = seconds
        # There is no deadline until a server has responded.
        self._deadline = asyncio.timeout(None)
        # The errors of servers that refused the login, or don't match `target_session_attrs`.
        self._refusals: list[Exception] = []
        # Servers that may be used if there is no better one, such as a read-only server.
        self._second_choices: list[Address] = []
        # Servers in the wrong role, primary or standby. A failover may change that.
        self._in_wrong_role: set[Address] = set()

    async def run(self) -> Connection:
        """Returns a connection to a preferred server, or else to an acceptable second choice."""
        try:
            async with self._deadline:
                return await self._connect_to_preferred()
        except SSLError:
            raise
        except OSError:  # includes the deadline's TimeoutError
            if not self._second_choices and not self._refusals:
                raise

        if self._accepts_second_choice():
            return await self._connect_to(self._second_choices[0])
        raise self._explain_failure()

    async def _connect_to_preferred(self) -> Connection:
        if len(self._url.hosts) == 1:
            return await self._try_all()

        # While a silent host keeps `_try_all` waiting, a standby may take over from it.
        searches = [self._try_all, self._wait_for_failover]
        return await race(searches, lambda search: search(), _discard, ASK_AGAIN_SECONDS, ends_at_failure=True)

    async def _try_all(self) -> Connection:
        return await self._addresses.connect(self._try_address, _discard)

    async def _try_address(self, address: Address) -> Connection:
        """Returns a connection if the server is a preferred one.

        Otherwise it records why not, and raises ConnectionRefusedError so that the next address is tried.
        """
        try:
            connection = await self._connect_to(address)
            if await _keep_if_preferred(connection, self._url.target, self._seconds):
                return connection
            self._second_choices.append(address)
            self._in_wrong_role.add(address)
        except asyncpg.TargetServerAttributeNotMatched as error:
            self._refusals.append(error)
            self._in_wrong_role.add(address)
        except asyncpg.PostgresError as error:
            self._refusals.append(error)

        if self._deadline.when() is None:
            self._deadline.reschedule(asyncio.get_running_loop().time() + AFTER_REFUSAL_SECONDS)
        raise ConnectionRefusedError

    async def _connect_to(self, address: Address) -> Connection:
        loop = _PinnedLoop(asyncio.get_running_loop(), address.ip)
        return await self._connect(host=address.host, port=address.port, loop=loop)

    async def _wait_for_failover(self) -> Connection:
        """Tries the servers that were in the wrong role again and again, until one of them is a preferred one."""
        while True:
            if self._in_wrong_role:
                with suppress(Exception):  # if the search fails, `_try_all` supplies the error
                    return await self._addresses.connect(self._retry_if_in_wrong_role, _discard)
            await asyncio.sleep(ASK_AGAIN_SECONDS)

    async def _retry_if_in_wrong_role(self, address: Address) -> Connection:
        if address not in self._in_wrong_role:
            raise ConnectionRefusedError
        return await self._try_address(address)

    def _accepts_second_choice(self) -> bool:
        if not self._second_choices:
            return False
        if self._url.target:
            # Only "prefer-standby" has second choices, and it allows a primary.
            return True

        # A host that is silent or has refused may be the primary, so a read-only server mustn't be used in its place.
        read_only_hosts = {(address.host, address.port) for address in self._second_choices}
        return not self._refusals and read_only_hosts == set(self._url.hosts)

    def _explain_failure(self) -> Exception:
        """Returns the most helpful error: a server's own, such as for a wrong password, comes first."""
        for refusal in self._refusals:
            if isinstance(refusal, asyncpg.PostgresError):
                return refusal
        if self._refusals:
            return self._refusals[0]

        server = self._second_choices[0]
        reason = f"{server.host}:{server.port} is read-only, and no host that takes writes responds"
        return Unavailable("database", reason)


async def _keep_if_preferred(connection: Connection, target: str | None, seconds: float) -> bool:
    """Returns whether the server is a preferred one, and closes the connection if it isn't.

    `target` is the URL's `target_session_attrs`.
    """
    if target is None:
        condition = "current_setting('transaction_read_only') = 'off'"
    elif target == "prefer-standby":
        condition = "pg_is_in_recovery()"
    else:
        return True  # asyncpg has checked any other target while connecting

    is_preferred = False
    try:
        # asyncpg's own check would leave a prepared statement behind a connection pooler. `execute` prepares none, and
        # its status gives the number of rows.
        status: str = await connection.execute(f"SELECT WHERE {condition}", timeout=seconds)
        is_preferred = status == "SELECT 1"
    finally:
        if not is_preferred:
            connection.terminate()
    return is_preferred


def _discard(connection: Connection) -> None:
    """Closes a connection that isn't needed, because another attempt was faster."""
    connection.terminate()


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
