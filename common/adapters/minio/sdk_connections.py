"""Connections for the MinIO SDK. urllib3 would wait for its whole timeout at each silent address of a name."""

import asyncio
import os
import socket
from collections.abc import Awaitable, Callable
from functools import partial, partialmethod
from typing import Any, TypeVar

from urllib3 import HTTPConnectionPool, PoolManager
from urllib3.exceptions import ConnectTimeoutError, NewConnectionError

from common.adapters.addresses import Address, AddressOrder, look_up, race
from common.adapters.threads import wait_to_end

T = TypeVar("T")

# A probe has three seconds, which is less than a silent address takes to time out.
HEDGE_AFTER_SECONDS = 1.0


class SdkConnections(PoolManager):
    """For threads without a running event loop. urllib3 has no public way to supply a socket.

    `order`: shared with the store's other connections, so that all know which address is silent."""

    def __init__(self, order: AddressOrder | None = None, **options: Any) -> None:
        super().__init__(**options)
        self._order = order or AddressOrder()
        self._last_ip, self._has_other_ips = "", False

    async def hedge(self, read: Callable[[], Awaitable[T]]) -> T:
        """Returns the result of `read`. If that is late and the store has another address, also tries it there."""

        async def attempt(is_second: bool) -> T:
            if is_second:
                if not self._has_other_ips:
                    await asyncio.Event().wait()  # until the first attempt ends
                self._avoid(self._last_ip)
            return await read()

        racing = asyncio.create_task(race([False, True], attempt, lambda _: None, HEDGE_AFTER_SECONDS, ends_at_failure=True))
        return await wait_to_end(racing)  # or else probes that give up would leave more and more threads behind

    def _avoid(self, ip: str) -> None:
        self._order.demote(ip)
        self.clear()  # the idle connections probably lead there too

    def _new_pool(self, scheme: str, host: str, port: int, request_context: dict[str, Any] | None = None) -> HTTPConnectionPool:
        pool = super()._new_pool(scheme, host, port, request_context)

        def watch(connection: Any, method: Any) -> Any:
            try:
                response = method(connection)
            except TimeoutError:
                self._avoid(connection.ip)
                raise
            if response is not None:  # a silent address may accept connections, so those prove nothing
                self._order.first = connection.ip
            return response

        watched = {name: partialmethod(watch, getattr(pool.ConnectionCls, name)) for name in ("connect", "getresponse")}
        open_socket = partialmethod(_open_socket, partial(self._connect, pool.host, port))
        pool.ConnectionCls = type("Connection", (pool.ConnectionCls,), dict(watched, _new_conn=open_socket))
        return pool

    async def _connect(self, host: str, port: int) -> tuple[str, socket.socket]:
        async def attempt(ip: str) -> tuple[str, socket.socket]:
            return ip, await Address(host, port, ip).open_socket()

        ips = sorted(await look_up(host, port), key=self._order.rank)
        ip, opened = await race(ips, attempt, lambda late: late[1].close())
        self._last_ip, self._has_other_ips = ip, len(ips) > 1
        return ip, opened


def _open_socket(connection: Any, connect: Callable[[], Awaitable[tuple[str, socket.socket]]]) -> socket.socket:
    try:
        connection.ip, opened = asyncio.run(asyncio.wait_for(connect(), connection.timeout))
    except TimeoutError as error:
        raise ConnectTimeoutError(f"connecting to {connection.host} timed out after {connection.timeout} s") from error
    except (OSError, UnicodeError) as error:
        # asyncio's own text for a refused connection doesn't say so.
        why = os.strerror(error.errno) if isinstance(error, ConnectionError) and error.errno else error
        raise NewConnectionError(connection, f"no connection: {why}") from error
    opened.settimeout(connection.timeout)
    opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return opened
