"""Uploads a file that an import has fetched: as a new image, as a replacement, or to restore a lost original."""

import asyncio
import dataclasses
from collections.abc import Mapping
from http import HTTPStatus
from pathlib import Path
from typing import Literal, NamedTuple

from cli.api.whole_images import with_all_pages
from cli.moving.importing.entry import BadFile, Entry, Removed
from cli.moving.importing.options import ImportOptions
from cli.moving.importing.storing.stored_images import StoredImages
from cli.moving.importing.storing.trash import Trash
from cli.moving.importing.storing.windows import narrower_edges
from cli.moving.push.send_files import WAIT_SECONDS
from common.domain.images.label_checks import checked_key, checked_metadata, checked_tags
from common.domain.images.window import ALWAYS, Window
from common.errors import TooLarge, UnsupportedMedia
from common.formats import Limits, Size
from common.formats.check_upload import inspect
from image_processor_client import AsyncClient, Image, ProcessingFailed, Refused

# The statuses of a file that hasn't failed.
SuccessStatus = Literal["imported", "replaced", "restored", "there already"]


class Stored(NamedTuple):
    """A file's image, and what was done to get it."""

    image: Image
    status: SuccessStatus
    warning: str = ""


async def _size_to_keep(entry: Entry, file: Path) -> Size | None:
    return await asyncio.to_thread(entry.size.to_keep, file) if entry.size else None


def raise_for_closed_file(error: Refused) -> None:
    """Turns the refusal of a closed or hidden file into Removed, so that the import skips that file."""
    if error.slug == "trashed-file":
        raise Removed(
            "This file was trashed or closed to strangers. Restore its image, or add --include-closed."
        ) from None
    if error.slug == "hidden-file":
        raise Removed(error.detail) from None


class Uploader:
    """Sends an import's files to the service. See `Importer` for `owner`."""

    def __init__(
        self, client: AsyncClient, owner: str | None, options: ImportOptions, stored_images: StoredImages, trash: Trash
    ) -> None:
        self._client = client
        self._owner = owner
        self._options = options
        self._stored_images = stored_images
        self._trash = trash

    async def upload_new(self, entry: Entry, key: str, file: Path, sha256: str) -> Stored:
        """Uploads a file whose key was free at the lookup. Another upload may have taken the key since."""
        if entry.hiding.obstacle:
            return await self._store_without_key(entry, file, sha256)
        if entry.is_keyless:
            await self._trash.check_keyless(sha256)
        renditions = await self._renditions_for(entry, file)
        try:
            return Stored(await self._upload(entry, key, file, renditions, entry.window), "imported")
        except Refused as error:
            if entry.hiding.first and error.status == HTTPStatus.UNPROCESSABLE_ENTITY:
                return await self._store_without_key(entry, file, sha256)
            # The key's image may have the same file with other renditions.
            holder = await self._stored_images.holder(key) if error.slug == "key-taken" else None
            if holder and holder["image"]["sha256"] == sha256:
                return Stored(holder["image"], "there already")
            raise

    async def replace(self, entry: Entry, key: str, file: Path, sha256: str, old: Image) -> Stored:
        """Uploads a file in place of the old image, and waits until it has the key."""
        if entry.hiding.obstacle:
            raise BadFile(entry.hiding.obstacle)
        replacement = await self._waiting_replacement(old, sha256)
        if replacement is None:
            renditions = await self._renditions_for(entry, file)
            if old.get("private"):  # It is public only if both say so, as with the window.
                entry = dataclasses.replace(entry, private=True)
            replacement = await self._upload(entry, key, file, renditions, narrower_edges(entry, old), replace=True)
        return Stored(await self._wait_for_key(replacement, key), "replaced")

    async def restore(self, entry: Entry, key: str, file: Path, old: Image) -> Stored:
        """Uploads the file of an image that has lost its original."""
        if entry.is_keyless:
            raise BadFile(f"The image {old['id']} has lost its original, and has no key. Delete it, and import again.")
        entry = dataclasses.replace(entry, size=None, private=None)  # the old image keeps its own
        return Stored(await self._upload(entry, key, file, renditions={}, window=ALWAYS), "restored")

    async def _store_without_key(self, entry: Entry, file: Path, sha256: str) -> Stored:
        """Stores an exported original whose hiding first rendition can't be made here, so that no path shows it."""
        if not entry.is_keyless and (stored := await self._stored_without_key(entry, sha256)):
            return Stored(stored, "there already")
        await self._trash.check_keyless(sha256)
        return Stored(await self._upload(entry, None, file, renditions={}, window=entry.window), "imported")

    async def _stored_without_key(self, entry: Entry, sha256: str) -> Image | None:
        """Returns the image that an earlier run's `_store_without_key` has made of this entry."""
        async for image in with_all_pages(self._client, self._client.images(owner=self._owner, sha256=sha256)):
            never_had_key = not (image["key"] or image["former_key"] or image["replaces"] or image["is_copy"])
            has_labels = image["filename"] == entry.filename and image["metadata"] == entry.metadata
            if never_had_key and has_labels and set(entry.tags) <= set(image["tags"]):
                return image
        return None

    async def _renditions_for(self, entry: Entry, file: Path) -> Mapping[str, str]:
        """Returns the renditions of an upload. Those of the options would show what an exported image hid."""
        if not entry.hiding.hides:
            return self._options.renditions
        try:
            header = await asyncio.to_thread(inspect, file, Limits(takes_large_jpegs=True, takes_large_animations=True))
        except UnsupportedMedia, TooLarge:
            return entry.hiding.upload_renditions  # only the service can measure a PDF or a video
        size = await _size_to_keep(entry, file) or header.upright_size
        return entry.hiding.fitted(header.kind, size).upload_renditions

    async def _upload(
        self,
        entry: Entry,
        key: str | None,
        file: Path,
        renditions: Mapping[str, str],
        window: Window,
        *,
        replace: bool = False,
    ) -> Image:
        """Uploads an entry's file. Raises Removed if the service keeps the file out, and BadFile if it uncovers.

        With `replace`, no tags or metadata are sent. The service then copies the old image's to the replacement, at the
        moment when the replacement takes over the key.
        """
        image_key = None if entry.is_keyless or key is None else checked_key(key)
        size = await _size_to_keep(entry, file)
        try:
            return await self._client.upload(
                file,
                filename=entry.filename,
                processing=None if renditions else "none",
                renditions=renditions,
                priority="low" if renditions or replace else None,
                key=image_key,
                replace=replace,
                uncover=self._options.uncover,
                respect_trash=not self._options.include_closed,
                original_size=f"{size[0]}x{size[1]}" if size else None,
                public_from=window.public_from,
                public_until=window.public_until,
                private=entry.private,
                tags=None if replace else checked_tags([*self._options.tags, *entry.tags]),
                metadata=None if replace else checked_metadata(entry.metadata),
            )
        except Refused as error:
            raise_for_closed_file(error)
            if error.slug == "would-uncover":
                raise BadFile(
                    "The stored picture hides an area or faces that this file would show. "
                    "Hide the same with --processing, or show them with --replace --uncover."
                ) from None
            raise

    async def _waiting_replacement(self, old: Image, sha256: str) -> Image | None:
        """Returns the replacement that an interrupted run has left waiting. Deletes replacements that have failed."""
        uploads = [
            image async for image in with_all_pages(self._client, self._client.images(owner=self._owner, sha256=sha256))
        ]
        waiting = None
        for image in uploads:
            if image["replaces"] != old["id"] or image["status"] == "completed":
                continue
            if image["status"] == "failed":
                await self._client.delete(image["id"])
            else:
                waiting = image
        return waiting

    async def _wait_for_key(self, replacement: Image, key: str) -> Image:
        """Waits until a replacement has taken the key, and returns it. Deletes the replacement if it fails."""
        try:
            replacement = await self._client.wait(replacement["id"], WAIT_SECONDS)
        except ProcessingFailed:
            await self._client.delete(replacement["id"])
            raise
        if replacement["key"] == key:
            return replacement
        holder = await self._stored_images.holder(key)
        if not holder or holder["image"]["sha256"] != replacement["sha256"]:
            raise BadFile(
                "Somebody else is replacing this picture too. Run the same command again if this file should win."
            )
        return holder["image"]
