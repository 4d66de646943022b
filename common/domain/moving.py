"""What happens to keys when a stored image is moved, trashed or restored."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import datetime
from uuid import UUID

from common.domain import image_keys
from common.domain.image import Image, Upload
from common.domain.rendition import ImageStatus
from common.errors import InvalidParameter, KeyTaken

_A_COPY = "this image is a source's copy, which follows the file at its origin. Change that file, or delete the copy"


def own_key(image: Upload) -> str | None:
    """Returns the key that the image has, or gets back when it is restored."""
    return image.key or image.trashed_key


def moved(image: Image, key: str | None) -> Image:
    """Returns the image under another key, or without one. A waiting replacement then replaces nothing. Raises InvalidParameter."""
    if key == (own_key(image) or image.wanted_key):
        return image
    if image.is_copy:
        raise InvalidParameter("key", _A_COPY)
    image = replace(image, wanted_key=None, former_key=None)
    return replace(image, trashed_key=key) if image.is_trashed else replace(image, key=key)


def trashed(image: Image, now: datetime) -> Image:
    """Returns the image in the trash. Raises InvalidParameter.

    A waiting replacement becomes an earlier version, so that it doesn't take the key when it completes."""
    if image.is_trashed:
        return image
    if image.is_copy:
        raise InvalidParameter("trashed", _A_COPY)
    former_key = image.wanted_key or image.former_key
    return replace(image, key=None, wanted_key=None, former_key=former_key, trashed_key=image.key, trashed_at=now)


def restored(image: Image) -> Image:
    return replace(image, key=own_key(image), trashed_key=None, trashed_at=None)


def has_been_read(image: Image) -> bool:
    """Whether the image shows that a worker has decoded its file."""
    return image.kept_placeholder is not None or any(each.result for each in image.renditions)


def check_arrival(image: Image, holder: Image, *, is_move: bool, has_owners_work: bool, is_readable: bool) -> None:
    """Checks that a moved or restored image may take the key from its holder, which is then deleted. Raises KeyTaken.

    The holder must be a source's copy without the owner's work, and the image's file must be readable. As with uploads, a failed
    image doesn't displace a copy, unless it is getting its own key back. `is_readable`: the caller knows that the file is
    readable."""
    if not image_keys.displaces(image, holder):
        why = "Move or delete that image"
    elif has_owners_work:
        why = "It is a source's copy with labels, a focus, renditions or links of yours. Delete it"
    elif not (is_readable or has_been_read(image)) or (is_move and image.status is ImageStatus.FAILED):
        why = "It is a source's copy, and your image has failed or hasn't proved readable. Upload a good file under this key"
    else:
        return
    raise KeyTaken(holder.id, f"The image {holder.id} has this key. {why}, or choose another key.")


def earlier_versions(image: Upload, replaced: Sequence[Upload], others: Iterable[Upload]) -> set[UUID]:
    """Returns which of the images that have lost a key were versions of `image`. `others` also have that key as their `own_key`.

    A deleted version breaks the chain of `replaces`. So a replacement also gets the versions that lead to no other image."""
    own, ids = _related([image], replaced), {each.id for each in replaced}
    return ids & own if image.replaces is None else ids - (_related(others, replaced) - own)


def _related(images: Iterable[Upload], replaced: Sequence[Upload]) -> set[UUID]:
    """Returns the ids that `replaces` links to these images, in either direction."""
    links: dict[UUID, list[UUID]] = {}
    for each in replaced:
        if each.replaces:
            links.setdefault(each.id, []).append(each.replaces)
            links.setdefault(each.replaces, []).append(each.id)
    found: set[UUID] = set()
    unvisited = [one for image in images for one in (image.id, image.replaces) if one]
    while unvisited:
        if (one := unvisited.pop()) not in found:
            found.add(one)
            unvisited += links.get(one, [])
    return found
