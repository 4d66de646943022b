"""The port to files that users want imported."""

from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager
from typing import NamedTuple, Protocol


class Download(NamedTuple):
    """`size_bytes`: what the server has announced, if anything. `filename`: the end of the path that was asked for."""

    filename: str
    size_bytes: int | None
    chunks: AsyncIterator[bytes]


class Downloader(Protocol):
    """Fetches from the hosts that an operator allows. Only those that are listed by name may be private. That is checked at each
    redirect, for the IP addresses that DNS gives, and the connection goes to one of these."""

    def open(self, url: str, owner: str) -> AbstractAsyncContextManager[Download]:
        """Opens a file for streaming. One time limit covers everything, also the `with` block.

        `owner`: who gave the address. Raises ImportFailed, also if the file breaks off."""
