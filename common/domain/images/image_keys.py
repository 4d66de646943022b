"""Decides which of two images gets a key, such as `products/42.jpg`.

- The *holder* is the owner's image that has the key now.
- A *replacement* is a new image that waits for the key until a worker has completed it. The holder then becomes an
  *earlier version*.
- A *copy* is an image that a source has fetched from its origin. An upload *displaces* a copy: it takes the key
  without `replace=true`, once its file has proved readable.

key_request.py applies these rules to a new image, and key_moves.py to one that is moved, trashed or restored.
"""

from collections.abc import Sequence
from uuid import UUID

from common.domain.images.image import Image, Upload
from common.domain.images.rendition import AskedBy, ImageStatus
from common.domain.steps import Hidden
from common.domain.visibility.hiding import image_hides
from common.domain.visibility.uncovering import uncovered_at_path, uncovered_by_upload
from common.errors import KeyTaken, WouldUncover


def check_keeps_hidden(image: Image, stored: Image) -> None:
    """Checks that the image hides as much as the one whose place it takes. Raises KeyTaken or WouldUncover."""
    if refusal := _refusal_to_uncover(image, stored):
        raise refusal


def _refusal_to_uncover(image: Image, stored: Image) -> KeyTaken | None:
    if _moves_hidden_area(image, stored):
        return KeyTaken(
            stored.id,
            f"The image {stored.id} has this key and this file, and hides an area that was measured at another size. "
            f"Send original_size={stored.width}x{stored.height}, or send uncover=true with areas for the new size.",
        )
    is_same_upload = image.sha256 == stored.sha256 and not stored.is_copy
    if is_same_upload and (step := uncovered_by_upload(image, stored)):
        return KeyTaken(
            stored.id,
            f"The image {stored.id} has this key and this file, and your steps would show what its {step.canonical} "
            "hides. Keep that step and those before it, or send replace=true and uncover=true to show that on purpose.",
        )
    if step := uncovered_at_path(image, stored):
        return WouldUncover(
            stored.id,
            f"The image {stored.id} has this key, and its {step.canonical} hides what yours may show. "
            "Give its first rendition that step and those before it, or send uncover=true if it needs none.",
        )
    return None


def _moves_hidden_area(image: Image, stored: Image) -> bool:
    """Whether both have the same file at different sizes, so that equal steps hide different parts of it."""
    if image.sha256 != stored.sha256 or image.size_to_keep == stored.size_to_keep:
        return False
    return Hidden.AREA in image_hides(stored)


def displaces(image: Upload, holder: Upload) -> bool:
    """Whether the image is an upload and the holder a copy. The upload wins, once it has proved readable."""
    return holder.is_copy and not image.is_copy


def has_same_file(image: Upload, holder: Upload) -> bool:
    """Whether both have the same bytes, and both are uploads or both are copies."""
    return image.sha256 == holder.sha256 and image.is_copy == holder.is_copy


def takes_key(image: Image, holder: Image, *, is_later: bool, may_uncover: bool) -> bool:
    """Whether a replacement that has completed gets the key.

    Args:
        is_later: It was accepted after the holder. That doesn't count between two copies, so the caller must have
            checked that the image was fetched later.
        may_uncover: Its upload has said that it needn't hide what the holder does.
    """
    # The holder may have got a hiding step while the image waited.
    if not may_uncover and _refusal_to_uncover(image, holder):
        return False
    if image.is_copy != holder.is_copy:
        return displaces(image, holder)
    if image.is_copy:
        # Each gateway may fetch the same new bytes. The first copy stays, with the sizes that were made from it.
        return not has_same_file(image, holder)
    return is_later


def has_lost_target(image: Upload, holder: Upload | None, accepted_ids: Sequence[UUID]) -> bool:
    """Whether the owner has removed the *target*, the image that this upload was to replace, from the key.

    A retry then gives the upload no key, so that it can't publish a picture where the owner has removed one. A target
    that only gave way to a later version doesn't count as removed.

    `accepted_ids` has those of the `rival_ids` whose images still exist, in the order in which they were accepted.
    """
    if image.is_copy:
        return False
    if holder is None or image.replaces is None:
        return True
    return not _is_or_succeeds(holder, image.replaces, accepted_ids)


def rival_ids(image: Upload, holder: Upload | None) -> set[UUID]:
    """Returns the ids whose order decides about the key: of both images, and of the images that they replace."""
    ids = own_and_replaced_id(image)
    if holder:
        ids |= own_and_replaced_id(holder)
    return ids


def own_and_replaced_id(image: Upload) -> set[UUID]:
    return {image.id, image.replaces} if image.replaces else {image.id}


def _is_or_succeeds(holder: Upload, target_id: UUID, accepted_ids: Sequence[UUID]) -> bool:
    """Whether the holder is the target, or a later version of it.

    Version 3 succeeds version 2 even if it `replaces` version 1, which it does if 2 was still waiting when 3 came.
    """
    if target_id in (holder.id, holder.replaces):
        return True
    if holder.replaces is None or holder.is_copy:
        return False

    # The target is such a version if it came between the holder and the image that the holder replaces. Ids show that
    # order even after an image is deleted, but they follow the gateways' clocks, which may differ. So if the ids say
    # no, the database's order of acceptance is asked too.
    if holder.replaces < target_id < holder.id:
        return True
    chain = [holder.replaces, target_id, holder.id]
    positions = [accepted_ids.index(version) for version in chain if version in accepted_ids]
    return target_id in accepted_ids and positions == sorted(positions)


def is_failed_replacement(image: Image) -> bool:
    """Whether the image is a replacement that has failed, so that new steps or a retry could still give it the key."""
    has_failure = any(each.failure and each.asked_by is AskedBy.UPLOAD for each in image.renditions)
    return image.is_waiting and (has_failure or image.status is ImageStatus.FAILED)


def with_labels[AnyUpload: Upload](image: AnyUpload, holder: Upload | None) -> AnyUpload:
    """Returns the image with the holder's labels wherever it has none.

    A focus points at a part of one picture, so it is inherited only from a copy, or from a holder with the same file.
    """
    if holder is None:
        return image
    return image.inheriting(holder, with_focus=holder.is_copy or holder.sha256 == image.sha256)


def stays_without_key(image: Upload, heir: Upload | None, *, is_in_use: bool) -> bool:
    """Whether an image that loses its key is kept.

    An upload always is. A copy is kept only if the owner would otherwise lose a label, a named rendition or a link.

    Args:
        heir: The image that has the key afterwards.
        is_in_use: The image has a named rendition or a link.
    """
    return image.copy is None or is_in_use or image.is_pinned_by_labels(heir)


def may_have_given_up_key(image: Upload) -> bool:
    """Whether the image once replaced another, but no longer has any tie to a key, as after a move to no key."""
    return image.replaces is not None and image.key_state.key is None
