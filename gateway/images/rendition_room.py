"""Makes room for a new rendition in an image that has reached its maximum number of renditions.

The oldest pictures that only links use are *freed*, which means removed. A link contains its steps, so its next
visitor has the picture made again. freeing.py says which pictures could be made again.
"""

from collections import Counter
from dataclasses import dataclass
from enum import Enum

from common.domain.images.freeing import RenderLimits, is_within_limits, may_be_freed
from common.domain.images.image_edit import ImageEdit, check_room_for_name
from common.domain.images.page_names import page_processings
from common.domain.images.rendition import AskedBy, Rendition
from common.errors import RemakePending, TooManyRenditions


class KeepReason(Enum):
    """Why a picture can't be freed. The value is part of an error message, which a link's visitors can read."""

    NAMED = "named, or asked for by the upload"
    UNFINISHED = "still being made"
    STEPS = "kept for links, because of hidden faces, a crop to faces, a font, a plugin or another watermark"
    LIMITS = "kept for links, because today's limits wouldn't allow them again"
    FILES = "kept for links, because the original or a watermark is lost or damaged"


@dataclass(frozen=True, slots=True, kw_only=True)
class RoomRequest:
    """A new rendition that needs room.

    Attributes:
        name: The name that the rendition is to get, if any.
        current_limits: The limits within which a freed picture would have to be made again.
        has_face_models: Workers can find faces.
        has_intact_files: The original and the new rendition's watermarks are neither lost nor damaged.
    """

    rendition: Rendition
    name: str | None
    max_renditions: int
    current_limits: RenderLimits
    has_face_models: bool
    has_intact_files: bool


def pictures_to_free(edit: ImageEdit, request: RoomRequest) -> list[Rendition]:
    """Returns the renditions that have to go for the new one. Raises TooManyRenditions if too few can."""
    if edit.upload.is_trashed:
        return []
    names = edit.names
    if request.name is not None:
        check_room_for_name(names, request.name, request.rendition.processing, request.max_renditions)
        names = names | {request.name: request.rendition.processing}
    excess = len(edit.renditions) + 1 - len(page_processings(names)) - request.max_renditions
    exists_already = edit.with_processing(request.rendition.processing) is not None
    if excess <= 0 or exists_already:
        return []
    return _oldest_freeable(edit, excess, request)


def _oldest_freeable(edit: ImageEdit, count: int, request: RoomRequest) -> list[Rendition]:
    """Returns the `count` oldest renditions that can be freed. Raises TooManyRenditions if there are fewer."""
    named_processings = set(edit.names.values())
    freeable = []
    kept_counts: Counter[KeepReason] = Counter()
    for rendition in sorted(edit.renditions.values(), key=lambda each: each.made_at or each.updated_at):
        reason = _reason_to_keep(edit, rendition, named_processings, request)
        if reason:
            kept_counts[reason] += 1
            continue
        freeable.append(rendition)
        if len(freeable) == count:
            return freeable

    soon_freeable = len(freeable) + kept_counts[KeepReason.UNFINISHED]
    raise _image_full_error(kept_counts, request.max_renditions, may_pass=soon_freeable >= count)


def make_room(edit: ImageEdit, request: RoomRequest) -> None:
    """Frees the pictures that `pictures_to_free` returns.

    If any is freed, the edit also asks for the new rendition's quota, so that the store can refuse the whole edit.
    """
    for rendition in pictures_to_free(edit, request):
        edit.more_bytes = request.rendition.expected_bytes
        _free(edit, rendition)


def free_oldest(edit: ImageEdit, count: int, request: RoomRequest | None) -> None:
    """Frees so many pictures, after a change of pages has left their old ones without a name.

    Raises TooManyRenditions. Without a `request`, the caller expected no old pictures, and this raises RemakePending.
    """
    if count <= 0:
        return
    if request is None:
        raise RemakePending
    for rendition in _oldest_freeable(edit, count, request):
        _free(edit, rendition)


def _free(edit: ImageEdit, rendition: Rendition) -> None:
    if rendition.asked_by is AskedBy.LINK:
        edit.free(rendition)  # the image doesn't list it, so its version and ETag stay
    else:
        edit.drop(rendition)


def _reason_to_keep(
    edit: ImageEdit, picture: Rendition, named_processings: set[str], request: RoomRequest
) -> KeepReason | None:
    """Returns why the picture can't be freed, or None if it can."""
    decides_status = picture.asked_by is AskedBy.UPLOAD and picture.result is None
    if picture.is_first or decides_status or picture.processing in named_processings:
        return KeepReason.NAMED
    if picture.failure:  # a failed rendition has no picture, so freeing it loses nothing
        return None
    if not may_be_freed(picture.processing, request.rendition.processing, has_face_models=request.has_face_models):
        return KeepReason.STEPS
    if not is_within_limits(edit.upload, picture, request.current_limits):
        return KeepReason.LIMITS
    if not request.has_intact_files:
        return KeepReason.FILES
    if picture.result is None or picture.remake:
        return KeepReason.UNFINISHED
    return None


def _image_full_error(kept_counts: Counter[KeepReason], max_renditions: int, *, may_pass: bool) -> TooManyRenditions:
    """Returns the error for a full image. `may_pass` says that there will be room once unfinished pictures are done."""
    counts = "; ".join(f"{kept_counts[reason]} {reason.value}" for reason in KeepReason if kept_counts[reason])
    advice = "Try again in a moment." if may_pass else "Delete a named one, or upload the picture again."
    error = TooManyRenditions(
        f"An image may have {max_renditions} renditions, and this one is full. These can't give way: {counts}. {advice}"
    )
    error.may_pass = may_pass
    return error
