"""Keeps an import from showing an area again that `hide` has removed.

Refusals are BadFile.
"""

import asyncio

from cli.hide.marks import MARK_START, hidden_ids
from cli.importing.entry import BadFile, Entry
from image_processor_client import AsyncClient, Image


class HiddenCopies:
    def __init__(self, client: AsyncClient, owner: str | None) -> None:
        self._client = client
        self._owner = owner
        self._listing = asyncio.Lock()
        self._copy_ids: dict[str, str] | None = None

    async def check_keyless(self, entry: Entry, twin: Image | None) -> None:
        """Refuses an export's file without a key if its image was hidden.

        `twin`: a stored image with its bytes.
        """
        if twin and twin["id"] == entry.image_id:
            return
        copy_ids = await self._by_hidden_id()
        ids = [entry.image_id]
        if copy_ids and not twin:
            # An earlier import has given the image another id than the export's.
            ids += [
                each["id"] async for each in self._client.images(owner=self._owner, sha256=entry.sha256, trashed=True)
            ]
        for each in ids:
            if each in copy_ids:
                raise _refusal(copy_ids[each], "import again")

    async def check_original(self, sha256: str) -> None:
        """Refuses a file that `hide` has put into the trash.

        It does so even if its copy has lost the key or is in the trash too.
        """
        async for original in self._client.images(owner=self._owner, sha256=sha256, trashed=True):
            for is_trashed in (False, True):
                async for copy in self._client.images(
                    owner=self._owner, name=MARK_START + original["id"], trashed=is_trashed
                ):
                    if copy["status"] != "failed":
                        raise _refusal(copy["id"], "import again")

    async def _by_hidden_id(self) -> dict[str, str]:
        """Lists the copies only once, because a search by name reads all of the account's images."""
        async with self._listing:
            if self._copy_ids is None:
                named = self._client.images(owner=self._owner, name=MARK_START)
                self._copy_ids = {
                    hidden_id: each["id"]
                    async for each in named
                    if each["status"] != "failed"
                    for hidden_id in hidden_ids(each["filename"])
                }
            return self._copy_ids


def check_replaceable(image: Image | None) -> None:
    """Refuses to give the key of a copy to another file."""
    if image and hidden_ids(image["filename"]):
        raise _refusal(image["id"], "import with --replace")


def _refusal(copy_id: str, then: str) -> BadFile:
    return BadFile(
        f"Skipped, because it could show an area that `hide` has removed from the image {copy_id}. "
        f'To publish it on purpose, rename that image so that its file name has no "{MARK_START}", and {then}.'
    )
