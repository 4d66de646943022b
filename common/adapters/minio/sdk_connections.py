"""Connections for the MinIO SDK. urllib3 would wait for its whole timeout at each silent address of a name."""

import asyncio
import os
import socket
from functools import partialmethod
from typing import Any

from urllib3 import HTTPConnectionPool, PoolManager
from urllib3.exceptions import ConnectTimeoutError, NewConnectionError

from common.adapters.addresses import Address, Addresses


class SdkConnections(PoolManager):
    """For threads without a running event loop. urllib3 has no public way to supply a socket."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._addresses: dict[tuple[str, int], Addresses] = {}

    def _new_pool(self, scheme: str, host: str, port: int, request_context: dict[str, Any] | None = None) -> HTTPConnectionPool:
        pool = super()._new_pool(scheme, host, port, request_context)
        addresses = self._addresses.setdefault((host, port), Addresses([(pool.host, port)]))

        def watch(connection: Any, method: Any) -> Any:
            try:
                return method(connection)
            except TimeoutError:
                addresses.order.demote(connection.ip)
                self.clear()  # the idle connections probably lead there too
                raise

        watched = {name: partialmethod(watch, getattr(pool.ConnectionCls, name)) for name in ("connect", "getresponse")}
        pool.ConnectionCls = type(
            "Connection", (pool.ConnectionCls,), dict(watched, _new_conn=partialmethod(_open_socket, addresses))
        )
        return pool


def _open_socket(connection: Any, addresses: Addresses) -> socket.socket:
    try:
        opened = asyncio.run(asyncio.wait_for(addresses.connect(Address.open_socket, socket.socket.close), connection.timeout))
        connection.ip = addresses.order.first
    except TimeoutError as error:
        raise ConnectTimeoutError(f"connecting to {connection.host} timed out after {connection.timeout} s") from error
    except (OSError, UnicodeError) as error:
        # asyncio's own text for a refused connection doesn't say so.
        why = os.strerror(error.errno) if isinstance(error, ConnectionError) and error.errno else error
        raise NewConnectionError(connection, f"no connection: {why}") from error
    opened.settimeout(connection.timeout)
    opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return opened
