"""Says where the marker may show.

The model shares no code with the service, and never reads `hides`. From the owner's list of images it takes only their
keys, files and steps, and whether they are in the trash. It remembers what each image has hidden, and demands that
until the owner's explicit word lifts it.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import Enum
from typing import NamedTuple

from tests.support.leaks.publicity import Publicity, Resource


class Marker(Enum):
    """What a stranger must find at a URL."""

    SHOWN = "a picture with the marker"
    COVERED = "a picture without the marker"
    ABSENT = "no picture"


class Hiding(NamedTuple):
    """Where an image must hide the marker: by path, where the product chooses a picture, and in which renditions."""

    by_path: bool = False
    when_chosen: bool = False
    names: frozenset[str] = frozenset()

    def joined(self, other: Hiding) -> Hiding:
        return Hiding(self.by_path or other.by_path, self.when_chosen or other.when_chosen, self.names | other.names)


class Word(NamedTuple):
    """The owner's explicit word that a rendition may change, in one image or else in all."""

    name: str
    image_id: str | None = None


def hides_area(steps: str) -> bool:
    return any(step.startswith("redact:") for step in steps.split("|"))


def hides_marker(steps: str) -> bool:
    return any(step.startswith(("redact:", "blur:", "pixelate:")) for step in steps.split("|"))


def _hiding_by_steps(image: Resource) -> Hiding:
    steps = {name: rendition["processing"] for name, rendition in image["renditions"].items()}
    first = [image["processing"] or "", steps.get(image["rendition"], "")]
    by_path = any(map(hides_marker, first))
    return Hiding(
        by_path=by_path,
        when_chosen=by_path or any(map(hides_area, steps.values())),
        names=frozenset(name for name in steps if hides_marker(steps[name])),
    )


@dataclass
class Model:
    """The owner's uploads, and what they must hide.

    Attributes:
        marked_files: The hashes of the files that have the marker. The copy that `hide` makes isn't among them.
        origin_files: The hashes of the origin's files, by the image keys of their paths.
        used_keys: The image keys that an upload has or once had.
    """

    marked_files: set[str] = field(default_factory=set)
    origin_files: dict[str, str] = field(default_factory=dict)
    used_keys: set[str] = field(default_factory=set)
    images: dict[str, Resource] = field(default_factory=dict)
    publicity: Publicity = field(default_factory=Publicity)
    _hidings: dict[str, Hiding] = field(default_factory=dict)

    def _allow(self, word: Word) -> None:
        """Lifts what the rendition has hidden. `update` then adds what is still hidden by steps."""
        for image_id in [word.image_id] if word.image_id else self.images:
            old = self._hidings[image_id]
            by_path = old.by_path and word.name != self.images[image_id]["rendition"]
            self._hidings[image_id] = Hiding(by_path, by_path, old.names - {word.name})

    def demand(self, image_id: str, hiding: Hiding) -> None:
        """Notes that an image must hide at least this, whatever its steps are."""
        self._hidings[image_id] = hiding.joined(self._hidings.get(image_id, Hiding()))

    def hiding_of(self, image_id: str) -> Hiding:
        return self._hidings[image_id]

    def update(self, images: Iterable[Resource], word: Word | None = None) -> None:
        """Takes in the owner's uploads as they are after an operation."""
        if word:
            self._allow(word)
        now = {image["id"]: image for image in images}
        for image in now.values():
            self._inherit(image)
            self._bind_new_names(image, word)
        for image in now.values():
            self.demand(image["id"], _hiding_by_steps(image))
            names = self._hidings[image["id"]].names.intersection(image["renditions"])
            self._hidings[image["id"]] = self._hidings[image["id"]]._replace(names=names)
        self.images = now
        self.publicity.update(now)
        self.used_keys |= {image["key"] for image in now.values() if image["key"]}

    def _inherit(self, image: Resource) -> None:
        """An image that takes the place of the same file must hide what that did."""
        former = self.holder_of(image["key"]) if image["key"] else None
        if former and former["id"] != image["id"] and former["sha256"] == image["sha256"]:
            self.demand(image["id"], self._hidings[former["id"]])

    def _bind_new_names(self, image: Resource, word: Word | None) -> None:
        """An image that hides something gets no uncovered rendition unasked."""
        before = self.images.get(image["id"])
        if before and self._hidings[image["id"]].when_chosen:
            added = image["renditions"].keys() - before["renditions"].keys() - {word.name if word else None}
            self.demand(image["id"], Hiding(names=frozenset(added)))

    def holder_of(self, key: str) -> Resource | None:
        return next((image for image in self.images.values() if image["key"] == key), None)

    def take_down(self, record_id: str, sha256: str, key: str | None) -> None:
        """Notes a takedown. It also ends the source's copies of the file, and their windows with them."""
        self.publicity.take_down(record_id, sha256, key)
        for origin_key, origin_sha256 in self.origin_files.items():
            if origin_sha256 == sha256:
                self.publicity.forget_copy(origin_key)

    def at_path(self, key: str) -> Marker:
        """Says what an unsigned URL of the whole picture gives."""
        if holder := self.holder_of(key):
            return self._in_picture(holder["id"], is_hidden=self._hidings[holder["id"]].by_path)
        if key in self.origin_files and self.publicity.shows_origins_file(key, self.origin_files[key]):
            return Marker.SHOWN
        return Marker.ABSENT

    def in_chosen_picture(self, image_id: str) -> Marker:
        """Says what a link gives whose steps the product has chosen."""
        return self._in_picture(image_id, is_hidden=self._hidings[image_id].when_chosen)

    def at_new_link(self, image_id: str) -> Marker:
        """Says what a link that the product chooses now gives whenever its image is public."""
        return self._while_public(image_id, is_hidden=self._hidings[image_id].when_chosen)

    def in_rendition(self, image_id: str, name: str) -> Marker:
        return self._in_picture(image_id, is_hidden=name in self._hidings[image_id].names)

    def at_old_link(self, image_id: str, at_first: Marker) -> Marker:
        """Says what a link gives now. It keeps its steps, and works while its image is public."""
        return at_first if self.publicity.is_public(image_id) else Marker.ABSENT

    def _in_picture(self, image_id: str, *, is_hidden: bool) -> Marker:
        if not self.publicity.is_public(image_id):
            return Marker.ABSENT
        return self._while_public(image_id, is_hidden=is_hidden)

    def _while_public(self, image_id: str, *, is_hidden: bool) -> Marker:
        if is_hidden or self.images[image_id]["sha256"] not in self.marked_files:
            return Marker.COVERED
        return Marker.SHOWN
