"""A TCP proxy that delays replies, so that services on this machine seem far away.

It doesn't limit the bandwidth.

It runs in a process of its own, so that busy clients add no delay. It buffers without a limit, so don't stall a large
download.
"""

import asyncio
import json
import subprocess
import sys
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import cast

import uvloop

Address = tuple[str, int]


@contextmanager
def delayed(addresses: Mapping[str, Address], delays_ms: Mapping[str, int]) -> Iterator[dict[str, int]]:
    """Yields a port on 127.0.0.1 for each name in `delays_ms`.

    It leads to that name's address.
    """
    routes = json.dumps({name: (*addresses[name], delay) for name, delay in delays_ms.items()})
    # In its own session, it outlives Ctrl-C until its users have stopped. It ends when its input closes.
    command = [sys.executable, "-P", __file__, routes]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as proxy:
        if not (ports := proxy.stdout and proxy.stdout.readline()):
            raise RuntimeError("the proxy ended while it started")
        yield json.loads(ports)


class _Forwarder(asyncio.Protocol):
    """Writes what it receives to `target` after the delay.

    An empty chunk stands for the connection's end.
    """

    def __init__(self, target: asyncio.Transport, delay_ms: int) -> None:
        self._target = target
        self._seconds = delay_ms / 1000
        # Timers that are due together may fire in any order.
        self._chunks = deque[bytes]()

    def data_received(self, data: bytes) -> None:
        self._chunks.append(data)
        if self._seconds:
            asyncio.get_running_loop().call_later(self._seconds, self._send)
        else:
            self._send()

    def connection_lost(self, _: Exception | None) -> None:
        self.data_received(b"")

    def _send(self) -> None:
        if (chunk := self._chunks.popleft()) and not self._target.is_closing():
            self._target.write(chunk)
        else:
            self._target.close()


class _NewClient(asyncio.Protocol):
    """Keeps a client's first bytes until the service is connected."""

    def __init__(self, address: Address, delay_ms: int) -> None:
        self._address = address
        self._delay_ms = delay_ms
        self._early = bytearray()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._connecting = asyncio.create_task(self._connect(cast(asyncio.Transport, transport)))

    def data_received(self, data: bytes) -> None:
        self._early += data

    async def _connect(self, client: asyncio.Transport) -> None:
        try:
            service, _ = await asyncio.get_running_loop().create_connection(
                partial(_Forwarder, client, self._delay_ms), *self._address
            )
        except OSError:
            client.close()
            return
        service.write(self._early)
        if client.is_closing():
            service.close()
        else:
            client.set_protocol(_Forwarder(service, 0))


async def _serve(routes: dict[str, tuple[str, int, int]]) -> None:
    servers = {
        name: await asyncio.get_running_loop().create_server(
            partial(_NewClient, (host, port), delay_ms), "127.0.0.1", 0
        )
        for name, (host, port, delay_ms) in routes.items()
    }
    sys.stdout.write(json.dumps({name: server.sockets[0].getsockname()[1] for name, server in servers.items()}) + "\n")
    sys.stdout.flush()
    await asyncio.to_thread(sys.stdin.read)


if __name__ == "__main__":
    uvloop.run(_serve(json.loads(sys.argv[1])))
