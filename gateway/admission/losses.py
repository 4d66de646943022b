"""Tells an overload from a mere queue: in an overload, requests that have waited are lost.

Then a payer's newest request goes first, because that client is still there. This is the adaptive LIFO of B. Maurer,
"Fail at Scale" (2015).
"""

import math
from dataclasses import dataclass

from common.domain.accounts.payer import Payer
from gateway.admission.clock import call_later, now

# A loss counts for this long. It must be far below a request's deadline, or passing over the oldest would cause the
# next loss.
LOSS_SECONDS = 3.0
# A payer with few turns has few losses. So a loss also counts for this many of its turns, but at most for
# MAX_LOSS_SECONDS.
LOSS_TURNS = 6
MAX_LOSS_SECONDS = 30.0
# Clients with the same timeout leave after waits that differ by up to this much.
MARGIN_SECONDS = 1.0


@dataclass(slots=True)
class _Loss:
    waited_seconds: float
    happened_at: float
    turns_since: int = 0


class Losses:
    """Remembers each payer's recent loss with the longest wait, for at least `seconds`."""

    def __init__(self, seconds: float = LOSS_SECONDS) -> None:
        self._seconds = seconds
        self._longest: dict[Payer, _Loss] = {}

    def note_departure(self, payer: Payer, waited_seconds: float) -> None:
        known = self._recent(payer)
        if known is None or waited_seconds + MARGIN_SECONDS >= known.waited_seconds:
            loss = self._longest[payer] = _Loss(waited_seconds, now())
            call_later(MAX_LOSS_SECONDS, self._forget, payer, loss)

    def note_refusal(self, payer: Payer) -> None:
        """Notes that the limit has dropped a waiting request, which can happen to a client with any timeout."""
        self.note_departure(payer, math.inf)

    def note_turn(self, payer: Payer) -> None:
        if loss := self._longest.get(payer):
            loss.turns_since += 1

    def is_at_risk(self, payer: Payer, waited_seconds: float) -> bool:
        """Returns whether a request that has waited this long would probably be lost too.

        It wouldn't if it came well after the loss, or if its client has outlasted all who left. So visitors who give up
        don't starve a site's build.
        """
        loss = self._recent(payer)
        if loss is None:
            return False
        came_later = now() - waited_seconds > loss.happened_at + self._seconds
        has_outlasted = waited_seconds > loss.waited_seconds + MARGIN_SECONDS
        return not (came_later or has_outlasted)

    def _recent(self, payer: Payer) -> _Loss | None:
        loss = self._longest.get(payer)
        return loss if loss and (now() < loss.happened_at + self._seconds or loss.turns_since < LOSS_TURNS) else None

    def _forget(self, payer: Payer, loss: _Loss) -> None:
        if self._longest.get(payer) is loss:
            del self._longest[payer]
