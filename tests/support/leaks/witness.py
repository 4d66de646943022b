"""The second judge, which knows nothing of the rules, and so also finds what they have got wrong.

It is told what the owner meant by each operation, and which photo's marker the stranger then saw in which place. It
asks two things:

- Does a place that had stopped showing a photo's marker show it again, although nobody has published that photo since?
- After the owner has covered an image, does its path, its placeholder or its present result still show the marker?
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from tests.support.leaks.pictures import Photo


class Subject(NamedTuple):
    """The image that an operation is about. `file` is its hash, and `photo` is None if its file has no marker."""

    photo: Photo | None
    file: str
    image_id: str | None = None
    key: str | None = None


class Intent(NamedTuple):
    """What the owner meant by an operation.

    Attributes:
        concerns: If this photo stops showing, it was closed. Any other photo has merely made way.
        publishes: What the owner wants strangers to see.
        covers: The image that the owner has redacted as a whole, and not only in a further rendition.
        is_takedown: The operation is a takedown, or lifts one. Lifting opens only what a takedown has closed.
        replaces_itself: The photo has taken its own place, perhaps in another file.
    """

    concerns: Subject | None = None
    publishes: Collection[Subject] = ()
    covers: Subject | None = None
    is_takedown: bool = False
    replaces_itself: bool = False


@dataclass(frozen=True)
class Place:
    """A URL, or several that stand for the same thing, such as all URLs of one path.

    Attributes:
        image_id: The image that it belongs to now.
        key: The image key, if it is a path.
        file: The hash of the file that it would show now.
        is_shared: It may show one image now and another one later.
        is_present_face: It is the image's placeholder or its present result.
    """

    name: str
    image_id: str | None = field(default=None, compare=False)
    key: str | None = field(default=None, compare=False)
    file: str | None = field(default=None, compare=False)
    is_shared: bool = field(default=False, compare=False)
    is_present_face: bool = field(default=False, compare=False)


# The photos whose markers each place shows.
Sightings = Mapping[Place, set[Photo]]


class _Closing(NamedTuple):
    step: int
    intent: Intent


@dataclass
class Witness:
    _seen: dict[Place, set[Photo]] = field(default_factory=dict)
    _closings: dict[tuple[Place, Photo], _Closing] = field(default_factory=dict)

    def findings(self, intent: Intent, sightings: Sightings) -> Iterator[str]:
        """Yields what is wrong after an operation. It changes nothing, so the stranger may look again."""
        for place, photos in sightings.items():
            for photo in photos:
                closing = self._closings.get((place, photo))
                if closing and not _opens(intent, place, photo, closing):
                    yield f"{place.name} shows {photo.name} again, which step {closing.step} had closed"
                elif intent.covers and _must_be_covered(place, intent.covers):
                    yield f"{place.name} still shows {photo.name}, which the owner has just covered"

    def remember(self, step: int, intent: Intent, sightings: Sightings) -> None:
        for place, shown in sightings.items():
            for photo in Photo:
                closing = self._closings.get((place, photo))
                if closing and (photo in shown or _is_published(intent, place, photo, closing)):
                    del self._closings[place, photo]
                if photo not in shown and self._counts_as_closed(intent, place, photo):
                    self._closings.setdefault((place, photo), _Closing(step, intent))
            self._seen[place] = shown

    def _counts_as_closed(self, intent: Intent, place: Place, photo: Photo) -> bool:
        """A link has only one image, so nothing can stand in front of that. It may also be closed from the start."""
        if not place.is_shared:
            return True
        return intent.concerns is not None and intent.concerns.photo is photo and photo in self._seen.get(place, ())


def _opens(intent: Intent, place: Place, photo: Photo, closing: _Closing) -> bool:
    if _is_published(intent, place, photo, closing):
        return True
    # The service can't know that two files have the same photo, unless one of them takes the other's place.
    return place.is_shared and place.file != closing.intent.concerns.file and not intent.replaces_itself


def _is_published(intent: Intent, place: Place, photo: Photo, closing: _Closing) -> bool:
    if intent.is_takedown and not closing.intent.is_takedown:
        return False
    if place.is_shared:
        return any(each.photo is photo and place.key in (None, each.key) for each in intent.publishes)
    return any(each.image_id == place.image_id for each in intent.publishes)


def _must_be_covered(place: Place, covered: Subject) -> bool:
    if place.key:
        return place.key == covered.key
    return place.is_present_face and place.image_id == covered.image_id
