"""Puts a redacted picture in an image's place: uploads it under the image's key, and trashes the image.

Its file name has a mark with the image's id and a digest of the edit, so that a later run finds the upload from
any machine. The mark isn't a tag or metadata, because an image may have as many of those as are allowed.

Terms:
- `old` is the image to hide, `redacted` is the edited file, and `new` is the image that the file's upload creates.
- An earlier version is an image that once had the key. That key is then its `former_key`.
- To refuse a file (`refuse_file`) makes the account reject every later upload of the same bytes, and keeps its
  sources from showing them from an origin.

A method that can't go on raises RequestFailed.
"""

import hashlib
import secrets
import shlex
from itertools import islice

from cli.api.whole_images import with_all_pages
from cli.messages import RequestFailed, printable
from cli.pictures.hide.edits import Edit
from cli.pictures.hide.marks import MARK_START, hidden_ids, mark_for, marked_name
from cli.pictures.hide.redacted import RedactedPicture, kept_renditions
from image_processor_client import AsyncClient, ProcessingFailed, Refused
from image_processor_client.resources import Image

MAX_UPLOAD_RENDITIONS = 20


class Replacement:
    """The replacement of one image. Its stages are `find_upload` or `upload`, then `complete`, then `trash`."""

    def __init__(self, client: AsyncClient, old: Image, edit: Edit) -> None:
        self._client = client
        self._old = old
        self._edit = edit
        # The API replaces only an image with a key. Without a key, the upload becomes a separate image. Giving the
        # old image a key instead would be unsafe, because a source could then publish the unredacted picture.
        self._had_key = bool(old["key"] or old["former_key"] or old["trashed_key"])

    async def check_allowed(self) -> None:
        """Refuses an image that was fetched from a source's origin, and any caller but the image's owner.

        Even an admin is refused, because the redacted picture would land in the admin's own account.
        """
        if self._old["is_copy"]:
            raise RequestFailed(
                "This is a source's copy. Replace the file at its origin, then DELETE the copy. "
                f"To stop showing the whole picture at once, run: image-processor takedown {self._old['id']}"
            )
        if await self._client.account() != self._old["owner"]:
            raise RequestFailed(
                "Log in as the image's owner, even if you are an admin. Get an API key with: image-processor keys add "
                f"hiding-{secrets.randbelow(10**6)} --account "
                f"{printable(shlex.quote(self._old['owner']))} --expires 1d "
                "(for serve, add --data DIR)"
            )

    async def find_upload(self) -> Image | None:
        """Returns the same command's earlier upload, or None if the image is current and has no such upload yet."""
        uploads = await self._earlier_uploads()
        for upload in uploads:
            if self._mark(upload["sha256"]) in upload["filename"]:
                return upload
        if uploads:
            raise RequestFailed(
                f"The copy {uploads[0]['id']} was made with other STEPS or another file. "
                "Repeat that command to finish it. To hide more, then use the copy's ID."
            )
        if not _is_current(self._old):
            raise RequestFailed(
                "This is an earlier version, an unfinished replacement or in the trash. Give the current image's ID."
            )
        return None

    async def _earlier_uploads(self) -> list[Image]:
        """Returns the usable uploads that earlier runs have made of this image, with any edit."""
        old_id = self._old["id"]
        uploads = []
        async for image in with_all_pages(
            self._client, self._client.images(owner=self._old["owner"], name=f"{MARK_START}{old_id}-")
        ):
            replaced_ids = hidden_ids(image["filename"])
            if replaced_ids and replaced_ids[-1] == old_id and self._can_take_over(image):
                uploads.append(image)
        return uploads

    def _can_take_over(self, upload: Image) -> bool:
        """Returns whether an earlier run's upload can still take the old image's place.

        It can't if it has failed or has been replaced itself, or if the old image was restored under another key.
        """
        has_other_key = upload["status"] == "completed" and self._old["key"] not in (None, upload["key"])
        return upload["status"] != "failed" and not upload["former_key"] and not has_other_key

    async def upload(self, redacted: RedactedPicture) -> Image:
        """Uploads the redacted picture as the image's replacement, unless somebody has changed the image meanwhile."""
        client = self._client
        old = self._old
        sha256 = hashlib.sha256(redacted.content).hexdigest()
        if sha256 == old["sha256"]:
            raise RequestFailed(
                "The copy is the same file as the original, so it hides nothing more. Check STEPS or --file."
            )
        renditions = kept_renditions(old, redacted)
        current = await client.get(old["id"])
        has_moved = current["key"] != old["key"] or current["former_key"] != old["former_key"]
        if has_moved or current["trashed"] or kept_renditions(current, redacted) != renditions:
            raise RequestFailed("Somebody has changed the image meanwhile. Start again with the current image's ID.")

        # Refuse the original's file first. Otherwise a tool that syncs a folder could upload that file again, and the
        # unredacted picture would get the key back.
        await client.refuse_file(old["id"])
        try:
            return await self._send(redacted, sha256, current, renditions)
        except Refused as error:
            if error.slug != "would-uncover":
                raise
            raise RequestFailed(
                "The image already hides an area or faces that the copy would show, so nothing was replaced. "
                "Give STEPS that also have the redact steps of its renditions."
            ) from None

    async def _send(self, redacted: RedactedPicture, sha256: str, current: Image, renditions: dict[str, str]) -> Image:
        # `complete` adds the renditions that don't fit into the upload.
        first_renditions = dict(islice(renditions.items(), MAX_UPLOAD_RENDITIONS))
        return await self._client.upload(
            redacted.content,
            filename=marked_name(current["filename"], self._mark(sha256), redacted.suffix),
            key=current["key"],
            replace=self._had_key,
            # The service compares only steps, and can't see what is painted over in the file.
            uncover=self._had_key and self._edit.covers_redactions_of(current),
            # An upload that replaces an image inherits that image's tags, metadata and window.
            tags=None if self._had_key else current["tags"],
            metadata=None if self._had_key else current["metadata"],
            public_from=None if self._had_key else current["public_from"],
            public_until=None if self._had_key else current["public_until"],
            # Also if it is false, which PRIVATE_UPLOADS would change otherwise.
            private=current["private"],
            processing=None if renditions else "none",
            renditions=first_renditions or None,
        )

    async def complete(self, new: Image, redacted: RedactedPicture) -> Image:
        """Waits until the upload is processed and has the old image's key, then adds its missing renditions."""
        client = self._client
        old = self._old
        if self._had_key and new["replaces"] != old["id"]:
            raise RequestFailed(
                f"Somebody has changed the image during the upload, so the copy {new['id']} replaces "
                f"{new['replaces'] or 'nothing'} instead. Nothing was trashed. "
                "Look at the key's versions on the web page."
            )
        try:
            new = await client.wait(new["id"])
        except ProcessingFailed as error:
            raise RequestFailed(f"The copy {new['id']} has failed, and replaces nothing: {printable(error)}") from None
        if not old["trashed"]:
            for name, steps in kept_renditions(old, redacted).items():
                if name not in new["renditions"] or new["renditions"][name]["status"] != "completed":
                    await client.add_rendition(new["id"], name, steps)
        return new

    async def versions(self, key: str | None, *, trashed: bool = False) -> list[Image]:
        """Returns the images that have lost this key."""
        if not key:
            return []
        return [
            each
            async for each in with_all_pages(
                self._client, self._client.images(owner=self._old["owner"], former_key=key, trashed=trashed)
            )
        ]

    async def trash(self, new: Image, chosen_ids: set[str]) -> Image:
        """Trashes the image and the chosen versions, but none that has become a current picture again.

        The account refuses the trashed files from then on. Returns the new image.
        """
        old_id = self._old["id"]
        # `upload` has refused the file already, but that may have been in an earlier run, and undone by the owner.
        await self._client.refuse_file(old_id)
        if not self._had_key:
            await self._client.trash(old_id)
            return await self._with_old_id_as_key(new)

        versions = {version["id"]: version for version in await self.versions(new["key"])}
        is_replaced = old_id in versions or self._old["trashed"]
        if not new["key"] or not is_replaced:
            raise RequestFailed(
                f"Somebody has replaced or moved the image or its copy {new['id']} meanwhile. Nothing was trashed. "
                "Look at the key's versions on the web page."
            )
        if old_id in versions:
            await self._client.trash(old_id)
        for image_id in versions.keys() & (chosen_ids - {old_id}):
            # A version with the new image's bytes isn't refused, because that would refuse the new image too.
            if versions[image_id]["sha256"] != new["sha256"]:
                await self._client.refuse_file(image_id)
            await self._client.trash(image_id)
        return new

    async def _with_old_id_as_key(self, new: Image) -> Image:
        """Gives the new image the old image's id as its key, so that an application that stored the id can find it.

        The key is left unset if it would lie under a source's key prefix, because that source would publish the image.
        """
        key = self._old["id"]
        if new["key"] or any(key.startswith(each["key_prefix"]) for each in await self._client.sources()):
            return new
        return await self._client.update(new["id"], key=key)

    def _mark(self, sha256: str) -> str:
        return mark_for(self._old["id"], self._edit.identity, sha256)


def _is_current(image: Image) -> bool:
    """Returns False for an image in the trash, an earlier version, and a replacement that still waits for its key."""
    if image["key"]:
        return True
    is_waiting = image["replaces"] and image["status"] != "completed"
    return not (image["trashed"] or image["former_key"] or is_waiting)
