"""The client's methods that read, change and delete stored images.

An image is an uploaded file with its labels. A key is the user's own name for an image, such as `shoes/red.jpg`. When
another image takes over the key, the old image becomes an earlier version.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from types import EllipsisType
from typing import Any, cast

from image_processor_client.arguments import ACCEPT_JSON, image_path, json_value, request_fields
from image_processor_client.errors import SomeOnHold
from image_processor_client.resources import Image
from image_processor_client.service import Service
from image_processor_client.waiting import poll_until_completed


class Images:
    """The part of both clients that reads, changes and deletes images."""

    _service: Service

    async def get(self, image_id: str) -> Image:
        """Returns an image as it is now."""
        return cast(Image, await self._service.request_json("GET", image_path(image_id), headers=ACCEPT_JSON))

    async def get_with_etag(self, image_id: str) -> tuple[Image, str]:
        """Returns an image, and the ETag with which `update` can make sure that nobody has changed it since."""
        response = await self._service.request("GET", image_path(image_id), headers=ACCEPT_JSON)
        return response.json(), response.headers["ETag"]

    async def wait(self, image_id: str, max_seconds: float = 300) -> Image:
        """Waits until all pictures that the upload asked for are ready, and returns the image.

        Also raises ProcessingFailed if one can't be made, and NotFinished after `max_seconds`.
        """
        return cast(Image, await poll_until_completed(self._service, image_path(image_id), max_seconds))

    async def update(
        self,
        image_id: str,
        *,
        tags: Iterable[str] | None = None,
        metadata: Mapping[str, Any] | None = None,
        filename: str | None = None,
        focus: Sequence[float] | EllipsisType | None = ...,
        public_from: datetime | str | EllipsisType | None = ...,
        public_until: datetime | str | EllipsisType | None = ...,
        private: bool | None = None,
        hold: bool | None = None,
        key: str | None = None,
        replace: bool = False,
        uncover: bool = False,
        trashed: bool | None = None,
        if_match: str | None = None,
    ) -> Image:
        """Replaces an image's `tags` and `filename`, and merges `metadata` into its own.

        In `metadata`, a value of None removes that field.

        Args:
            focus: The point that crops keep, as fractions from the left and the top, such as `(0.3, 0.7)`. None
                removes it.
            public_from, public_until: As in `upload`. None removes that time.
            private: True makes the image and its earlier versions private. False publishes only this image.
            hold: True keeps the image and its earlier versions from every deletion. Only an admin sets or ends that.
            key, replace, uncover, trashed: See `move`, `trash` and `restore`.
            if_match: An ETag from `get_with_etag`. If the image has changed since, this raises Refused
                (`precondition-failed`).
        """
        changes = request_fields(
            tags=tags,
            metadata=metadata,
            filename=filename,
            key=key,
            replace=replace or None,
            uncover=uncover or None,
            trashed=trashed,
            private=private,
            hold=hold,
        )
        # The default is `...`, because None is a value here: it removes the label.
        removable = {"focus": focus, "public_from": public_from, "public_until": public_until}
        changes |= {name: json_value(value) for name, value in removable.items() if value is not ...}
        headers = {} if if_match is None else {"If-Match": if_match}
        return cast(
            Image, await self._service.request_json("PATCH", image_path(image_id), json=changes, headers=headers)
        )

    async def move(self, image_id: str, key: str, *, replace: bool = False, uncover: bool = False) -> Image:
        """Gives an image another key.

        Its id and its links stay. Raises Refused (`key-taken`) if another image has that key.
        With `replace`, the other image loses the key and becomes an earlier version. So moving an earlier version to
        its former key restores that version.

        Raises Refused (`would-uncover`) if the other image hides something that this one doesn't, unless you also give
        `uncover`.
        """
        return await self.update(image_id, key=key, replace=replace, uncover=uncover)

    async def trash(self, image_id: str) -> Image:
        """Puts an image into the trash.

        Its links stop working and its key is free. It is deleted at its `purge_at`.
        """
        return await self.update(image_id, trashed=True)

    async def restore(self, image_id: str, key: str | None = None) -> Image:
        """Takes an image out of the trash, with the key that it had or with `key`.

        Raises Refused (`key-taken`) as `move` does.
        """
        return await self.update(image_id, trashed=False, key=key)

    async def delete(self, image_id: str) -> None:
        """Deletes an image with all its pictures, for good.

        Does nothing if there is no such image. Raises Refused (`on-hold`) if it is on hold.
        """
        await self._service.delete(image_path(image_id))

    async def delete_original(self, image_id: str) -> Image:
        """Deletes an image's original for good, and keeps the image with its finished pictures and their links.

        Raises Refused (`original-needed`) unless it has a rendition, all are completed, and it is no watermark in use.
        A document needs a rendition of each page.
        Afterwards, whatever needs the original raises Refused (`original-deleted`).
        """
        return cast(Image, await self._service.request_json("DELETE", image_path(image_id, "original")))

    async def delete_images(
        self, *, tag: str | None = None, key_prefix: str | None = None, forever: bool = False, dry_run: bool = False
    ) -> int:
        """Puts your images with a tag, or in a folder, into the trash, and returns their number.

        Their earlier versions go with them. `key_prefix` ends with `/`. `forever=True` deletes them for good, also from
        the trash. `dry_run=True` only counts. If it is interrupted, call it again.

        `forever` skips the images that are on hold. It deletes all others, and then raises SomeOnHold.
        """
        body = request_fields(tag=tag, key_prefix=key_prefix, forever=forever, dry_run=dry_run)
        pages = [page async for page in self._service.posted_pages("/api/v1/deletions", body)]
        count = sum(int(page["images"]) for page in pages)
        held = sum(page.get("held", 0) for page in pages)
        if held and not dry_run:
            raise SomeOnHold(count, held)
        return count
