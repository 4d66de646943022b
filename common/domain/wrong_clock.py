"""Limits the harm of a clock that is far ahead, or that was."""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Self

MAX_AHEAD = timedelta(days=1)
MAX_GAP = timedelta(weeks=1)
PAUSE = timedelta(days=1)
CHECK_CLOCK = (
    "If this machine's date is wrong, correct it before then. If the server was only switched off, do nothing."
)


def is_far_ahead(stored: datetime, now: datetime) -> bool:
    """Returns whether the time of a past event is so far in the future that a wrong clock must have written it."""
    return stored - now > MAX_AHEAD


@dataclass(frozen=True, slots=True)
class RetentionClock:
    """The times by which retention notices that the clock has jumped.

    `ran_at`: when retention and the trash last ran. `paused_at`: when a gap was first noticed since then.
    """

    ran_at: datetime
    paused_at: datetime | None = None

    def at(self, now: datetime) -> Self:
        """Returns the state at that time.

        Only the first gap starts a pause, so a server that rarely runs still deletes.
        """
        return replace(self, paused_at=(self.paused_at or now) if now - self.ran_at > MAX_GAP else None)

    def pause_reason(self, now: datetime) -> str | None:
        """Returns why nothing may be deleted now, or None.

        A pause ends early if the clock is corrected.
        """
        paused_at = self.at(now).paused_at
        if paused_at is None or now >= paused_at + PAUSE or is_far_ahead(paused_at, now):
            return None
        return (
            f"the clock is {(now - self.ran_at).days} days past the last cleanup on {self.ran_at:%Y-%m-%d}, "
            f"so retention and the trash delete nothing until {paused_at + PAUSE:%Y-%m-%d %H:%M} UTC"
        )
