"""The ports that bound a gateway's request.

They cover slots for its work, a spool for its file, its caller's rate, and its waiting client.

docs/operations/limits.md lists the limits.
"""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol, Self

from common.domain.accounts.erasure import ErasingAccounts
from common.domain.accounts.payer import Payer
from common.observability.timings import Timings
from common.runtime.coalescer import TaskQueue


class Spool(Protocol):
    """Collects and hashes a file.

    Call `write` and `drain` for each chunk, then `finish`. Leaving the `with` block discards it.
    """

    size_bytes: int

    def __enter__(self) -> Self: ...

    def __exit__(self, *_: object) -> None: ...

    @property
    def content(self) -> bytes | Path:
        """The file, after `finish` and within the `with` block."""

    def write(self, chunk: bytes) -> None: ...

    async def drain(self) -> None:
        """Keeps the memory in use bounded.

        Raises Unavailable if the disk is full.
        """

    async def finish(self) -> str:
        """Returns the file's hexadecimal SHA-256.

        Raises Unavailable if the disk is full.
        """


@dataclass(frozen=True, slots=True, kw_only=True)
class ReceivedFile:
    """A finished spool.

    `filename` is as the client sent it.
    """

    spool: Spool
    filename: str | None
    size_bytes: int
    sha256: str

    @property
    def content(self) -> bytes | Path:
        """Read from the spool, so that a request that waits after its upload doesn't keep the bytes."""
        return self.spool.content


class Slots(TaskQueue, Protocol):
    """One limit, which payers share fairly."""

    @property
    def waiting(self) -> int:
        """How many requests wait for a slot."""

    def widen(self, payer: Payer, max_size: int) -> None:
        """Lets the payer hold one more slot, up to `max_size`."""

    def narrow(self, payer: Payer) -> None:
        """Gives the payer its usual number of slots again."""

    def is_free_for(self, payer: Payer) -> bool:
        """Returns whether the payer would get a slot without waiting."""

    def is_held(self) -> bool:
        """Returns whether this task holds a slot."""

    def slot(
        self, payer: Payer, *, was_admitted: bool = False, estimated_seconds: float | None = None
    ) -> AbstractAsyncContextManager[None]:
        """Waits for a slot, and holds it.

        Raises Unavailable if too many wait, or after too long.

        `was_admitted`: an earlier stage of the request has waited here, so this one goes ahead of its payer's others.
        `estimated_seconds`: how long the work keeps a worker busy. While nobody waits, more quick work gets in at once.
        Don't ask for a second slot of the same limit while you hold one: all holders could wait for each other.
        """

    def working(self) -> AbstractContextManager[None]:
        """Says that this task's slot, if it has one, keeps the service busy.

        Leave out a wait for anything that other holders don't need, such as the client, an origin or the broker.
        """


class WorkLimits(Protocol):
    """The slots for each kind of a request's work.

    `reads`, `changes` and `searches` limit queries, `transfers` calls to the object store, and `fetches` calls to
    origins.
    """

    @property
    def reads(self) -> Slots: ...
    @property
    def changes(self) -> Slots: ...
    @property
    def searches(self) -> Slots: ...
    @property
    def transfers(self) -> Slots: ...
    @property
    def fetches(self) -> Slots: ...
    @property
    def signed_fetches(self) -> Slots: ...
    @property
    def unsigned_fetches(self) -> Slots: ...
    @property
    def unsigned_videos(self) -> Slots: ...
    @property
    def files(self) -> Slots: ...
    @property
    def files_of_client(self) -> Slots: ...
    @property
    def path_lookups(self) -> Slots: ...
    @property
    def variant_lookups(self) -> Slots: ...
    @property
    def renders(self) -> Slots: ...
    @property
    def passed_calls(self) -> Slots: ...
    @property
    def new_links(self) -> Slots: ...
    @property
    def waits(self) -> Slots: ...
    @property
    def uploads(self) -> Slots: ...
    @property
    def ticket_uploads(self) -> Slots: ...
    @property
    def erasing(self) -> ErasingAccounts:
        """The accounts whose writes, links and tickets aren't admitted at all."""

    def paid_by(self, payer: Payer) -> AbstractContextManager[object]:
        """Makes each of this task's calls to a store, within the `with` block, take one of the payer's slots.

        Work that must not queue or be refused halfway, such as a change with its audit entry, holds one slot for all
        its calls instead: `async with limits.changes.slot(payer)`.
        """

    def spool(self, payer: Payer, expected_bytes: int | None) -> Spool:
        """Returns an empty spool within the process's memory budget.

        `expected_bytes`: the announced size, if any.
        """

    async def in_thread[T](self, payer: Payer, work: Callable[[], T]) -> T:
        """Runs a function that blocks, once a thread is free for the payer."""


class RateLimiter(Protocol):
    """Limits how many requests a caller may make in a time."""

    async def admit(self, caller: str, cost: int = 1) -> None:
        """Counts a request as `cost` of them.

        Raises RateLimited if it is one too many.
        """

    async def check(self, caller: str, cost: int = 1) -> None:
        """Checks that the caller may make a request, without counting it.

        Raises RateLimited.
        """

    async def charge(self, caller: str, cost: int) -> None:
        """Counts work that is already done, also beyond the limit.

        That debt is at most one more limit, and delays the caller.
        """


class Client(Protocol):
    @property
    def accept(self) -> str:
        """The media types that it takes, written as in an `Accept` header."""

    @property
    def address(self) -> str:
        """Its IPv4 address or IPv6 network, or "" unless the operator has said how to know it."""

    @property
    def timings(self) -> Timings:
        """Where its request notes what it has waited for."""

    async def disconnection(self) -> Exception:
        """Waits until the client disconnects.

        Returns the error that ends its request.
        """
