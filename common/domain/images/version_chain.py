"""Finds an image's earlier versions: the images that had its key until a replacement took it.

Each replacement points at the image that it `replaces`, so the versions form a chain. Several chains may have had the
same key, as when an image is trashed and an unrelated one is uploaded in its place.
"""

from collections.abc import Iterable, Sequence
from uuid import UUID

from common.domain.images.image import Upload
from common.domain.images.image_keys import own_and_replaced_id
from common.domain.images.key_state import TrashedVersion


def earlier_versions(image: Upload, replaced: Sequence[Upload], others: Iterable[Upload]) -> set[UUID]:
    """Returns the ids of the image's earlier versions.

    Args:
        replaced: All images that have lost the image's key to a replacement.
        others: The other images that have that key as their `own_key`.
    """
    trashed_with_image = {version.id for version in replaced if _trashed_with(version) == image.id}
    candidates = {version.id for version in replaced if _trashed_with(version) is None}
    linked_to_image = _linked_ids([image], replaced)
    if image.replaces is None:
        return trashed_with_image | (candidates & linked_to_image)
    # A deleted version breaks the chain of `replaces`. So a replacement gets every version that no other image claims.
    claimed_by_others = _linked_ids(others, replaced) - linked_to_image
    return trashed_with_image | (candidates - claimed_by_others)


def _trashed_with(version: Upload) -> UUID | None:
    return version.key_state.holder_id if isinstance(version.key_state, TrashedVersion) else None


def _linked_ids(images: Iterable[Upload], replaced: Sequence[Upload]) -> set[UUID]:
    """Returns the ids that a chain of `replaces` links to these images, in either direction."""
    neighbours: dict[UUID, list[UUID]] = {}
    for version in replaced:
        if version.replaces:
            neighbours.setdefault(version.id, []).append(version.replaces)
            neighbours.setdefault(version.replaces, []).append(version.id)

    found: set[UUID] = set()
    unvisited = [image_id for image in images for image_id in own_and_replaced_id(image)]
    while unvisited:
        image_id = unvisited.pop()
        if image_id not in found:
            found.add(image_id)
            unvisited += neighbours.get(image_id, [])
    return found
