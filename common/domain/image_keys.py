"""Which image gets a key that two of them want. The *holder* is the owner's image that has the key now."""

from dataclasses import replace
from typing import TypeVar

from common.domain.image import Image, Upload, stand_in
from common.domain.sentinels import asks_to_replace
from common.errors import KeyTaken

AnyUpload = TypeVar("AnyUpload", bound=Upload)


def admitted(image: Image, holder: Image | None) -> Image:
    """Returns a new image as it is to be stored, or the holder if nothing is."""
    if holder is None:
        return replace(image, replaces=None) if asks_to_replace(image) else image
    if displaces(image, holder):
        # Only a worker that has decoded these bytes can have made a placeholder.
        if image.sha256 == holder.sha256 and holder.kept_placeholder:
            return replace(with_labels(image, holder), replaces=None)
    elif not asks_to_replace(image) or image.sha256 == holder.sha256 or displaces(holder, image):
        return holder
    waiting = replace(image, key=None, wanted_key=image.key, replaces=holder.id)
    return Image.of(waiting, image.renditions or [stand_in(waiting, image.created_at)], image.priority, image.created_at)


def defers_to_waiting(image: Upload, holder: Upload | None) -> bool:
    """Whether an earlier upload that still waits for a copy's key counts as the holder, so that a repeated upload finds it."""
    return holder is not None and displaces(image, holder) and not asks_to_replace(image)


def check_key(image: Upload, holder: Upload | None) -> None:
    """Raises KeyTaken if a new upload has other bytes than the upload that holds its key, and may not replace it."""
    if holder and not (image.copy or holder.copy or asks_to_replace(image)) and image.sha256 != holder.sha256:
        raise KeyTaken(holder.id)


def displaces(image: Upload, holder: Upload) -> bool:
    """An upload wins over a source's copy, once it has proved readable."""
    return image.copy is None and holder.copy is not None


def confirms(image: Upload, holder: Upload) -> bool:
    """Whether an image that may replace the holder has the same bytes. The holder then counts as accepted when that image was."""
    return asks_to_replace(image) and image.sha256 == holder.sha256 and (image.copy is None) == (holder.copy is None)


def takes_key(image: Upload, holder: Upload, *, is_later: bool) -> bool:
    """Whether a replacement that has completed gets the key. `is_later`: it was accepted after the holder."""
    if (image.copy is None) != (holder.copy is None):
        return displaces(image, holder)
    # Each gateway may fetch the same new bytes. The first copy stays, with the sizes that were made from it.
    return is_later and not (image.copy and confirms(image, holder))


def with_labels(image: AnyUpload, holder: Upload | None) -> AnyUpload:
    """Returns the image with the holder's tags unless it has its own, and likewise the metadata, and a copy's focus."""
    if holder is None:
        return image
    focus = image.focus or (holder.focus if holder.copy else None)
    return replace(image, tags=image.tags or holder.tags, metadata=image.metadata or holder.metadata, focus=focus)


def stays_without_key(image: Upload, heir: Upload | None, *, is_in_use: bool) -> bool:
    """Whether an image that loses its key is kept. A copy is kept only if some of the owner's work would go with it.

    `heir`: the image that has the key afterwards. `is_in_use`: the image has a named rendition or a link."""
    labels = (image.tags, image.metadata, image.focus)
    inherited = (heir.tags, heir.metadata, heir.focus) if heir else (None, None, None)
    return image.copy is None or is_in_use or any(own and own != other for own, other in zip(labels, inherited, strict=True))
