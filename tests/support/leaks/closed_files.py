"""Says which files a path remembers as closed, and which files `import` and `push` must skip."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

Resource = dict[str, Any]
Images = dict[str, Resource]
# An image key, and the hash of a file.
KeyedFile = tuple[str, str]


def holders_of(images: Images) -> Images:
    """Returns the images that have a key, by that key."""
    return {image["key"]: image for image in images.values() if image["key"]}


def _last_key(image: Resource) -> str | None:
    return image["key"] or image["trashed_key"] or image["former_key"]


@dataclass
class ClosedFiles:
    """The files that were closed at each path.

    Attributes:
        recorded: The files that a path must remember.
        doubtful: The files that a path may remember, because the rules don't say.
        discarded: The hashes of the files that the account has only in its trash, or had when that was emptied.
        _keys: The image keys that each image has had.
    """

    recorded: set[KeyedFile] = field(default_factory=set)
    doubtful: set[KeyedFile] = field(default_factory=set)
    discarded: set[str] = field(default_factory=set)
    _keys: dict[str, set[str]] = field(default_factory=dict)

    def purge_by_force(self, key: str) -> None:
        self.discarded -= {sha256 for each, sha256 in self.recorded | self.doubtful if each == key}
        self.recorded = {each for each in self.recorded if each[0] != key}
        self.doubtful = {each for each in self.doubtful if each[0] != key}

    def update(self, before: Images, after: Images, was_guarded: Callable[[Resource], bool]) -> None:
        """Follows one operation. `was_guarded`: an image hid something, was closed, or its window had an end."""
        holders = holders_of(after)
        for key, former in holders_of(before).items():
            self._keys.setdefault(former["id"], set()).add(key)
            if key in holders and holders[key]["id"] == former["id"]:
                continue
            if was_guarded(former):
                self.recorded.add((key, former["sha256"]))
            elif not former["is_copy"]:
                self._end((key, former["sha256"]))
        for image in after.values():
            if image["id"] in before and not image["is_copy"]:
                self._follow(before[image["id"]], image)
        # A plain, public upload that is deleted has published its file, even if a version of that goes to the trash.
        for key, former in holders_of(before).items():
            if former["id"] not in after and not former["is_copy"] and not was_guarded(former):
                self._end((key, former["sha256"]))

        uploads = [image for image in after.values() if not image["is_copy"]]
        self.discarded |= {image["sha256"] for image in uploads if image["trashed"]}
        self.discarded -= {image["sha256"] for image in uploads if not image["trashed"]}

    def _follow(self, old: Resource, new: Resource) -> None:
        file = _last_key(new), new["sha256"]
        if new["trashed"] and not old["trashed"]:
            self.recorded.add(file)
            self.doubtful |= {(key, new["sha256"]) for key in self._keys.get(new["id"], ())}
        elif new["key"] and new["key"] != old["key"]:
            self._end(file)
        elif old["trashed"] and not new["trashed"] and file in self.recorded:  # it is an earlier version again
            self.recorded.remove(file)
            self.doubtful.add(file)

    def _end(self, file: KeyedFile) -> None:
        self.recorded.discard(file)
        self.doubtful.discard(file)
