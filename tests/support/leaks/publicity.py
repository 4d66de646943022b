"""Says which images are public, and which of the origin's files a path may show.

This part of the model never reads a window or a hidden file from the service. It follows what the owner has asked for.
"""

from dataclasses import dataclass, field
from typing import Any, NamedTuple

Resource = dict[str, Any]
Edges = dict[str, str | None]

# The edges lie so far off that no window opens or closes during a search.
PAST_START = "2001-01-01T00:00:00Z"
PAST_END = "2002-01-01T01:00:00+01:00"
FUTURE_START = "2090-01-01T00:00:00-05:00"
FUTURE_END = "2091-01-01T00:00:00Z"


class Window(NamedTuple):
    public_from: str | None = None
    public_until: str | None = None

    @property
    def is_open(self) -> bool:
        return self.public_from != FUTURE_START and self.public_until != PAST_END

    def inheriting(self, earlier: Window) -> Window:
        return Window(self.public_from or earlier.public_from, self.public_until or earlier.public_until)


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
        _copies: The ids of the source's copies that the owner has given a window, by image key.
        _ended: The images that must not be public, although the owner's list doesn't have them in the trash.
        _trashed_files: The hashes of the files that were trashed at each image key.
        _trashed_keys: The image key that each image in the trash has had.
    """

    hidden_files: list[HiddenFile] = field(default_factory=list)
    _images: dict[str, Resource] = field(default_factory=dict)
    _windows: dict[str, Window] = field(default_factory=dict)
    _asked_edges: dict[str, Edges] = field(default_factory=dict)
    _copies: dict[str, str] = field(default_factory=dict)
    _ended: set[str] = field(default_factory=set)
    _trashed_files: dict[str, set[str]] = field(default_factory=dict)
    _trashed_keys: dict[str, str] = field(default_factory=dict)

    def window_of(self, image_id: str | None) -> Window:
        return self._windows.get(image_id, Window())

    def set_window(self, image_id: str, edges: Edges) -> None:
        self._asked_edges[image_id] = edges

    def set_window_of_copy(self, copy: Resource, edges: Edges) -> None:
        self._copies[copy["key"]] = copy["id"]
        self._windows[copy["id"]] = self.window_of(copy["id"])._replace(**edges)

    def end(self, image_id: str) -> None:
        """Demands that an image isn't public, until the owner restores it from the trash."""
        self._ended.add(image_id)

    def own_key(self, image: Resource) -> str | None:
        return image["key"] or self._trashed_keys.get(image["id"])

    def take_down(self, record_id: str, sha256: str, key: str | None) -> None:
        self.hidden_files.append(HiddenFile(record_id, sha256, is_takedown=True, blocked_key=key))
        for image in self._images.values():
            if image["sha256"] == sha256:
                self._ended |= {each["id"] for each in self._with_versions(image)}

    def forget_copy(self, key: str) -> None:
        self._copies.pop(key, None)

    def lift(self, sha256: str) -> None:
        self.hidden_files = [each for each in self.hidden_files if each.sha256 != sha256]

    def purge(self, key: str) -> None:
        self._trashed_files.pop(key, None)

    def update(self, images: dict[str, Resource]) -> None:
        """Takes in the owner's uploads as they are after an operation."""
        before = _holders(self._images)
        holders = _holders(images)
        for key, former in before.items():
            if former["id"] in images and images[former["id"]]["trashed"]:
                self._note_trashing(former)
            elif key in holders:
                self._inherit(holders[key]["id"], former["id"])
        for key, holder in holders.items():
            self._trashed_files.pop(key, None)
            self._inherit(holder["id"], self._copies.pop(key, None))
        for image_id, edges in self._asked_edges.items():
            self._windows[image_id] = self.window_of(image_id)._replace(**edges)
        self._asked_edges = {}
        for image in images.values():
            if image["trashed"]:
                self._ended.discard(image["id"])
                continue
            self._trashed_keys.pop(image["id"], None)
            if not image["key"] and image["former_key"] in holders:
                self._windows[image["id"]] = self.window_of(holders[image["former_key"]]["id"])
        self._images = images

    def _inherit(self, heir_id: str, former_id: str | None) -> None:
        self._windows[heir_id] = self.window_of(heir_id).inheriting(self.window_of(former_id))

    def _note_trashing(self, holder: Resource) -> None:
        trashed = self._with_versions(holder)
        self._trashed_keys[holder["id"]] = holder["key"]
        self._trashed_files[holder["key"]] = {each["sha256"] for each in trashed}
        self._ended |= {each["id"] for each in trashed}

    def _with_versions(self, image: Resource) -> list[Resource]:
        untrashed = [each for each in self._images.values() if not each["trashed"]]
        return [image, *(each for each in untrashed if image["key"] and each["former_key"] == image["key"])]

    def is_public(self, image_id: str) -> bool:
        image = self._images.get(image_id)
        if image is None or image["trashed"] or image_id in self._ended:
            return False
        is_taken_down = any(each.is_takedown and each.sha256 == image["sha256"] for each in self.hidden_files)
        return not is_taken_down and self.window_of(image_id).is_open

    def was_trashed(self, key: str, sha256: str) -> bool:
        return sha256 in self._trashed_files.get(key, ())

    def _refuses(self, key: str, sha256: str) -> bool:
        """Whether this file of the origin is hidden, or was trashed at its path, or that path is blocked."""
        is_hidden = any(each.sha256 == sha256 or each.blocked_key == key for each in self.hidden_files)
        return is_hidden or self.was_trashed(key, sha256)

    def shows_origins_file(self, key: str, sha256: str) -> bool:
        """Whether a path at which the owner has no upload shows this file of the origin."""
        return not self._refuses(key, sha256) and self.window_of(self._copies.get(key)).is_open


def _holders(images: dict[str, Resource]) -> dict[str, Resource]:
    return {image["key"]: image for image in images.values() if image["key"]}
