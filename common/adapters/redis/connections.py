"""Connections to the Redis that a URL names.

They go to any address of its host, or wherever its sentinels say that the primary is.

The SDK's own pool for Sentinel asks one sentinel after another, so a silent one would use up a command's time.
"""

import asyncio
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from redis.asyncio import BlockingConnectionPool, Connection, Redis, SSLConnection, UnixDomainSocketConnection
from redis.asyncio.connection import RedisSSLContext
from redis.asyncio.sentinel import MasterNotFoundError
from redis.exceptions import AuthenticationError, NoPermissionError, RedisError, ResponseError

from common.adapters.addresses import Address, Addresses
from common.adapters.redis.url import Host, read_url, sentinel_account_in
from common.domain.diagnosis import Diagnosis
from common.runtime.logins import Login, account_in

CONNECTIONS = 32
# With version 3 of the protocol, the SDK doesn't notice that a cached connection is dead.
# It would also tell the server its own name, with a command that the programs' accounts may not use.
# Its own time limit would cost a task for each write and a timer for each response. Callers limit whole round trips.
_DEFAULTS: dict[str, Any] = {"max_connections": CONNECTIONS, "protocol": 2, "driver_info": None, "socket_timeout": None}
Opened = tuple[Address, socket.socket]


class SentinelError(RedisError):
    """A sentinel that refuses the account or a command."""

    def __init__(self, reason: str, diagnosis: Diagnosis) -> None:
        super().__init__(reason)
        self.diagnosis = diagnosis


class RedisServers:
    """Makes connection pools for one URL.

    Raises WrongConfiguration, which names `variable`.
    """

    def __init__(self, variable: str, url: str, ca_file: Path | None) -> None:
        self._url = read_url(variable, url)
        self._options = self._url.options | {"login": Login(url, parse=account_in)}
        self._sentinel_options = self._url.sentinel_login | {"login": Login(url, parse=sentinel_account_in)}
        self._addresses = Addresses(self._url.hosts)
        trust: dict[str, Any] = {"ssl_ca_certs": str(ca_file)} if ca_file else {}
        self._tls = None if self._url.tls is None else SSLConnection(**trust | self._url.tls).ssl_context

    def primary(self, on_failover: Callable[[], Awaitable[None]] | None = None) -> BlockingConnectionPool:
        """Returns a pool of connections to the primary.

        Each new connection asks the sentinels, if there are any, and calls `on_failover` if they name another server.
        """
        last: list[Host] = []
        addresses = self._addresses

        async def open_primary() -> Opened:
            nonlocal last, addresses
            if (
                self._url.primary_name
                and (found := await self._addresses.connect(self._ask_sentinel, lambda _: None)) != last
            ):
                has_moved, last, addresses = bool(last), found, Addresses(found)
                if has_moved and on_failover:
                    await on_failover()
            return await _open_any(addresses)

        return self._pool(open_primary, self._options)

    async def with_replicas(self) -> dict[Host, BlockingConnectionPool]:
        """Returns a pool for the primary, and one for each replica that the sentinels know, even if it is down."""
        hosts = self._url.hosts
        if self._url.primary_name:
            hosts = await self._addresses.connect(partial(self._ask_sentinel, with_replicas=True), lambda _: None)
        return {host: self._pool(partial(_open_any, Addresses([host])), self._options) for host in hosts}

    async def _ask_sentinel(self, address: Address, *, with_replicas: bool = False) -> list[Host]:
        name = self._url.primary_name
        pool = self._pool(partial(_open, address), self._sentinel_options)
        sentinel = Redis(connection_pool=pool)
        try:
            primary = await _primary_state(sentinel, name)
            if not primary or primary["is_sdown"] or primary["is_odown"]:
                raise MasterNotFoundError
            replicas = await _replica_states(sentinel, name) if with_replicas else []
            return [(each["ip"], each["port"]) for each in (primary, *replicas)]
        except MasterNotFoundError:
            raise MasterNotFoundError(
                f"the sentinel at {address.host}:{address.port} knows no working primary of that name"
            ) from None
        except (AuthenticationError, ResponseError) as error:
            refused = "a command" if isinstance(error, NoPermissionError) else "the request"
            diagnosis = Diagnosis.SENTINEL_RIGHTS if isinstance(error, NoPermissionError) else Diagnosis.SENTINEL_LOGIN
            raise SentinelError(
                f"the sentinel refuses {refused}, at {address.host}:{address.port}: {error}", diagnosis
            ) from None
        except RedisError as error:
            # As an error of the network, it doesn't hide what another sentinel has responded.
            raise ConnectionError(f"no sentinel responds: {error}") from None
        finally:
            await pool.aclose()

    def _pool(self, open_socket: Callable[[], Awaitable[Opened]], options: dict[str, Any]) -> BlockingConnectionPool:
        if "path" in options:
            # REDIS_ADMIN_URL may be unix://.
            return BlockingConnectionPool(connection_class=UnixDomainSocketConnection, **_DEFAULTS | self._url.options)
        host, port = self._url.hosts[0]
        options = (
            _DEFAULTS | options | {"host": host, "port": port, "open_socket": open_socket, "ssl_context": self._tls}
        )
        return BlockingConnectionPool(connection_class=_Connection, **options)


class _Connection(Connection):
    """Overrides two private methods, because the SDK has no public way to be given a socket."""

    def __init__(
        self,
        *,
        open_socket: Callable[[], Awaitable[Opened]],
        ssl_context: RedisSSLContext | None,
        login: Login,
        **options: Any,
    ) -> None:
        super().__init__(**options)
        self._open_socket = open_socket
        self.ssl_context = ssl_context
        self._login = login

    async def connect_check_health(self, *arguments: Any, **named: Any) -> None:
        """Connects and logs in.

        The SDK opens every connection through this method.
        """
        connect = super().connect_check_health

        async def log_in() -> None:
            if account := self._login.renewed:
                self.username, self.password = account[0] or self.username, account[1]
            await connect(*arguments, **named)

        await self._login.attempt(log_in, lambda error: isinstance(error, AuthenticationError))

    async def _connect(self) -> None:
        tls = self.ssl_context.get() if self.ssl_context else None
        async with asyncio.timeout(self.socket_connect_timeout):
            (self.host, self.port, _), opened = await self._open_socket()
        self._arguments = {"sock": opened, "ssl": tls, "server_hostname": self.host if tls else None}
        await super()._connect()  # type: ignore[no-untyped-call]  # the SDK's gap

    def _connection_arguments(self) -> dict[str, Any]:
        return self._arguments


async def _primary_state(sentinel: Any, name: str) -> Any:
    """Returns None for an unknown name.

    Here and for replicas, a user may have the right to either of two commands.
    """
    with suppress(NoPermissionError):
        return (await sentinel.sentinel_masters()).get(name)
    try:
        return await sentinel.sentinel_master(name)
    except ResponseError as error:
        if "No such master" not in str(error):
            raise
        return None


async def _replica_states(sentinel: Any, name: str) -> Any:
    with suppress(NoPermissionError):
        return await sentinel.sentinel_slaves(name)
    sentinel.set_response_callback("SENTINEL REPLICAS", sentinel.response_callbacks["SENTINEL SLAVES"])
    return await sentinel.execute_command("SENTINEL REPLICAS", name)


async def _open(address: Address) -> Opened:
    return address, await address.open_socket()


async def _open_any(addresses: Addresses) -> Opened:
    return await addresses.connect(_open, lambda late: late[1].close())
