"""Keeps an import from bringing back a picture that is in the trash.

The service itself refuses the upload of a file that was closed at its key, or that the account has only in its trash.
This module covers the other cases: a file without a key whose twin is outside the trash, and a file that isn't uploaded
because another picture has taken its key since.
"""

import asyncio

from cli.moving.importing.entry import Removed
from image_processor_client import AsyncClient


class Trash:
    """The trash of the importing account. `owner` is that of `Importer`. If it `is_ignored`, every check passes."""

    def __init__(self, client: AsyncClient, owner: str | None, *, is_ignored: bool) -> None:
        self._client = client
        self._owner = owner
        self._is_ignored = is_ignored
        self._lock = asyncio.Lock()
        self._keyless_ids_by_sha256: dict[str, str] | None = None

    async def check_at_key(self, key: str, sha256: str) -> None:
        """Looks in the trash for this file from this key. Raises Removed if it is there."""
        if self._is_ignored:
            return
        async for image in self._client.images(owner=self._owner, sha256=sha256, trashed=True):
            if key in (image["trashed_key"], image["former_key"]):
                raise _removed(image["id"])

    async def check_keyless(self, sha256: str) -> None:
        """Looks in the trash for this file as an image without a key. Raises Removed if it is there.

        The first call lists the whole trash, which saves a request for each new file.
        """
        if self._is_ignored:
            return
        async with self._lock:
            if self._keyless_ids_by_sha256 is None:
                self._keyless_ids_by_sha256 = {
                    image["sha256"]: image["id"]
                    async for image in self._client.images(owner=self._owner, trashed=True)
                    if not (image["trashed_key"] or image["former_key"])
                }
        if image_id := self._keyless_ids_by_sha256.get(sha256):
            raise _removed(image_id)


def _removed(image_id: str) -> Removed:
    return Removed(f"This file is in the trash, as the image {image_id}. Restore that image, or add --include-closed.")
