"""Decides which waiting request goes next."""

from collections import OrderedDict
from collections.abc import Callable
from typing import Generic, TypeVar

from gateway.admission.clock import now
from gateway.admission.losses import Losses

Request = TypeVar("Request")


class FairQueue(Generic[Request]):
    """Accounts take turns, and each account's requests keep their order.

    With `losses`, an account's newest request goes first while its oldest would probably be lost.
    """

    def __init__(self, losses: Losses | None) -> None:
        self._losses = losses
        # Each request with the time of its arrival.
        self._queues: dict[str, OrderedDict[Request, float]] = {}
        self._ahead: dict[str, dict[Request, None]] = {}

    def add(self, account: str, request: Request, *, goes_ahead: bool = False) -> None:
        """Queues a request.

        One that `goes_ahead` passes all of its account that don't.
        """
        self._queues.setdefault(account, OrderedDict())[request] = now()
        if goes_ahead:
            self._ahead.setdefault(account, {})[request] = None

    def remove(self, account: str, request: Request) -> None:
        del self._queues[account][request]
        if account in self._ahead:
            self._ahead[account].pop(request, None)
        if not self._queues[account]:
            del self._queues[account]
            self._ahead.pop(account, None)

    def renew(self, account: str, request: Request) -> None:
        """Makes a request the newest, if the newest goes first."""
        if self._prefers_newest(account):
            self._queues[account][request] = now()
            self._queues[account].move_to_end(request)

    def oldest(self, account: str) -> Request | None:
        return next(iter(self._queues.get(account, ())), None)

    def choose(self, is_ready: Callable[[str], bool], load_of: Callable[[str], int]) -> Request | None:
        """Returns the next request of the ready account with the least load.

        Accounts with equal loads alternate.
        """
        account = min(filter(is_ready, self._queues), key=load_of, default=None)
        if account is None:
            return None
        # Moves the account to the end, because `min` takes the first of equals.
        queue = self._queues[account] = self._queues.pop(account)
        candidates = self._ahead.get(account) or queue
        return next(reversed(candidates) if self._prefers_newest(account) else iter(candidates))

    def _prefers_newest(self, account: str) -> bool:
        oldest_arrival = next(iter(self._queues[account].values()))
        return self._losses is not None and self._losses.is_at_risk(account, now() - oldest_arrival)
