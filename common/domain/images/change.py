"""A change of what a caller says about an image.

That is its file name, labels and key, and whether it is in the trash.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any
from uuid import UUID

from common.domain.images import key_moves
from common.domain.images.focus_followers import Room
from common.domain.images.image import Image, Upload
from common.domain.images.key_state import EarlierVersion
from common.domain.images.label_checks import check_window, checked_metadata, compact
from common.domain.images.window import Window
from common.errors import ImageChanged, PreconditionFailed


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """What a caller wants to change about an image.

    `filename` replaces the image's, unless it is None. `labels`: those to change, as `Labels.relabelled` takes them.
    `key` counts only with `sets_key`, because None removes it. `trashed`: None leaves that as it is.
    `hold`: sets or ends the image's own hold. The store does that, because it concerns earlier versions too.
    `versions`: the image must have one of them; None means any. `is_readable`: a worker has read the image's file.
    `is_for_current`: the image must not be an earlier version.
    `overwrites`: an upload that has the new key loses it, and becomes an earlier version.
    `uncovers`: the image needn't hide what that upload does.
    `room`: the limits for crops that follow a new focus.
    `closed_marks`: the watermarks that those crops may not draw again.
    """

    filename: str | None = None
    labels: Mapping[str, Any] = field(default_factory=dict)
    key: str | None = None
    sets_key: bool = False
    trashed: bool | None = None
    hold: bool | None = None
    versions: frozenset[int] | None = None
    is_for_current: bool = False
    is_readable: bool = False
    overwrites: bool = False
    uncovers: bool = False
    room: Room = field(default_factory=Room)
    closed_marks: frozenset[UUID] = frozenset()

    @property
    def may_change_key(self) -> bool:
        return self.sets_key or self.trashed is not None

    @property
    def sets_window(self) -> bool:
        return any(name in self.labels for name in Window._fields)

    @property
    def may_concern_versions(self) -> bool:
        return self.hold is not None or self.may_change_key or self.sets_window or "private" in self.labels

    @property
    def may_pin(self) -> bool:
        """Whether it gives a label a value or sets a hold, which pins a source's copy."""
        return bool(self.hold) or any(self.labels.values())

    def replaces(self, holder: Image) -> bool:
        """Whether the image is to take its new key from this one, which becomes an earlier version."""
        return self.overwrites and holder.key == self.key and not holder.is_copy

    def succeeding(self, image: Image, holder: Upload) -> Image:
        """Returns the image with the window of the holder that it replaces, unless it has one or this change sets it.

        It also becomes private if the holder is, unless this change says otherwise. Raises InvalidParameter.
        """
        if holder.private and self.labels.get("private") is None:
            image = replace(image, private=True)
        window = image.window if self.sets_window else image.window.inheriting(holder.window)
        if window != image.window:
            check_window(window)
        return image.with_window(window)

    def applied_to(self, image: Image, now: datetime) -> Image | None:
        """Returns the image with the new values, or None if it has them already.

        Raises PreconditionFailed, and InvalidParameter if the merged metadata is over a limit, a copy would be
        moved, an image that `overwrites` wouldn't get the key, or the image can't have that window.
        """
        if self.versions is not None and image.version not in self.versions:
            raise ImageChanged
        if self.is_for_current and isinstance(image.key_state, EarlierVersion):
            raise PreconditionFailed("It is an earlier version now, and follows the picture that replaced it.")
        changed = image.relabelled(self.labels)
        checked_metadata(changed.metadata)
        if not (changed.private or image.private or image.is_waiting):
            changed = replace(changed, private=image.private)  # None and False differ only for a replacement
        if self.filename:
            changed = replace(changed, filename=self.filename)
        if self.sets_key:
            changed = key_moves.moved(changed, self.key)
        if self.trashed is not None:
            changed = self._with_trash_state(changed, now)
        if changed.window != image.window:
            check_window(changed.window)
        if self.overwrites:
            key_moves.check_has_key(changed)
        # As JSON, because true equals 1 in Python.
        return None if changed == image and compact(changed.metadata) == compact(image.metadata) else changed

    def _with_trash_state(self, image: Image, now: datetime) -> Image:
        if not self.trashed:
            return key_moves.restored(image)
        key_moves.check_may_be_trashed(image)
        return key_moves.trashed(image, now)
