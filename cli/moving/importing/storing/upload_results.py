"""Makes an exported image without its original again, from the files of its pictures."""

from dataclasses import replace
from pathlib import Path
from typing import Any
from uuid import uuid4

from cli.moving.importing.entry import BadFile, Entry, ImportSource
from cli.moving.importing.exports.exported_results import ExportedPicture, ExportedResults
from cli.moving.importing.exports.manifest import stays_inside
from cli.moving.importing.options import ImportOptions
from cli.moving.importing.storing.trash import Trash
from cli.moving.importing.storing.upload_file import Stored, raise_for_closed_file
from common.domain.images.label_checks import checked_key, checked_metadata, checked_tags
from common.domain.visibility.hiding import hiding_steps
from image_processor_client import AsyncClient, Image, Refused


class ResultsUploader:
    """Sends the pictures of such images. It downloads them into the folder `scratch`, one at a time."""

    def __init__(
        self, client: AsyncClient, source: ImportSource, options: ImportOptions, scratch: Path, trash: Trash
    ) -> None:
        self._client = client
        self._source = source
        self._options = options
        self._scratch = scratch
        self._trash = trash

    async def store(self, entry: Entry, results: ExportedResults, key: str, old: Image | None) -> Stored:
        """Stores the image, unless the old image was made of the same original. Raises BadFile and Removed."""
        if old and old["sha256"] == entry.sha256:
            return Stored(old, "there already", _lacking_warning(results, old))
        if old:
            await self._trash.check_at_key(key, entry.sha256)
            raise BadFile(
                f"Another picture has this key: the image {old['id']}. "
                "An image without its original replaces none, so move that one, or use --key-prefix."
            )
        if entry.is_keyless:
            await self._trash.check_keyless(entry.sha256)
        if not self._options.trust_hiding and any(hiding_steps(each.processing) for each in results.pictures):
            raise BadFile(
                "Its steps hide something, and without its original nobody can check that its pictures do. "
                "Add --trust-hiding if nobody has changed the export."
            )
        fields = self._fields(entry, results, key)
        upload_ids: dict[str, str] = {}
        try:
            for picture in results.pictures:
                upload_ids[picture.processing] = await self._send(entry, picture)
            return Stored(await self._client.add_without_original(upload_ids, **fields), "imported")
        except (BadFile, Refused) as error:
            # Announced files would count in the quota for an hour.
            for upload_id in upload_ids.values():
                await self._client.delete_ticket(upload_id)
            if isinstance(error, Refused):
                raise_for_closed_file(error)
            raise

    async def _send(self, entry: Entry, picture: ExportedPicture) -> str:
        """Checks a picture's file against its checksum, sends it, and returns the id of its upload."""
        if not stays_inside(picture.path):
            raise BadFile("The path of one of its pictures leads outside the export.")
        scratch = self._scratch / uuid4().hex
        try:
            file = await self._source.fetch(replace(entry, address=picture.path, sha256=picture.sha256), scratch)
            return await self._client.send_file(file)
        except BadFile as error:
            raise BadFile(f"{picture.path}: {error}") from None
        finally:
            scratch.unlink(missing_ok=True)

    def _fields(self, entry: Entry, results: ExportedResults, key: str) -> dict[str, Any]:
        return {
            **results.fields,
            "key": None if entry.is_keyless else checked_key(key),
            "filename": entry.filename,
            "tags": checked_tags([*self._options.tags, *entry.tags]),
            "metadata": checked_metadata(entry.metadata),
            "focus": entry.focus,
            "public_from": entry.window.public_from,
            "public_until": entry.window.public_until,
            "private": entry.private,
            "trust_hiding": self._options.trust_hiding,
            "respect_trash": not self._options.include_closed,
        }


def _lacking_warning(results: ExportedResults, image: Image) -> str:
    """Returns a message if a stored image lacks one of the exported pictures, and can't make it."""
    stored = {image["processing"], *(each["processing"] for each in image["renditions"].values())}
    lacking = [each.path for each in results.pictures if each.processing not in stored]
    if not lacking or not image.get("original_deleted_at"):
        return ""
    return (
        f"The image {image['id']} lacks the picture {lacking[0]}. To get it back, delete the image, and import again."
    )
