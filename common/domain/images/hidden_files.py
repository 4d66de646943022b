"""Keeps a file out of an account, after a takedown, or after `hide` has replaced it with a redacted picture.

The rule goes by the file's hash and its owner, so no move or deletion of an image changes it. It also binds the
account's sources, which don't show that file from an origin under any path.
"""

from dataclasses import dataclass
from datetime import datetime
from typing import Self
from uuid import UUID

from common.domain.images.image import Original, Upload
from common.errors import FileHidden

HIDDEN_FILES = "/api/v1/hidden-files"
LONGEST_REASON = 1000
# The owner of a record that has outlasted its account.
ERASED_OWNER = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class HiddenFile:
    """A file that must not come back.

    Attributes:
        image_id: The image that it was recorded for, which may be deleted by now. A file that a source only sends
            unchanged has no image, and gets an id of its own.
        sha256: None if the file was deleted before revision 0058. Then the image is the file's redacted copy. Any
            replacement of that copy could be the file, so all are refused.
        size_bytes: None if the file was deleted before revision 0064. A file that a source sends unchanged is hashed
            only if it has this size.
        key: The image key at which a takedown has ended the file. No file of an origin is shown at that path.
        binds_all: An admin has taken the file down, so it binds the sources of every account. It then outlasts the
            erasure of its own account, with ERASED_OWNER, and without its key and reason.
        is_takedown: No image of the file is public, even before it has reached the trash. False before revision 0073.
        created_at: None if it was recorded before revision 0064.
    """

    image_id: UUID
    owner: str
    sha256: str | None
    size_bytes: int | None = None
    key: str | None = None
    reason: str | None = None
    binds_all: bool = False
    is_takedown: bool = False
    created_at: datetime | None = None

    @classmethod
    def of(cls, image: Original, now: datetime) -> Self:
        return cls(
            image_id=image.id, owner=image.owner, sha256=image.sha256, size_bytes=image.size_bytes, created_at=now
        )


def check_not_hidden_file(hidden_file: HiddenFile | None) -> None:
    """Raises FileHidden if the store has found a record that forbids a file."""
    if hidden_file is None:
        return
    if hidden_file.sha256:
        raise FileHidden(
            f"This file was taken down, or shows an area that was hidden, as the image {hidden_file.image_id}. "
            "Use another file, such as the redacted copy. "
            f"To show it again on purpose, the owner first sends DELETE {HIDDEN_FILES}/{hidden_file.image_id}."
        )
    raise FileHidden(
        f"The image {hidden_file.image_id} has a hidden area, and any replacement could show it again. "
        f"To replace it on purpose, the owner first sends DELETE {HIDDEN_FILES}/{hidden_file.image_id}."
    )


def comes_back(before: Upload, after: Upload) -> bool:
    """Whether a change could publish an image: it leaves the trash, or gets another key."""
    is_restored = before.is_trashed and not after.is_trashed
    return is_restored or after.key not in (None, before.key)
