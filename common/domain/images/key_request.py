"""Decides what becomes of a new image that asks for a key. image_keys.py explains the terms."""

from dataclasses import dataclass, replace
from typing import Any, cast
from uuid import UUID

from common.domain.images.image import Image, readability_checks
from common.domain.images.image_keys import check_keeps_hidden, displaces, has_same_file, with_labels
from common.domain.images.key_state import Awaits
from common.domain.images.label_checks import check_window, compact
from common.domain.images.same_file import difference
from common.domain.visibility.hiding import bindings_of
from common.errors import KeyTaken


@dataclass(frozen=True, slots=True)
class KeyRequest:
    """An image that isn't stored yet, and what its upload wants if another image has its key.

    Attributes:
        asks_to_replace: The image may replace the holder.
        has_default_steps: The upload named no steps, so a stored image with any renditions will do.
        uncovers: The image needn't hide what the holder does.
        is_private_by_default: The image is private although the upload didn't say so. A stored image stays as it is.
    """

    image: Image
    asks_to_replace: bool
    has_default_steps: bool
    uncovers: bool = False
    is_private_by_default: bool = False

    @property
    def may_follow_waiting(self) -> bool:
        """Whether the image must also be compared with a waiting replacement that has the same file."""
        return self.asks_to_replace and not self.image.is_copy

    def defers_to_waiting(self, holder: Image) -> bool:
        """Whether to compare the image with a waiting upload, if there is one, instead of the copy that holds the key.

        Otherwise, an upload that is sent twice would be stored twice while the first waits to displace the copy.
        """
        return displaces(self.image, holder) and not self.asks_to_replace

    def admitted(self, holder: Image | None, waiting: Image | None) -> Image:
        """Returns the new image with the key, the new image as a replacement, or a stored image that makes it needless.

        `waiting` is the newest replacement with the same file. Look it up only if `may_follow_waiting`.
        The result counts only if `check` passes.
        """
        image = self.image
        if holder is None:
            # A refreshed copy waits even for a free key. A later fetch or a deletion may have freed the key on purpose,
            # which is checked when the copy completes.
            return _as_replacement(image, image.id) if image.is_copy and self.asks_to_replace else image

        latest = _version_to_compare(holder, waiting)
        if not displaces(image, latest) and self._repeats(latest):
            return latest
        may_replace = self.asks_to_replace and not displaces(holder, image)
        if not (may_replace or displaces(image, holder)):
            return holder

        image = _no_more_public_than(holder, image)
        if displaces(image, holder) and image.sha256 == holder.sha256 and holder.kept_placeholder:
            # The copy's placeholder proves that a worker has decoded these bytes, so the upload gets the key at once.
            return with_labels(image, holder)
        return _as_replacement(image, holder.id)

    def check(self, holder: Image, waiting: Image | None) -> None:
        """Checks that the image may have its key. Raises KeyTaken in two cases:

        - The image has other bytes, steps, window or `private` than the holder, and doesn't ask to replace it.
        - The image hides less than the holder. That is refused even with `replace=true`, so that no upload and no
          change at an origin uncovers by accident what somebody has hidden.
        """
        image = self.image
        latest = _version_to_compare(holder, waiting)
        if latest.is_copy and not image.has_original:  # It has no job, at whose end it could take the key.
            raise KeyTaken(
                latest.id, f"A source's copy has this key: the image {latest.id}. Delete it, or choose another key."
            )
        if displaces(latest, image) or (image.is_copy and has_same_file(image, latest)):
            return
        if not displaces(image, latest) and self._repeats(latest):
            self._check_window_of_repeat(latest)
            self._check_privacy_of_repeat(latest)
            return

        may_replace = self.asks_to_replace or latest.is_copy
        if not self.uncovers and (may_replace or image.sha256 == latest.sha256):
            check_keeps_hidden(image, latest)
            check_keeps_hidden(image, holder)
        if may_replace:
            return
        if image.sha256 != latest.sha256:
            raise KeyTaken(latest.id)
        raise KeyTaken(
            latest.id,
            f"The image {latest.id} has this key and this file, but {difference(image, latest)}. "
            "Send replace=true to make a new version, or choose another key.",
        )

    def confirms(self, stored: Image) -> bool:
        """Whether the upload asks to replace the stored image with that image's own file.

        The stored image then stays, and counts as if it had been accepted just now. So an older replacement that is
        still waiting can't take the key afterwards.
        """
        return self.asks_to_replace and has_same_file(self.image, stored)

    def relabelled(self, confirmed: Image) -> Image | None:
        """Returns the image that the upload `confirms` with the upload's labels, or None if that changes nothing."""
        if self.image.is_copy:
            return None
        changed = replace(confirmed, **self._labels_for(confirmed))
        # The metadata is compared as JSON, because True equals 1 in Python.
        is_unchanged = changed == confirmed and compact(changed.metadata) == compact(confirmed.metadata)
        return None if is_unchanged else changed

    def _labels_for(self, stored: Image) -> dict[str, Any]:
        """Returns the labels that the upload has stated, without a `private` that would change nothing."""
        labels = self.image.stated_labels()
        if self.is_private_by_default or bool(self.image.private) == bool(stored.private):
            labels.pop("private", None)
        return labels

    def _repeats(self, stored: Image) -> bool:
        """Whether the stored image has the same file and size, and all renditions that the upload asks for."""
        if self.image.sha256 != stored.sha256 or self.image.size_to_keep != stored.size_to_keep:
            return False
        return self.has_default_steps or difference(self.image, stored) is None

    def _check_window_of_repeat(self, stored: Image) -> None:
        """Refuses a repeated upload whose window would be dropped, because the stored image stays as it is."""
        window = self.image.window.inheriting(stored.window)
        if self.asks_to_replace:
            check_window(window)
        elif window != stored.window:
            raise KeyTaken(
                stored.id,
                f"The image {stored.id} has this key and this file, but another public_from or public_until. "
                "Send replace=true, or PATCH that image.",
            )

    def _check_privacy_of_repeat(self, stored: Image) -> None:
        """Refuses a repeated upload whose `private` would be dropped."""
        if not self.asks_to_replace and "private" in self._labels_for(stored):
            raise KeyTaken(
                stored.id,
                f"The image {stored.id} has this key and this file, but {'is' if stored.private else 'is not'} "
                "private. Send replace=true, or PATCH that image.",
            )


def _version_to_compare(holder: Image, waiting: Image | None) -> Image:
    """Returns the image that a new upload is compared with, which is usually the holder.

    A waiting replacement counts instead if it gives the holder's file new steps, or hides something. Otherwise a
    repeated upload would undo those steps, only because it came before a worker had finished.
    """
    if waiting is None:
        return holder
    brings_new_steps = waiting.sha256 == holder.sha256 and not holder.is_copy
    return waiting if brings_new_steps or bindings_of(waiting) else holder


def _no_more_public_than(holder: Image, image: Image) -> Image:
    """Lets the image inherit the window and `private` at once, because its links work before it has the key.

    Raises InvalidParameter if the window would end before it starts.
    """
    window = image.window.inheriting(holder.window)
    check_window(window)
    if holder.private and image.private is None:
        image = replace(image, private=True)
    return image.with_window(window)


def _as_replacement(image: Image, replaced_id: UUID) -> Image:
    replacement = replace(image, key_state=Awaits(cast(str, image.key)), replaces=replaced_id, own_version=0)
    renditions = image.renditions or readability_checks(replacement, image.created_at)
    return Image.of(replacement, renditions, image.priority, image.created_at)
