"""The port to the keys that owners give their images.

common/domain/images/image_keys.py decides which image gets a key.
"""

from typing import Protocol
from uuid import UUID

from common.domain.images.image import Image, Upload


class ImageKeyStore(Protocol):
    async def by_key(self, owner: str, key: str) -> Upload | None:
        """Returns the owner's image with this key, without reading its renditions."""

    async def versions(self, owner: str, key: str, limit: int, *, trashed: bool) -> list[Upload]:
        """Returns up to `limit` of the owner's uploads that have lost this key or wait for it, the newest first.

        With `trashed`, also those in the trash, and those that had the key when they were trashed.
        """

    async def trashed_with(self, image_id: UUID) -> list[Image]:
        """Returns the earlier versions that are in the trash because this image was trashed or deleted."""

    async def earlier_versions(self, image: Image) -> list[Upload]:
        """Returns the uploads that are earlier versions of this image, also those in the trash, the oldest first."""

    async def waiting_uploads(self, owner: str, key: str) -> list[Upload]:
        """Returns the owner's uploads that are to replace the image with this key, also those that have failed."""

    async def waiting_copies(self, owner: str, key: str) -> list[Upload]:
        """Returns the owner's copies that take this key once a worker has decoded them."""

    async def mark_linked(self, image_id: UUID) -> bool:
        """Records that a link to a copy was issued, or that the copy is a watermark.

        Returns False if the image is gone.
        """

    async def is_pinned(self, image_id: UUID) -> bool:
        """Returns whether `discard_copy` would keep this copy."""

    async def discard_copy(self, image_id: UUID) -> Image | None:
        """Marks a copy as deleted, due now, and returns it.

        Returns None if the image is gone, or isn't a copy.

        A copy with tags, metadata, a focus, a named rendition, or a link that was issued or served is only retired.
        A concurrent call that pins it either keeps the copy or finds no image.
        """
