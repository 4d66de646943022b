"""Connects to a service that has several hosts, or a name with several addresses, of which any may be silent.

Attempts start one after another and then overlap, as in RFC 8305. So a silent address costs a moment, and a slow one
isn't given up. asyncio can do that for one name, but uvloop can't, and neither remembers which address worked.
"""

import asyncio
import socket
import ssl
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, NamedTuple

HEAD_START_SECONDS = 0.25
MAX_DEMOTED = 16


class Address(NamedTuple):
    """One address at which a server can be reached.

    `host` is the name that TLS must check, and `ip` is one of its addresses.
    """

    host: str
    port: int
    ip: str

    async def open_socket(self) -> socket.socket:
        """Returns a connected, non-blocking socket."""
        opened = socket.socket(
            socket.AF_INET6 if ":" in self.ip else socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP
        )
        try:
            opened.setblocking(False)
            await asyncio.get_running_loop().sock_connect(opened, (self.ip, self.port))
        except BaseException:
            opened.close()
            raise
        return opened


class AddressOrder:
    """Sorts the IP address that worked last to the front, and those that timed out to the end."""

    def __init__(self) -> None:
        self.first = ""
        self._demoted = list[str]()

    def rank(self, ip: str) -> tuple[bool, list[bool]]:
        return ip != self.first, [ip == each for each in self._demoted]

    def demote(self, ip: str) -> None:
        self._demoted = list(dict.fromkeys([ip, *self._demoted]))[:MAX_DEMOTED]
        if self.first == ip:
            self.first = ""


class Addresses:
    """The hosts and ports of one service.

    Keep the instance, because it begins with the address that worked last.
    """

    def __init__(self, hosts: Sequence[tuple[str, int]], head_start_seconds: float = HEAD_START_SECONDS) -> None:
        self._hosts = hosts
        self._seconds = head_start_seconds
        self._last = Address("", 0, "")
        self.order = AddressOrder()

    async def connect[T](
        self, attempt: Callable[[Address], Coroutine[Any, Any, T]], discard: Callable[[T], object]
    ) -> T:
        """Looks the names up, and returns the first connection that `attempt` makes.

        See `race`.
        """

        async def try_address(address: Address) -> tuple[Address, T]:
            return address, await attempt(address)

        async def try_host(host: tuple[str, int]) -> tuple[Address, T]:
            addresses = [Address(*host, ip) for ip in sorted(await look_up(*host), key=self.order.rank)]
            return await race(addresses, try_address, lambda late: discard(late[1]), self._seconds)

        hosts = sorted(self._hosts, key=lambda each: each != self._last[:2])
        self._last, connection = await race(hosts, try_host, lambda late: discard(late[1]), self._seconds)
        self.order.first = self._last.ip
        return connection


async def look_up(host: str, port: int) -> list[str]:
    found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    # Unlike an address's first member, this keeps the zone of an IPv6 address.
    return list(
        dict.fromkeys(socket.getnameinfo(each[4], socket.NI_NUMERICHOST | socket.NI_NUMERICSERV)[0] for each in found)
    )


async def race[K, T](
    candidates: Sequence[K],
    attempt: Callable[[K], Coroutine[Any, Any, T]],
    discard: Callable[[T], object],
    head_start_seconds: float = HEAD_START_SECONDS,
    *,
    ends_at_failure: bool = False,
) -> T:
    """Returns the first result, and cancels the other attempts.

    `discard` closes a result that came too late.

    The caller limits the time. If all attempts fail, this raises a server's refusal rather than an error of the
    network.
    With `ends_at_failure`, it raises the first failure at once.
    """
    if len(candidates) == 1:
        return await attempt(candidates[0])
    waiting = list(candidates)
    winner = None
    calls: list[asyncio.Task[T]] = []
    pending: set[asyncio.Task[T]] = set()
    try:
        while waiting or pending:
            if waiting:
                calls.append(asyncio.create_task(attempt(waiting.pop(0))))
                pending.add(calls[-1])
            seconds = head_start_seconds if waiting else None
            ended, pending = await asyncio.wait(pending, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
            for call in calls:
                if call in ended and not call.cancelled() and (ends_at_failure or not call.exception()):
                    return (winner := call).result()
        return min(calls, key=lambda call: call.cancelled() or _is_from_network(call.exception())).result()
    finally:
        for call in calls:
            if call is not winner:
                call.cancel()
                call.add_done_callback(lambda late: late.cancelled() or late.exception() or discard(late.result()))


def _is_from_network(error: BaseException | None) -> bool:
    return isinstance(error, OSError) and not isinstance(error, ssl.SSLError)
