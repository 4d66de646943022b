"""Matches an export's equal files without a key to the images that an earlier run made of them."""

from collections import defaultdict, deque
from collections.abc import Hashable, Iterable, Sequence
from typing import Any

from cli.moving.importing.entry import Entry
from image_processor_client import LinkedImage


class Twins:
    """The images without a key that have the same original. Each stands for one file at most.

    `stored`: those that were there before this run, oldest first. `added_tags`: those of --tag, which don't count.
    """

    def __init__(self, stored: Sequence[LinkedImage], added_tags: Sequence[str]) -> None:
        self._added_tags = added_tags
        self._count = len(stored)
        self._matched: set[str] = set()
        self._oldest_first = deque(stored)
        self._by_labels: defaultdict[Hashable, deque[LinkedImage]] = defaultdict(deque)
        for each in stored:
            image = each["image"]
            self._by_labels[self._labels(image["filename"], image["metadata"], image["tags"])].append(each)

    def find(self, entry: Entry) -> LinkedImage | None:
        """Returns the image of an entry, or None if it has to be uploaded."""
        alike = self._first_free(self._by_labels.get(self._labels(entry.filename, entry.metadata, entry.tags), deque()))
        if alike or self._count < entry.twin_count:
            return alike
        # All twins are there, so other labels only mean that somebody has changed them.
        return self._first_free(self._oldest_first)

    def note(self, image_id: str, *, is_new: bool) -> None:
        """Notes that an image stands for a file now."""
        if is_new:
            self._count += 1
        else:
            self._matched.add(image_id)

    def _first_free(self, images: deque[LinkedImage]) -> LinkedImage | None:
        while images and images[0]["image"]["id"] in self._matched:
            images.popleft()
        return images[0] if images else None

    def _labels(self, filename: str, metadata: dict[str, Any], tags: Iterable[str]) -> Hashable:
        return filename, _frozen(metadata), frozenset([*self._added_tags, *tags])


def _frozen(value: Any) -> Hashable:
    """Makes a JSON value hashable. Its text wouldn't do, because 1 and 1.0 are equal."""
    if isinstance(value, dict):
        return frozenset((name, _frozen(member)) for name, member in value.items())
    if isinstance(value, list):
        return tuple(map(_frozen, value))
    scalar: Hashable = value
    return scalar
