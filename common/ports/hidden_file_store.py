"""The port to the files that must not come back into an account.

`ImageStore.add` and `ImageStore.change` refuse them, and a waiting replacement with such a file gets no key.
`PathStore` keeps them from sources.
A record outlasts its image. An erasure removes it through AccountStore, unless it is an admin's takedown.
"""

from collections.abc import Sequence
from typing import Protocol
from uuid import UUID

from common.domain.images.hidden_files import HiddenFile


class HiddenFileStore(Protocol):
    async def add_hidden_file(self, hidden_file: HiddenFile) -> None:
        """Stores the record, unless its image has one already."""

    async def hidden_file(self, image_id: UUID) -> HiddenFile | None:
        """Returns the record of this image."""

    async def blocking(self, owner: str, key: str) -> HiddenFile | None:
        """Returns the record of a takedown that has blocked the path of this image key."""

    async def list_hidden_files(self, owner: str | None, *, after: UUID | None, limit: int) -> Sequence[HiddenFile]:
        """Returns the owner's records (None: everybody's) in the order of their image ids, beginning behind `after`."""

    async def remove_hidden_file(self, hidden_file: HiddenFile, *, with_admins: bool = True) -> None:
        """Removes the record, and the owner's others with the same hash. Those that `binds_all` only `with_admins`."""
