"""Decides how much work a limit lets in.

That is enough to keep the service busy, so that the rest waits where it has cost little.
"""

import heapq
import math

from common.domain.accounts.payer import Payer
from gateway.admission.clock import now
from gateway.admission.shares import Tally

# This much work is let in ahead, at the rate at which work ends.
AHEAD_SECONDS = 0.5
# A request from the queue counts as starting for this long. Otherwise, room for one would let in all that don't work at
# once.
STARTING_SECONDS = 0.25
# Workers have spare processes for further payers, so this many get in beyond the bound.
SPARE_PAYERS = 4
# Work with an estimate is let in up to this sum. A request counts at least MIN_SECONDS, so that is 40 of them at most.
BURST_SECONDS = 2.0
MIN_SECONDS = 0.05


class Burst:
    """Holds up to BURST_SECONDS of work, so that a page's links become jobs together, and get neighbouring turns.

    An estimate can be far too low, as for a plugin's step. So the pace at which the requests end counts too.
    """

    def __init__(self) -> None:
        self._seconds_of: dict[object, float] = {}
        self._last_ended_at: float | None = None
        self._pace_seconds = 0.0

    def try_add(self, request: object, estimated_seconds: float) -> bool:
        """Adds the request if it fits, and returns whether it did."""
        at_least = max(MIN_SECONDS, self._pace_seconds)
        if math.fsum(max(at_least, each) for each in (*self._seconds_of.values(), estimated_seconds)) > BURST_SECONDS:
            return False
        self._seconds_of[request] = estimated_seconds
        return True

    def discard(self, request: object) -> None:
        if self._seconds_of.pop(request, None) is None:
            return
        if not self._seconds_of:
            self._last_ended_at = None
            self._pace_seconds = 0.0
            return
        if self._last_ended_at is not None:
            self._pace_seconds = now() - self._last_ended_at
        self._last_ended_at = now()


class WorkBound:
    """Lets `minimum` requests work at once, and as many more as have ended in the last AHEAD_SECONDS.

    A `burst` may exceed that.

    A request that waits for its client or an origin doesn't work. If it is `starting`, it probably will. That holds
    back only its own payer, because its origin may be stalled.
    """

    def __init__(self, minimum: int) -> None:
        self.minimum = minimum
        self.working = Tally()
        self.starting = Tally()
        self.burst = Burst()
        # A heap with a moment for each request that has just ended. Until then, it raises the bound by one.
        self._raised_until: list[float] = []

    def load_of(self, payer: Payer) -> int:
        return self.working.of[payer] + self.starting.of[payer]

    def has_room_for(self, payer: Payer) -> bool:
        bound = self._bound()
        if not self.load_of(payer):
            return len(self.working.of) + len(self.starting.of) < bound + SPARE_PAYERS
        if self.working.total + self.starting.of[payer] < bound:
            return True
        # A payer below its even share still gets in, so that it doesn't wait for another's slow work.
        return self.load_of(payer) < bound // max(1, len(self.working.of))

    def count_success(self, overdue_seconds: float, *, has_worked: bool) -> None:
        """Lets in more for a while.

        That lasts longer after a slow body or origin, so that the next one arrives in time.
        """
        self._raise_bound(overdue_seconds / 2 + (AHEAD_SECONDS if has_worked else 0))

    def count_false_start(self, seconds: float) -> None:
        """Makes up for a request that counted as starting, but failed before any work, as with a missing file."""
        self._raise_bound(min(seconds, STARTING_SECONDS))

    def _raise_bound(self, seconds: float) -> None:
        heapq.heappush(self._raised_until, now() + seconds)

    def _bound(self) -> int:
        while self._raised_until and self._raised_until[0] <= now():
            heapq.heappop(self._raised_until)
        return self.minimum + len(self._raised_until)
