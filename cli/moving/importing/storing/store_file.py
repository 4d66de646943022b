"""Fetches a file, and decides by its bytes what to do with it.

The image that has the file's key is its *old image*. Without one, the file is uploaded. With one, the file is there
already if the bytes are the same; otherwise it fails, or replaces the old image with --replace. A file that was trashed
or taken down is skipped.
"""

import asyncio
from http import HTTPStatus
from pathlib import Path
from uuid import uuid4

from cli.moving.importing.entry import BadFile, DownloadFailed, Entry, ImportSource
from cli.moving.importing.exports.manifest import sha256_of
from cli.moving.importing.options import ImportOptions
from cli.moving.importing.storing.fingerprints import Fingerprints
from cli.moving.importing.storing.trash import Trash
from cli.moving.importing.storing.upload_file import Stored, Uploader
from cli.moving.push.find_files import format_of, missing_option_message
from common.errors import Unreadable
from image_processor_client import AsyncClient, Image, Refused


class OtherPicture(BadFile):
    """The file with the checksum `sha256` isn't that of the image which has its key."""

    def __init__(self, old: Image, sha256: str) -> None:
        super().__init__(
            f"Another picture has this key: the image {old['id']}. Add --replace to update it, or use --key-prefix."
        )
        self.sha256 = sha256


class FileStorer:
    """Fetches files into the folder `scratch`, and uploads those that the service lacks."""

    def __init__(
        self,
        client: AsyncClient,
        source: ImportSource,
        options: ImportOptions,
        scratch: Path,
        fingerprints: Fingerprints,
        trash: Trash,
        uploader: Uploader,
    ) -> None:
        self._client = client
        self._source = source
        self._options = options
        self._scratch = scratch
        self._fingerprints = fingerprints
        self._trash = trash
        self._uploader = uploader

    async def store(self, entry: Entry, key: str, old: Image | None, fingerprint: str) -> Stored:
        """Fetches an entry's file, and stores it unless the old image has the same bytes."""
        scratch = self._scratch / uuid4().hex
        try:
            file = await self._fetch(entry, scratch)
            sha256 = await asyncio.to_thread(sha256_of, file)
            if fingerprint:
                self._fingerprints.note(key, sha256, fingerprint)
            if not old:
                return await self._uploader.upload_new(entry, key, file, sha256)
            if sha256 == old["sha256"]:
                return await self._keep_or_restore(entry, key, file, old)
            await self._trash.check_at_key(key, sha256)
            if not self._options.replace:
                if not entry.is_exported and await asyncio.to_thread(format_of, file) is None:
                    raise DownloadFailed("The download isn't a picture.")
                raise OtherPicture(old, sha256)
            return await self._uploader.replace(entry, key, file, sha256, old)
        finally:
            scratch.unlink(missing_ok=True)

    async def _fetch(self, entry: Entry, scratch: Path) -> Path:
        """Returns the entry's file. Raises BadFile if its format needs an option that is off."""
        file = await self._source.fetch(entry, scratch)
        kind = await asyncio.to_thread(format_of, file)
        refusal = missing_option_message(kind, self._options.opt_ins)
        if refusal and not entry.is_exported:
            raise BadFile(refusal)
        return file

    async def _keep_or_restore(self, entry: Entry, key: str, file: Path, old: Image) -> Stored:
        """Keeps an image that was made of this file. With --verify, uploads the file again if the original is lost."""
        is_deleted_on_purpose = bool(old.get("original_deleted_at"))
        if not self._options.verify or is_deleted_on_purpose or not await self._has_lost_original(old):
            return Stored(old, "there already")
        return await self._uploader.restore(entry, key, file, old)

    async def _has_lost_original(self, image: Image) -> bool:
        """Downloads the stored original, and returns whether it is missing or damaged."""
        download = self._scratch / uuid4().hex
        try:
            await self._client.save(image["id"], download, original=True)
            return await asyncio.to_thread(sha256_of, download) != image["sha256"]
        except Refused as error:
            if error.status != HTTPStatus.NOT_FOUND and error.code != Unreadable.code:
                raise
            return True
        finally:
            download.unlink(missing_ok=True)
