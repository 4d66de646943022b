"""Decides which waiting request goes next."""

from collections import OrderedDict
from collections.abc import Callable

from common.domain.accounts.payer import Payer
from gateway.admission.clock import now
from gateway.admission.losses import Losses


class FairQueue[Request]:
    """Payers take turns, and each payer's requests keep their order.

    With `losses`, a payer's newest request goes first while its oldest would probably be lost.
    """

    def __init__(self, losses: Losses | None) -> None:
        self._losses = losses
        # Each request with the time of its arrival.
        self._queues: dict[Payer, OrderedDict[Request, float]] = {}
        self._ahead: dict[Payer, dict[Request, None]] = {}

    def add(self, payer: Payer, request: Request, *, goes_ahead: bool = False) -> None:
        """Queues a request.

        One that `goes_ahead` passes all of its payer that don't.
        """
        self._queues.setdefault(payer, OrderedDict())[request] = now()
        if goes_ahead:
            self._ahead.setdefault(payer, {})[request] = None

    def remove(self, payer: Payer, request: Request) -> None:
        del self._queues[payer][request]
        if payer in self._ahead:
            self._ahead[payer].pop(request, None)
        if not self._queues[payer]:
            del self._queues[payer]
            self._ahead.pop(payer, None)

    def renew(self, payer: Payer, request: Request) -> None:
        """Makes a request the newest, if the newest goes first."""
        if self._prefers_newest(payer):
            self._queues[payer][request] = now()
            self._queues[payer].move_to_end(request)

    def oldest(self, payer: Payer) -> Request | None:
        return next(iter(self._queues.get(payer, ())), None)

    def choose(self, is_ready: Callable[[Payer], bool], load_of: Callable[[Payer], int]) -> Request | None:
        """Returns the next request of the ready payer with the least load.

        Payers with equal loads alternate.
        """
        payer = min(filter(is_ready, self._queues), key=load_of, default=None)
        if payer is None:
            return None
        # Moves the payer to the end, because `min` takes the first of equals.
        queue = self._queues[payer] = self._queues.pop(payer)
        candidates = self._ahead.get(payer) or queue
        return next(reversed(candidates) if self._prefers_newest(payer) else iter(candidates))

    def _prefers_newest(self, payer: Payer) -> bool:
        oldest_arrival = next(iter(self._queues[payer].values()))
        return self._losses is not None and self._losses.is_at_risk(payer, now() - oldest_arrival)
