"""The *window* is the time in which an image is public. Its *edges* are its start and its end."""

from datetime import datetime
from typing import NamedTuple


class Window(NamedTuple):
    """An image is public from `public_from` on, and no longer at `public_until`. None leaves that side open."""

    public_from: datetime | None = None
    public_until: datetime | None = None

    @property
    def has_edges(self) -> bool:
        return self != ALWAYS

    def contains(self, time: datetime) -> bool:
        has_begun = self.public_from is None or self.public_from <= time
        has_ended = self.public_until is not None and self.public_until <= time
        return has_begun and not has_ended

    def stays_open(self, time: datetime) -> bool:
        """Whether the image is public at that time, and ever after."""
        return self.contains(time) and self.public_until is None

    def next_edge(self, time: datetime) -> datetime | None:
        """Returns when the image next becomes public or stops being so, or None if that never happens."""
        return min((edge for edge in self if edge and edge > time), default=None)

    def narrows(self, earlier: Window) -> bool:
        """Whether this window leaves out a time that the earlier one had."""
        starts_later = self.public_from and (earlier.public_from is None or self.public_from > earlier.public_from)
        ends_sooner = self.public_until and (earlier.public_until is None or self.public_until < earlier.public_until)
        return bool(starts_later or ends_sooner)

    def inheriting(self, earlier: Window) -> Window:
        """Returns the window with the earlier one's edges wherever it has none."""
        return Window(self.public_from or earlier.public_from, self.public_until or earlier.public_until)


ALWAYS = Window()


def earliest(*edges: datetime | None) -> datetime | None:
    """Returns the first of these times. None stands for never."""
    return min(filter(None, edges), default=None)
