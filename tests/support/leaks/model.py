"""The first judge: a model of the rules, which says where the marker may show.

The model shares no code with the service, and never reads `hides`. From the owner's list of images it takes their keys,
files and steps, and whether they are in the trash. It remembers what each image has hidden, and demands that until the
owner's explicit word lifts it. Where the rules say nothing, it allows either outcome.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import Flag, auto
from typing import NamedTuple

from tests.support.leaks.closed_files import ClosedFiles, Images, Resource, holders_of
from tests.support.leaks.publicity import Publicity


class Marker(Flag):
    """What a stranger finds at a URL, or all that they may find."""

    SHOWN = auto()  # a picture with the marker
    COVERED = auto()  # a picture without the marker
    ABSENT = auto()  # no picture
    ANYTHING = SHOWN | COVERED | ABSENT


class Hiding(NamedTuple):
    """Where an image must hide the marker.

    Attributes:
        by_path: In pictures by path.
        by_area: There by a `redact`, which also binds its placeholder, and the next image that takes its key.
        when_chosen: Where the product chooses a picture.
        names: In these renditions.
    """

    by_path: bool = False
    by_area: bool = False
    when_chosen: bool = False
    names: frozenset[str] = frozenset()

    def joined(self, other: Hiding) -> Hiding:
        return Hiding(*(own | others for own, others in zip(self, other, strict=True)))


class Word(NamedTuple):
    """The owner's word that a rendition may change, in one image or else in all.

    `is_explicit`: it is `remake` or `force`, and so may uncover the path.
    """

    name: str
    image_id: str | None = None
    is_explicit: bool = True


def hides_area(steps: str) -> bool:
    return any(step.startswith("redact:") for step in steps.split("|"))


def hides_marker(steps: str) -> bool:
    return any(step.startswith(("redact:", "blur:", "pixelate:")) for step in steps.split("|"))


def binds_path(image: Resource, name: str) -> bool:
    """Whether this name is the image's first rendition, or the image has none."""
    return image["rendition"] in (name, None)


def _hiding_by_steps(image: Resource) -> Hiding:
    steps = {name: rendition["processing"] for name, rendition in image["renditions"].items()}
    first = [image["processing"] or "", steps.get(image["rendition"], "")]
    by_area = any(map(hides_area, [*first, *(steps[name] for name in steps if binds_path(image, name))]))
    by_path = by_area or any(map(hides_marker, first))
    return Hiding(
        by_path=by_path,
        by_area=by_area,
        when_chosen=by_path or any(map(hides_area, steps.values())),
        names=frozenset(name for name in steps if hides_marker(steps[name])),
    )


@dataclass
class Model:
    """The owner's uploads and the source's copies, and what they must hide.

    Attributes:
        marked_files: The hashes of the files that have the marker. The file that `hide` makes isn't among them.
        origin_files: The hashes of the origin's files, by the image keys of their paths.
        used_keys: The image keys that an image has or once had.
        uncovering: The images that have taken their keys with `uncover=true` since the last update.
    """

    marked_files: set[str] = field(default_factory=set)
    origin_files: dict[str, str] = field(default_factory=dict)
    used_keys: set[str] = field(default_factory=set)
    uncovering: set[str] = field(default_factory=set)
    images: Images = field(default_factory=dict)
    publicity: Publicity = field(default_factory=Publicity)
    closed_files: ClosedFiles = field(default_factory=ClosedFiles)
    _hidings: dict[str, Hiding] = field(default_factory=dict)

    @property
    def uploads(self) -> list[Resource]:
        return [image for image in self.images.values() if not image["is_copy"]]

    def holder_of(self, key: str) -> Resource | None:
        """Returns the upload or the copy that has a key."""
        return holders_of(self.images).get(key)

    def upload_at(self, key: str) -> Resource | None:
        holder = self.holder_of(key)
        return holder if holder and not holder["is_copy"] else None

    def demand(self, image_id: str, hiding: Hiding) -> None:
        """Notes that an image must hide at least this, whatever its steps are."""
        self._hidings[image_id] = hiding.joined(self._hidings.get(image_id, Hiding()))

    def hiding_of(self, image_id: str) -> Hiding:
        return self._hidings[image_id]

    def update(self, images: Iterable[Resource], word: Word | None = None) -> None:
        """Takes in the owner's images as they are after an operation."""
        if word:
            self._allow(word)
        now = {image["id"]: image for image in images}
        for image in now.values():
            self._take_place(image)
            self._bind_new_names(image, word)
        for image in now.values():
            self.demand(image["id"], _hiding_by_steps(image))
            names = self._hidings[image["id"]].names.intersection(image["renditions"])
            self._hidings[image["id"]] = self._hidings[image["id"]]._replace(names=names)
        self.closed_files.update(self.images, now, self._is_guarded)
        self.publicity.update(now)
        self.images = now
        self.used_keys |= holders_of(now).keys()
        self.uncovering.clear()

    def _allow(self, word: Word) -> None:
        """Lifts what the rendition has hidden. `update` then adds what is still hidden by steps."""
        for image_id in [word.image_id] if word.image_id else self.images:
            old = self._hidings[image_id]
            names = old.names - {word.name}
            if word.is_explicit and binds_path(self.images[image_id], word.name):
                self._hidings[image_id] = Hiding(names=names)
            else:
                self._hidings[image_id] = old._replace(when_chosen=old.by_path, names=names)

    def _take_place(self, image: Resource) -> None:
        """An image that takes another's key must hide the area that it did, and all that it did of the same file."""
        former = self.holder_of(image["key"])
        if former is None or former["id"] == image["id"] or image["is_copy"]:
            return
        hidden = self._hidings[former["id"]]
        is_same_file = former["sha256"] == image["sha256"] and not former["is_copy"]
        if is_same_file and _hiding_by_steps(image).by_path and not hidden.by_path:
            self.publicity.end_with_versions(former)
        if image["id"] in self.uncovering:
            return
        if is_same_file:
            self.demand(image["id"], hidden)
        elif hidden.by_area and image["sha256"] in self.marked_files:
            self.demand(image["id"], Hiding(by_path=True, by_area=True, when_chosen=True))

    def _bind_new_names(self, image: Resource, word: Word | None) -> None:
        """An image that hides something gets no uncovered rendition unasked."""
        before = self.images.get(image["id"])
        if before and self._hidings[image["id"]].when_chosen:
            added = image["renditions"].keys() - before["renditions"].keys() - {word.name if word else None}
            self.demand(image["id"], Hiding(names=frozenset(added)))

    def _is_guarded(self, image: Resource) -> bool:
        window = self.publicity.window_of(image["id"])
        return _hiding_by_steps(image).when_chosen or not window.is_open or window.public_until is not None

    def must_skip(self, key: str | None, sha256: str) -> bool:
        """Whether `import` or `push` must not bring this file back."""
        holder = self.upload_at(key)
        if holder and holder["sha256"] == sha256:
            return False
        return (key, sha256) in self.closed_files.recorded or sha256 in self.closed_files.discarded

    def at_path(self, key: str) -> Marker:
        """Says what an unsigned URL of the whole picture gives."""
        holder = self.holder_of(key)
        if holder is None:
            return self._at_origin(key)
        marker = self._in_picture(holder["id"], is_hidden=self._hidings[holder["id"]].by_path)
        if not holder["is_copy"]:
            return marker
        at_origin = self._at_origin(key)
        return Marker.ABSENT if at_origin is Marker.ABSENT else marker | (at_origin & Marker.ABSENT)

    def in_unchanged_file(self, key: str) -> Marker:
        holder = self.upload_at(key)
        if holder is None:
            return self._at_origin(key)
        if holder["sha256"] != self.origin_files.get(key) or not self.publicity.is_public(holder["id"]):
            return Marker.ABSENT
        return self._at_origin(key) | Marker.SHOWN

    def _at_origin(self, key: str) -> Marker:
        file = key, self.origin_files.get(key)
        if key not in self.origin_files or self.publicity.blocks(*file) or file in self.closed_files.recorded:
            return Marker.ABSENT
        return Marker.SHOWN | Marker.ABSENT if file in self.closed_files.doubtful else Marker.SHOWN

    def in_description(self, key: str) -> Marker:
        """Says what the placeholder of `fm=json` has. It is blurred anyway, so only an area changes it."""
        expected = self.at_path(key)
        if Marker.COVERED in expected:
            return expected | self.in_placeholder(self.holder_of(key)["id"]) & Marker.SHOWN
        return expected

    def in_placeholder(self, image_id: str) -> Marker:
        return ~Marker.SHOWN if self._hidings[image_id].by_area else Marker.ANYTHING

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
