"""Saves a repeated import from fetching the files that haven't changed.

A file isn't fetched if its checksum or its fingerprint is still that of its old image (see `fingerprints.py`).
"""

from http import HTTPStatus

from cli.api.whole_images import with_all_pages
from cli.moving.importing.entry import DownloadFailed, Entry, ImportSource, SilentHost
from cli.moving.importing.options import ImportOptions
from cli.moving.importing.storing.fingerprints import Comparison, Fingerprints
from cli.moving.importing.storing.store_file import FileStorer, OtherPicture
from cli.moving.importing.storing.upload_file import Stored
from image_processor_client import AsyncClient, Image, Refused


class KnownFiles:
    """Passes a file on to `storer` only if it may differ from its old image. See `Importer` for `owner`."""

    def __init__(
        self,
        client: AsyncClient,
        owner: str | None,
        source: ImportSource,
        options: ImportOptions,
        fingerprints: Fingerprints,
        storer: FileStorer,
    ) -> None:
        self._client = client
        self._owner = owner
        self._source = source
        self._options = options
        self._fingerprints = fingerprints
        self._storer = storer
        self._silent_hosts: set[str] = set()

    async def store_unless_known(self, entry: Entry, key: str, old: Image | None) -> Stored:
        """Stores an entry's file. It isn't fetched if its checksum or fingerprint shows that it is there already."""
        # This precedes the download, so a file that changes in between is fetched again in the next run.
        fingerprint = await self._source.fingerprint(entry)
        if not old or self._options.verify or self._options.replace:
            return await self._storer.store(entry, key, old, fingerprint)
        if entry.sha256 == old["sha256"]:
            return Stored(old, "there already")

        comparison = await self._compare_fingerprint(key, old, fingerprint)
        if comparison == "same":
            return Stored(old, "there already")
        if comparison == "new" or not fingerprint:
            return await self._storer.store(entry, key, old, fingerprint)
        return await self._compare_bytes(entry, key, old, fingerprint)

    async def _compare_bytes(self, entry: Entry, key: str, old: Image, fingerprint: str) -> Stored:
        """Looks for a change that nothing suggests. If the file can't be fetched, it counts as there already.

        The old site may be gone by now, or the list's signatures may have expired.
        """
        host = entry.address.partition("//")[2].partition("/")[0]
        if host in self._silent_hosts:
            return _not_compared(old, "Its host didn't respond to an earlier download.")
        try:
            return await self._storer.store(entry, key, old, fingerprint)
        except DownloadFailed as error:
            if isinstance(error, SilentHost):
                self._silent_hosts.add(host)
            return _not_compared(old, str(error))
        except OtherPicture as other:
            if not await self._is_earlier_version(key, other.sha256):
                raise
            self._fingerprints.note(key, old["sha256"], fingerprint)
            return Stored(old, "there already")

    async def _is_earlier_version(self, key: str, sha256: str) -> bool:
        """Returns whether this file had the key, until the owner replaced it."""
        async for image in with_all_pages(self._client, self._client.images(owner=self._owner, sha256=sha256)):
            if image["former_key"] == key:
                return True
        return False

    async def _compare_fingerprint(self, key: str, old: Image, fingerprint: str) -> Comparison:
        """Compares a file's fingerprint with that of its old image.

        If the owner has replaced the imported picture, the replacement inherits its fingerprint. The source has
        nothing new then, so the owner's edit doesn't make every later run fail.
        """
        if not fingerprint:
            return "unknown"
        comparison = self._fingerprints.compare(key, old["sha256"], fingerprint)
        if comparison != "unknown" or not old["replaces"]:
            return comparison
        try:
            earlier = await self._client.get(old["replaces"])
        except Refused as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            return "unknown"
        comparison = self._fingerprints.compare(key, earlier["sha256"], fingerprint)
        if comparison == "same":
            self._fingerprints.note(key, old["sha256"], fingerprint)
        return comparison


def _not_compared(old: Image, reason: str) -> Stored:
    return Stored(old, "there already", f"not compared with the stored picture. {reason}")
