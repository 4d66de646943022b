"""The ports to addresses that users give: to call them, and to import their files."""

from collections.abc import AsyncIterator, Mapping
from contextlib import AbstractAsyncContextManager
from typing import NamedTuple, Protocol


class ResponseHead(NamedTuple):
    """The names of the `headers` are in lower case."""

    status: int
    headers: Mapping[str, str]


class WebClient(Protocol):
    """Calls addresses that users gave, and keeps them out of this network.

    An address has to begin with `https`, and its host has to be public. That is checked at each connection, for every
    IP address that DNS gives, and the connection goes to one of these. Hosts that an operator has listed may also be
    private and use `http`. Redirects aren't followed.
    """

    def check(self, url: str) -> None:
        """Checks the address as far as is possible without a DNS lookup, and raises AddressRefused if it is refused."""

    async def post(self, url: str, headers: Mapping[str, str], body: bytes, owner: str) -> ResponseHead:
        """Returns the response's status and headers, and reads no more of it.

        Sends no headers but these and what HTTP needs.

        `owner`: who gave the address. A server that takes much computing delays only this owner's calls.
        Raises AddressRefused, and NoResponse if there is none within a limited time. A DNS lookup or TLS handshake ends
        first.
        """


class Download(NamedTuple):
    """A file that is being downloaded.

    `size_bytes`: what the server has announced, if anything. `filename`: the end of the path that was asked for.
    """

    filename: str
    size_bytes: int | None
    chunks: AsyncIterator[bytes]


class Downloader(Protocol):
    """Fetches from the hosts that an operator allows.

    Only those that are listed by name may be private. That is checked at each redirect, for the IP addresses that DNS
    gives, and the connection goes to one of these.
    """

    def open(self, url: str, owner: str) -> AbstractAsyncContextManager[Download]:
        """Opens a file for streaming.

        One time limit covers everything, also the `with` block.

        `owner`: who gave the address. Raises ImportFailed, also if the file breaks off.
        """


def declared_bytes(head: ResponseHead) -> int | None:
    """Returns the response's Content-Length, if it has one."""
    declared = head.headers.get("content-length", "")
    # The parser allows 64 bits, after any number of zeros.
    return int(declared[-20:]) if declared.isdecimal() else None
