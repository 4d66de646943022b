"""Connections to the Redis that a URL names.

- A new connection goes to whichever address of the host responds, so one silent address doesn't block it.
- With Sentinel, each new connection asks the sentinels where the primary is, so it follows a failover.
- If Redis refuses a password that came from a file, the connection reads the file again.

redis-py's own pool for Sentinel isn't used. It asks one sentinel after another, so a silent one would use up a
command's time.
"""

import asyncio
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from redis.asyncio import BlockingConnectionPool, Connection, Redis, SSLConnection
from redis.asyncio.connection import RedisSSLContext
from redis.asyncio.sentinel import MasterNotFoundError
from redis.exceptions import AuthenticationError, NoPermissionError, RedisError, ResponseError

from common.adapters.addresses import Address, Addresses
from common.adapters.redis.url import Host, read_url, sentinel_credentials_in
from common.domain.diagnosis import Diagnosis
from common.runtime.logins import Login, credentials_in

CONNECTIONS = 32
_DEFAULTS: dict[str, Any] = {
    "max_connections": CONNECTIONS,
    # With version 3 of the protocol, redis-py doesn't notice that a pooled connection is dead.
    "protocol": 2,
    # redis-py would tell the server its own name, with a command that our Redis accounts may not use.
    "driver_info": None,
    # This timeout would cost a task for each write and a timer for each response. Callers limit whole round trips.
    "socket_timeout": None,
}


class _OpenSocket(NamedTuple):
    address: Address
    socket: socket.socket


_SocketOpener = Callable[[], Awaitable[_OpenSocket]]


class SentinelError(RedisError):
    """A sentinel refused the login or a command."""

    def __init__(self, reason: str, diagnosis: Diagnosis) -> None:
        super().__init__(reason)
        self.diagnosis = diagnosis


class RedisServers:
    """Makes connection pools for one URL.

    Args:
        ca_file: The certificates to trust for TLS.

    Raises:
        WrongConfiguration: The URL is invalid.
    """

    def __init__(self, url: str, ca_file: Path | None) -> None:
        self._url = read_url("REDIS_URL", url)
        self._options = self._url.options | {"login": Login(url, parse=credentials_in)}
        self._sentinel_options = self._url.sentinel_login | {"login": Login(url, parse=sentinel_credentials_in)}
        # These are the sentinels' addresses if the URL names a primary, and otherwise the server's own.
        self._addresses = Addresses(self._url.hosts)
        self._tls = _tls_context(self._url.tls, ca_file)

    def primary(self, on_failover: Callable[[], Awaitable[None]] | None = None) -> BlockingConnectionPool:
        """Returns a pool of connections to the primary.

        Args:
            on_failover: Is called when the sentinels name another primary than before.
        """
        if not self._url.primary_name:
            return self._pool(partial(_open_any, self._addresses), self._options)

        primary = _MovingPrimary(self._find_primary, on_failover)
        return self._pool(primary.open_socket, self._options)

    def _pool(self, open_socket: _SocketOpener, options: dict[str, Any]) -> BlockingConnectionPool:
        host, port = self._url.hosts[0]
        transport: dict[str, Any] = {"host": host, "port": port, "open_socket": open_socket, "ssl_context": self._tls}
        return BlockingConnectionPool(connection_class=_Connection, **_DEFAULTS | options | transport)

    async def _find_primary(self) -> Host:
        """Returns the primary according to the first sentinel that names one."""
        return await self._addresses.connect(self._ask_for_primary, discard=lambda _: None)

    async def _ask_for_primary(self, address: Address) -> Host:
        async with self._sentinel_at(address) as sentinel:
            return await _working_primary(sentinel, self._url.primary_name)

    @asynccontextmanager
    async def _sentinel_at(self, address: Address) -> AsyncIterator[Redis]:
        """Yields a client of one sentinel, and turns its errors into ones that tell the operator what is wrong."""
        pool = self._pool(partial(_open, address), self._sentinel_options)
        # The pool's only connection. `pool.aclose` would leave it open if the attempt were cancelled during that call.
        connection = pool.get_available_connection()  # type: ignore[no-untyped-call]  # redis-py doesn't annotate it
        await pool.release(connection)
        where = f"{address.host}:{address.port}"
        try:
            yield Redis(connection_pool=pool)
        except MasterNotFoundError:
            raise MasterNotFoundError(f"the sentinel at {where} knows no working primary of that name") from None
        except NoPermissionError as error:
            reason = f"the sentinel refuses a command, at {where}: {error}"
            raise SentinelError(reason, Diagnosis.SENTINEL_RIGHTS) from None
        except (AuthenticationError, ResponseError) as error:
            reason = f"the sentinel refuses the request, at {where}: {error}"
            raise SentinelError(reason, Diagnosis.SENTINEL_LOGIN) from None
        except RedisError as error:
            # If all sentinels fail, another one's refusal is reported in preference to a network error such as this.
            raise ConnectionError(f"no sentinel responds: {error}") from None
        finally:
            await connection.disconnect(nowait=True)


class _MovingPrimary:
    """Opens sockets to whichever server is the primary now, and reports when that changes."""

    def __init__(self, find: Callable[[], Awaitable[Host]], on_failover: Callable[[], Awaitable[None]] | None) -> None:
        self._find = find
        self._on_failover = on_failover
        self._host: Host | None = None
        self._addresses: Addresses

    async def open_socket(self) -> _OpenSocket:
        host = await self._find()
        if host != self._host:
            await self._move_to(host)
        return await _open_any(self._addresses)

    async def _move_to(self, host: Host) -> None:
        is_failover = self._host is not None
        self._host = host
        self._addresses = Addresses([host])
        if is_failover and self._on_failover:
            await self._on_failover()


class _Connection(Connection):
    """A connection over a socket that `open_socket` supplies.

    It overrides two private methods, because redis-py has no public way to be given a socket.
    """

    def __init__(
        self,
        *,
        open_socket: _SocketOpener,
        ssl_context: RedisSSLContext | None,
        login: Login,
        **options: Any,
    ) -> None:
        super().__init__(**options)
        self._open_socket = open_socket
        self.ssl_context = ssl_context
        self._login = login

    async def connect_check_health(self, *arguments: Any, **named: Any) -> None:
        """Connects and logs in, and does so again if the login is refused and its file holds a newer one.

        redis-py opens every connection through this method.
        """
        connect = super().connect_check_health

        async def log_in() -> None:
            if self._login.renewed:
                username, password = self._login.renewed
                self.username = username or self.username
                self.password = password
            await connect(*arguments, **named)

        await self._login.attempt(log_in, is_refusal=lambda error: isinstance(error, AuthenticationError))

    async def _connect(self) -> None:
        tls = self.ssl_context.get() if self.ssl_context else None
        async with asyncio.timeout(self.socket_connect_timeout):
            opened = await self._open_socket()

        self.host = opened.address.host
        self.port = opened.address.port
        self._arguments = {"sock": opened.socket, "ssl": tls, "server_hostname": self.host if tls else None}
        await super()._connect()  # type: ignore[no-untyped-call]  # redis-py doesn't annotate it

    def _connection_arguments(self) -> dict[str, Any]:
        return self._arguments


def _tls_context(tls_options: dict[str, Any] | None, ca_file: Path | None) -> RedisSSLContext | None:
    if tls_options is None:
        return None
    trust: dict[str, Any] = {"ssl_ca_certs": str(ca_file)} if ca_file else {}
    return SSLConnection(**trust | tls_options).ssl_context


async def _open(address: Address) -> _OpenSocket:
    return _OpenSocket(address, await address.open_socket())


async def _open_any(addresses: Addresses) -> _OpenSocket:
    """Returns the first socket that opens, and closes any that open later."""
    return await addresses.connect(_open, discard=lambda late: late.socket.close())


async def _working_primary(sentinel: Redis, name: str) -> Host:
    """Returns the primary of that name. Raises MasterNotFoundError if the sentinel knows none, or thinks it is down."""
    state = await _primary_state(sentinel, name)
    if not state or state["is_sdown"] or state["is_odown"]:
        raise MasterNotFoundError
    return _host_of(state)


def _host_of(state: dict[str, Any]) -> Host:
    return state["ip"], state["port"]


async def _primary_state(sentinel: Any, name: str) -> Any:
    """Returns what the sentinel knows about the primary, or None for an unknown name."""
    # The sentinel's user may have the right to only one of SENTINEL MASTERS and SENTINEL MASTER.
    with suppress(NoPermissionError):
        return (await sentinel.sentinel_masters()).get(name)
    try:
        return await sentinel.sentinel_master(name)
    except ResponseError as error:
        if "No such master" not in str(error):
            raise
        return None
