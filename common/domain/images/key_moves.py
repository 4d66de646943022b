"""Decides what happens to keys when an owner moves an image to another key, trashes it or restores it.

image_keys.py explains the terms *holder*, *replacement*, *earlier version* and *copy*.
"""

from dataclasses import replace
from datetime import datetime

from common.domain.images.image import Image, Upload
from common.domain.images.image_keys import check_keeps_hidden
from common.domain.images.key_state import (
    Awaits,
    EarlierVersion,
    Holds,
    InTrash,
    Superseded,
    Trashed,
    TrashedVersion,
    Unkeyed,
    holding,
)
from common.domain.images.rendition import ImageStatus
from common.errors import InvalidParameter, KeyTaken

_COPY_REFUSAL = (
    "this image is a source's copy, which follows the file at its origin. Change that file, or take the copy down"
)


def moved(image: Image, key: str | None) -> Image:
    """Returns the image under another key, or without one.

    If the image is a waiting replacement, it stops waiting. Raises InvalidParameter for a copy.
    """
    state = image.key_state
    present_key = None if isinstance(state, EarlierVersion) else state.key
    if key == present_key:
        return image
    if image.is_copy:
        raise InvalidParameter("key", _COPY_REFUSAL)
    return replace(image, key_state=Trashed(key, state.at) if isinstance(state, InTrash) else holding(key))


def check_has_key(image: Upload) -> None:
    """Checks that a move with `replace` has really given the image the key. Raises InvalidParameter otherwise."""
    if image.is_trashed:
        raise InvalidParameter("replace", 'the image has to come out of the trash. Send "trashed": false too')
    if image.is_waiting:
        raise InvalidParameter(
            "replace", "this image already waits for the key, and gets it when it completes. If it has failed, retry it"
        )


def check_overwrite(image: Image, holder: Image, *, uncovers: bool) -> None:
    """Checks that a moved image may make the holder an earlier version, as an upload of it could. Raises KeyTaken."""
    if image.status is ImageStatus.FAILED:
        raise KeyTaken(
            holder.id,
            f"The image {holder.id} has this key, and an image that has failed can't replace it. "
            "Retry yours, or choose another key.",
        )
    if not uncovers:
        check_keeps_hidden(image, holder)


def succeeding(image: Image, holder: Upload | None) -> Image:
    """Returns a moved image as the holder's successor, so that the holder counts among its earlier versions."""
    if image.replaces or holder is None or holder.is_copy:
        return image
    return replace(image, replaces=holder.id)


def check_may_be_trashed(image: Image) -> None:
    """Raises InvalidParameter for a copy, because the next visitor would fetch its file again."""
    if image.is_copy and not image.is_trashed:
        raise InvalidParameter("trashed", _COPY_REFUSAL)


def trashed(image: Image, now: datetime) -> Image:
    """Returns the image in the trash.

    A waiting replacement becomes an earlier version, so that it doesn't take the key when it completes.

    An earlier version may be in the trash already, because it went there with the holder. Trashing it explicitly cuts
    that tie, so it stays in the trash when the holder is restored.
    """
    match image.key_state:
        case Unkeyed() | Holds():
            return replace(image, key_state=Trashed(image.key, now))
        case Awaits(key) | Superseded(key):
            return replace(image, key_state=TrashedVersion(key, now))
        case TrashedVersion(key, at):
            return replace(image, key_state=TrashedVersion(key, at, holder_id=None))
        case Trashed():
            return image


def restored(image: Image) -> Image:
    """Returns the image out of the trash, with the key that it had."""
    match image.key_state:
        case Trashed(key):
            return replace(image, key_state=holding(key))
        case TrashedVersion(key):
            return replace(image, key_state=Superseded(key))
    return image


def has_been_read(image: Image) -> bool:
    """Whether a worker has decoded the image's file, as a placeholder or a result proves."""
    return image.kept_placeholder is not None or any(each.result for each in image.renditions)


def check_arrival(image: Image, holder: Image, *, is_move: bool, is_pinned: bool, is_readable: bool) -> None:
    """Checks that a moved or restored image may take the key from its holder, which is then deleted.

    The holder must be a copy, and the image's file must be readable. Raises KeyTaken otherwise.

    Args:
        is_move: False for a restore. A failed image may get its own key back, but can't be moved over a copy.
        is_pinned: The holder has labels, named renditions or links of the owner's.
        is_readable: The caller knows that the image's file is readable.
    """
    if not holder.is_copy:
        raise _key_taken(holder, "Move or delete that image")
    if is_pinned:
        raise _key_taken(holder, "It is a source's copy with labels, a focus, renditions or links of yours. Delete it")

    has_proved_readable = is_readable or image.is_copy or has_been_read(image)
    is_failed_move = is_move and image.status is ImageStatus.FAILED
    if is_failed_move or not has_proved_readable:
        raise _key_taken(
            holder,
            "It is a source's copy, and your image has failed or hasn't proved readable. "
            "Upload a good file under this key",
        )


def _key_taken(holder: Image, advice: str) -> KeyTaken:
    return KeyTaken(holder.id, f"The image {holder.id} has this key. {advice}, or choose another key.")
