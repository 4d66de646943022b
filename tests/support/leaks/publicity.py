"""Says which images are public.

This part of the model follows what the owner has asked for. It believes the service's windows only where those are
narrower, because that shows nothing to anybody.
"""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import NamedTuple

from tests.support.leaks.closed_files import Images, Resource, holders_of

# What a request says about a window's edges, or about `private`.
Edges = dict[str, str | bool | None]

# The edges lie so far off that no window opens or closes during a search.
PAST_START = "2001-01-01T00:00:00Z"
PAST_END = "2002-01-01T01:00:00+01:00"
FUTURE_START = "2090-01-01T00:00:00-05:00"
FUTURE_END = "2091-01-01T00:00:00Z"


class Window(NamedTuple):
    """When an image is public. A private one never is."""

    public_from: str | None = None
    public_until: str | None = None
    private: bool = False

    @property
    def is_open(self) -> bool:
        if self.private:
            return False
        now = datetime.now(UTC)
        has_begun = self.public_from is None or datetime.fromisoformat(self.public_from) <= now
        return has_begun and (self.public_until is None or now < datetime.fromisoformat(self.public_until))

    def inheriting(self, earlier: Window) -> Window:
        return Window(
            self.public_from or earlier.public_from,
            self.public_until or earlier.public_until,
            self.private or earlier.private,
        )

    def narrowed(self, other: Window) -> Window:
        starts = filter(None, [self.public_from, other.public_from])
        ends = filter(None, [self.public_until, other.public_until])
        return Window(
            max(starts, key=datetime.fromisoformat, default=None),
            min(ends, key=datetime.fromisoformat, default=None),
            self.private or other.private,
        )


def _changed_part(window: Window, before: Window) -> Window:
    """The owner may have published an earlier version by itself. Only a new closing of the same kind ends that."""
    has_same_times = window._replace(private=False) == before._replace(private=False)
    times = Window() if has_same_times else window
    return times._replace(private=window.private and not before.private)


class HiddenFile(NamedTuple):
    """A file that a takedown or `hide` has recorded. Only a takedown blocks a path, and ends the file's uploads."""

    record_id: str
    sha256: str
    is_takedown: bool
    blocked_key: str | None = None


@dataclass
class Publicity:
    """The owner's windows, takedowns and trash.

    Attributes:
        hidden_files: The records that the owner hasn't lifted.
        _asked_edges: The edges that the owner has set since the last update, by image.
        _ended: The images that must not be public, although the owner's list doesn't have them in the trash.
    """

    hidden_files: list[HiddenFile] = field(default_factory=list)
    _images: Images = field(default_factory=dict)
    _windows: dict[str, Window] = field(default_factory=dict)
    _asked_edges: dict[str, Edges] = field(default_factory=dict)
    _ended: set[str] = field(default_factory=set)

    def window_of(self, image_id: str) -> Window:
        return self._windows.get(image_id, Window())

    def set_window(self, image_id: str, edges: Edges) -> None:
        self._asked_edges[image_id] = edges

    def end(self, image_id: str) -> None:
        """Demands that an image isn't public, until the owner restores it from the trash."""
        self._ended.add(image_id)

    def end_with_versions(self, image: Resource) -> None:
        uploads = [each for each in self._images.values() if not each["trashed"] and not each["is_copy"]]
        self._ended |= {each["id"] for each in uploads if image["key"] and each["former_key"] == image["key"]}
        self.end(image["id"])

    def take_down(self, record_id: str, sha256: str, key: str | None) -> None:
        self.hidden_files.append(HiddenFile(record_id, sha256, is_takedown=True, blocked_key=key))
        for image in self._images.values():
            if image["sha256"] == sha256 and not image["is_copy"]:
                self.end_with_versions(image)

    def lift(self, sha256: str) -> None:
        self.hidden_files = [each for each in self.hidden_files if each.sha256 != sha256]

    def update(self, images: Images) -> None:
        """Takes in the owner's images as they are after an operation."""
        before = holders_of(self._images)
        holders = holders_of(images)
        old_windows = {key: (holder["id"], self.window_of(holder["id"])) for key, holder in before.items()}
        for key, former in before.items():
            if former["id"] in images and images[former["id"]]["trashed"] and key not in holders:
                self.end_with_versions(former)
            elif key in holders and not holders[key]["is_copy"]:
                heir_id = holders[key]["id"]
                self._windows[heir_id] = self.window_of(heir_id).inheriting(self.window_of(former["id"]))
        for image_id, edges in self._asked_edges.items():
            self._windows[image_id] = self.window_of(image_id)._replace(**edges)
        self._asked_edges = {}

        for image in images.values():
            self._narrow(image["id"], Window(image["public_from"], image["public_until"], image["private"]))
        for key in before.keys() & holders.keys():
            old_id, old_window = old_windows[key]
            window = self.window_of(holders[key]["id"])
            if old_id == holders[key]["id"]:
                window = _changed_part(window, old_window)
            for image in images.values():
                if image["former_key"] == key and not image["key"] and not image["trashed"]:
                    self._narrow(image["id"], window)
        self._ended -= {image["id"] for image in images.values() if image["trashed"]}
        self._images = images

    def _narrow(self, image_id: str, window: Window) -> None:
        self._windows[image_id] = self.window_of(image_id).narrowed(window)

    def is_public(self, image_id: str) -> bool:
        image = self._images.get(image_id)
        if image is None or image["trashed"] or image_id in self._ended:
            return False
        is_taken_down = any(each.is_takedown and each.sha256 == image["sha256"] for each in self.hidden_files)
        return not is_taken_down and self.window_of(image_id).is_open

    def blocks(self, key: str, sha256: str) -> bool:
        """Whether this file of the origin is hidden, or its path is blocked."""
        return any(each.sha256 == sha256 or each.blocked_key == key for each in self.hidden_files)
