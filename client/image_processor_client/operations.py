"""Defines the methods of both clients.

They are written once, as asynchronous code. `AsyncClient` inherits them, and `Client` wraps each in a blocking call.

An image is an uploaded file with its labels. A processing is a text of steps, such as `resize:400|grayscale`. A
rendition is a named picture that the service makes from an image with a processing, and keeps. A link is a signed URL
that shows a processing of an image without a token.

A key is the user's own name for an image, such as `shoes/red.jpg`. When another image takes over the key, the old image
becomes an earlier version. A source serves pictures by their paths, from keys or from an origin such as a web server.
"""

import math
import os
import time
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from contextlib import aclosing
from datetime import date, datetime
from pathlib import Path
from types import EllipsisType
from typing import Any, cast
from urllib.parse import quote

import httpx

from image_processor_client.accounts import Accounts
from image_processor_client.arguments import ACCEPT_JSON, address_of, json_value, request_fields, tag_list
from image_processor_client.errors import NotFinished, ProcessingFailed
from image_processor_client.event_feed import EventFeed
from image_processor_client.files import replacing
from image_processor_client.resources import (
    Archive,
    Folder,
    HiddenFile,
    Image,
    LinkedImage,
    Order,
    Overview,
    Rendition,
    Source,
    Status,
    TagCount,
    Takedown,
    Usage,
)
from image_processor_client.steps import with_focus
from image_processor_client.subscriptions import Subscriptions
from image_processor_client.uploads import IMAGES, Uploads

PROCESSING = "/api/v1/processing"
HIDDEN_FILES = "/api/v1/hidden-files"
# The service holds a request with `Prefer: wait` for at most this long.
MAX_LONG_POLL_SECONDS = 30
# The pause between polls when the service declines to hold them.
POLL_SECONDS = 1


class Operations(Uploads, EventFeed, Subscriptions, Accounts):
    """All methods of a client. Those for images and their pictures are here, and the others are inherited.

    Each method raises Refused if the service responds with an error, and Unreachable if it doesn't respond.
    """

    async def get(self, image_id: str) -> Image:
        """Returns an image as it is now."""
        return cast(Image, await self._service.request_json("GET", _image_path(image_id), headers=ACCEPT_JSON))

    async def wait(self, image_id: str, max_seconds: float = 300) -> Image:
        """Waits until all pictures that the upload asked for are ready, and returns the image.

        Also raises ProcessingFailed if one can't be made, and NotFinished after `max_seconds`.
        """
        return cast(Image, await self._poll_until_completed(_image_path(image_id), max_seconds, _status_of))

    async def images(
        self,
        status: Status | None = None,
        owner: str | None = None,
        *,
        tags: Iterable[str] | None = None,
        key: str | None = None,
        name: str | None = None,
        key_prefix: str | None = None,
        sha256: str | None = None,
        order: Order | None = None,
        q: str | None = None,
        trashed: bool | None = None,
        earlier: bool | None = None,
        former_key: str | None = None,
        public: bool | None = None,
        taken_from: date | str | None = None,
        taken_until: date | str | None = None,
    ) -> AsyncGenerator[Image]:
        """Iterates over your images, by default the newest first.

        An admin gets everybody's images, or those of one `owner`. The other arguments narrow the list.

        Args:
            tags: Tags that an image must all have.
            key: The whole image key.
            name: A part of the file name.
            key_prefix: The beginning of the image key.
            sha256: The original's hash, in hex.
            order: `newest`, `oldest`, or `taken` for the latest photo first.
            q: Words, each of which is a part of the file name, the key, a tag, `metadata["alt"]` or a text in
                `embedded`.
            trashed: True lists only the trash.
            earlier: False leaves out the earlier versions of replaced images.
            former_key: A key that the image has lost to a replacement.
            public: True lists only the images that are within their window now, and False only the others.
            taken_from, taken_until: The first and the last day on which the photos were taken.
        """
        parameters = request_fields(
            status=status or None,
            owner=owner or None,
            tag=tag_list(tags),
            key=key,
            former_key=former_key,
            name=name,
            key_prefix=key_prefix,
            sha256=sha256,
            order=order,
            q=q,
            trashed=trashed,
            earlier=earlier,
            public=public,
            taken_from=json_value(taken_from),
            taken_until=json_value(taken_until),
        )
        async with aclosing(self._service.items(IMAGES, {"limit": 100, **parameters})) as images:
            async for image in images:
                yield image

    async def folders(
        self, key_prefix: str | None = None, *, owner: str | None = None, with_keys: bool | None = None
    ) -> AsyncGenerator[Folder]:
        """Iterates over the next level of keys below `key_prefix`, split at `/`.

        With the keys `shoes/red/1.jpg` and `shoes/2.jpg`, the prefix `shoes/` yields the folder `shoes/red/`.
        `with_keys=True` also yields the key `shoes/2.jpg`. An admin may name another `owner`.
        """
        parameters = request_fields(key_prefix=key_prefix, owner=owner or None, with_keys=with_keys)
        async with aclosing(self._service.items("/api/v1/folders", parameters)) as folders:
            async for folder in folders:
                yield folder

    async def create_archive(
        self, /, image_ids: Iterable[str] | None = None, *, tags: Iterable[str] | None = None, **filters: str | bool
    ) -> Archive:
        """Returns an address at which originals download as one ZIP, without a token, for five minutes.

        Give either `image_ids`, or filters of `images`, as in `create_archive(key_prefix="shoes/")`.
        """
        ids = None if image_ids is None else list(image_ids)
        body = request_fields(ids=ids, tag=tag_list(tags)) | filters
        return cast(Archive, await self._service.request_json("POST", "/api/v1/archives", json=body))

    async def sources(self) -> list[Source]:
        """Returns the sources that you own.

        To build URLs for a source, pass its `url` to `SourceUrls`.
        """
        page = await self._service.request_json("GET", "/api/v1/sources")
        return cast(list[Source], page["items"])

    async def purge(self, url: str | None = None, *, key: str | None = None, force: bool = False) -> list[str]:
        """Marks a source's picture as stale, so that the next request for it asks the origin again.

        Give either any `url` of the picture, or its `key`. Returns the cache tags with which to purge it from a CDN.

        With `force`, the path also forgets the files that were closed there, such as a trashed upload's. The origin's
        same file then shows again.
        """
        body = request_fields(url=url, key=key, force=force or None)
        purge = await self._service.request_json("POST", "/api/v1/purges", json=body)
        return cast(list[str], purge["tags"])

    async def retry(self, image_id: str) -> Image:
        """Queues an image's failed renditions again, and returns the image."""
        return cast(Image, await self._service.request_json("POST", f"{_image_path(image_id)}/retry"))

    async def retry_all(self, code: str | None = None) -> int:
        """Queues all accounts' failed renditions again, or those with this error code, and returns their number.

        For admins.
        """
        return await self._post_in_pages("/api/v1/retries", request_fields(code=code), count_field="jobs")

    async def overview(self) -> Overview:
        """Returns the workers, the backlog, the failures and the last hour's figures.

        For admins.
        """
        return cast(Overview, await self._service.request_json("GET", "/api/v1/overview"))

    async def usage(self) -> Usage:
        """Returns your account and role, and how much you have stored and may store."""
        return cast(Usage, await self._service.request_json("GET", "/api/v1/usage"))

    async def account(self) -> str:
        """Returns the `owner` of the images that you upload."""
        return (await self.usage())["account"]

    async def tags(self, *, earlier: bool | None = None) -> AsyncGenerator[TagCount]:
        """Iterates over the tags of your images, each with its count.

        `earlier=False` doesn't count earlier versions.
        """
        async with aclosing(self._service.items("/api/v1/tags", request_fields(earlier=earlier))) as tags:
            async for tag in tags:
                yield tag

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
        )
        # The default is `...`, because None is a value here: it removes the label.
        removable = {"focus": focus, "public_from": public_from, "public_until": public_until}
        changes |= {name: json_value(value) for name, value in removable.items() if value is not ...}
        headers = {} if if_match is None else {"If-Match": if_match}
        return cast(
            Image, await self._service.request_json("PATCH", _image_path(image_id), json=changes, headers=headers)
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

    async def take_down(self, image_id: str, reason: str | None = None) -> Takedown:
        """Ends every public use of an image's file, and returns what has ended and what remains.

        The image goes into the trash with its earlier versions and your other images of the same file. The file can't
        come back, by an upload or from an origin, until you call `allow_file`. Repeating the call is harmless.
        """
        path = _image_path(image_id, "takedown")
        return cast(Takedown, await self._service.request_json("POST", path, json=request_fields(reason=reason)))

    async def take_down_url(self, url: str, reason: str | None = None) -> Takedown:
        """Takes down the file that a link or a source's URL shows, as `take_down` does."""
        body = request_fields(url=url, reason=reason)
        return cast(Takedown, await self._service.request_json("POST", "/api/v1/takedowns", json=body))

    async def refuse_file(self, image_id: str) -> None:
        """Blocks an image's file from being stored in its account again, as the command `hide` does.

        Uploading, restoring or moving that file then raises Refused (`hidden-file`).
        """
        await self._service.request("PUT", _hidden_file_path(image_id))

    async def hidden_files(self, *, owner: str | None = None) -> AsyncGenerator[HiddenFile]:
        """Iterates over the files that `refuse_file` or a takedown has blocked in your account.

        An admin may name another `owner`, or `*` for all accounts.
        """
        async with aclosing(self._service.items(HIDDEN_FILES, request_fields(owner=owner or None))) as files:
            async for file in files:
                yield file

    async def allow_file(self, image_id: str) -> None:
        """Undoes `refuse_file`, or lifts a takedown. An image that is in the trash stays there.

        Pass the image id that the error `hidden-file` or `hidden_files` names. Raises Refused (`not-found`) if no file
        is refused under that id. Only an admin may lift an admin's takedown.
        """
        await self._service.request("DELETE", _hidden_file_path(image_id))

    async def get_with_etag(self, image_id: str) -> tuple[Image, str]:
        """Returns an image, and the ETag with which `update` can make sure that nobody has changed it since."""
        response = await self._service.request("GET", _image_path(image_id), headers=ACCEPT_JSON)
        return response.json(), response.headers["ETag"]

    async def download(self, image_id: str, rendition: str | None = None, *, original: bool = False) -> bytes:
        """Returns the bytes of a picture.

        By default, the picture is the upload's first rendition. `rendition` names another, and `original=True`
        chooses the uploaded file.
        """
        response = await self._service.request("GET", _content_path(image_id, rendition, original), expect_json=False)
        return response.content

    async def save(
        self, image_id: str, path: str | os.PathLike[str], rendition: str | None = None, *, original: bool = False
    ) -> Path:
        """Downloads a picture as `download` does, writes it to a file, and returns the path.

        An existing file is replaced only when the download is complete.
        Also raises OSError if the file can't be written.
        """
        target = Path(path)
        async with self._service.file_turn():
            with replacing(target) as file:
                await self._service.request("GET", _content_path(image_id, rendition, original), download_to=file)
        return target

    async def add_rendition(self, image_id: str, name: str, processing: str, max_seconds: float = 300) -> Rendition:
        """Makes one more picture from an image, and returns it when it is ready.

        A rendition that already exists isn't made again.

        Also raises ProcessingFailed if it can't be made, and NotFinished after `max_seconds`.
        """
        path = _image_path(image_id, "renditions", name)
        await self._service.request("PUT", path, json={"processing": processing})
        return await self._poll_until_completed(path, max_seconds, _status_of)

    async def remake(
        self, image_id: str, name: str, processing: str | None = None, max_seconds: float = math.inf
    ) -> Rendition:
        """Makes a rendition again, and returns it when the new picture is ready.

        It is made with its own steps or with `processing`.

        The old picture stays until then, and also if this raises ProcessingFailed. Raises NotFinished after
        `max_seconds`.
        """
        path = _image_path(image_id, "renditions", name)
        await self._service.request("PUT", path, json=request_fields(remake=True, processing=processing))
        return await self._poll_until_completed(path, max_seconds, _remake_status_of)

    async def delete_rendition(self, image_id: str, name: str, *, force: bool = False) -> None:
        """Deletes any rendition but the upload's first.

        Does nothing if there is no such rendition. Links to the deleted picture keep working.

        Raises Refused (`rendition-of-upload`) for the first rendition. Any other rendition that the upload asked for
        can be deleted once it is completed.

        If the image has no first rendition, this one may be all that hides an area or faces at its path. Deleting it
        then raises Refused (`validation`), unless you give `force=True`.
        """
        await self._service.delete(_image_path(image_id, "renditions", name), {"force": "true"} if force else None)

    async def preview(self, image_id: str | Mapping[str, Any], processing: str) -> bytes:
        """Returns the picture that `link` would show.

        The service doesn't store the picture, so it counts neither as a rendition nor against the quota.
        """
        path = _image_path(_id_of(image_id), "preview")
        parameters = {"processing": _with_focus_of(image_id, processing)}
        response = await self._service.request("GET", path, params=parameters, expect_json=False)
        return response.content

    async def steps(self) -> list[dict[str, Any]]:
        """Returns the steps that the service knows, with those of plugins.

        Each has its description, examples and arguments.
        """
        description = await self._service.request_json("GET", PROCESSING)
        return list(description["steps"])

    async def read_url(self, url: str) -> tuple[str, str]:
        """Returns the id of the image that a link or a source's URL shows, and its processing."""
        description = await self._service.request_json("GET", PROCESSING, params={"url": url})
        return description["image_id"], description["processing"]

    async def source_url(self, image_id: str | Mapping[str, Any], processing: str) -> str | None:
        """Returns the URL by which a source shows what `link` would, or None if no source shows the image."""
        parameters = {"image": _id_of(image_id), "processing": _with_focus_of(image_id, processing)}
        description = await self._service.request_json("GET", PROCESSING, params=parameters)
        return cast(str | None, description["source_url"])

    async def link(
        self,
        image_id: str | Mapping[str, Any],
        processing: str,
        expires_in: int | None = None,
        *,
        private: bool = False,
    ) -> str:
        """Returns a link by which anybody can see a picture made from the image, for `expires_in` seconds or for ever.

        The picture is made when the link is first used. If you pass the whole image instead of its id, a `fill` without
        a position keeps the image's focus. A `private` link needs `expires_in`, and no CDN or proxy may cache it.
        """
        body = request_fields(processing=_with_focus_of(image_id, processing), expires_in=expires_in, private=private)
        link = await self._service.request_json("POST", _image_path(_id_of(image_id), "links"), json=body)
        return str(link["url"])

    async def links(
        self, processing: str, *, keys: Sequence[str] = (), sha256s: Sequence[str] = ()
    ) -> AsyncGenerator[LinkedImage]:
        """Iterates over your images that have one of these keys or hashes, oldest first, each with a link.

        Give at most 100 of each. The trash, earlier versions and the copies of sources are left out.
        """
        if not keys and not sha256s:
            return
        body = request_fields(processing=processing, keys=keys, sha256s=sha256s)
        while True:
            page = await self._service.request_json("POST", "/api/v1/links", json=body)
            for item in page["items"]:
                yield item
            if page["next_cursor"] is None:
                return
            body["cursor"] = page["next_cursor"]

    async def check(self, processing: str) -> str:
        """Checks that the service accepts steps or a preset, and returns the steps in their canonical form.

        Raises Refused if the service wouldn't accept these steps, or this preset, for any picture.
        """
        description = await self._service.request_json("GET", PROCESSING, params={"processing": processing})
        return str(description["processing"])

    async def default_processing(self) -> str:
        """Returns the steps of an upload that names no processing and no rendition, or `none`."""
        description = await self._service.request_json("GET", PROCESSING)
        return str(description["default_processing"])

    async def delete(self, image_id: str) -> None:
        """Deletes an image with all its pictures, for good.

        Does nothing if there is no such image.
        """
        await self._service.delete(_image_path(image_id))

    async def delete_images(
        self, *, tag: str | None = None, key_prefix: str | None = None, forever: bool = False, dry_run: bool = False
    ) -> int:
        """Puts your images with a tag, or in a folder, into the trash, and returns their number.

        Their earlier versions go with them. `key_prefix` ends with `/`. `forever=True` deletes them for good, also from
        the trash. `dry_run=True` only counts. If it is interrupted, call it again.
        """
        body = request_fields(tag=tag, key_prefix=key_prefix, forever=forever, dry_run=dry_run)
        return await self._post_in_pages("/api/v1/deletions", body, count_field="images")

    async def token(self) -> str:
        """Returns a valid access token, or the API key, for requests of your own."""
        return await self._service.token()

    async def close(self) -> None:
        """Closes all connections."""
        await self._service.network.close()

    async def _post_in_pages(self, path: str, body: dict[str, Any], *, count_field: str) -> int:
        """Posts a change that the service applies page by page, and returns the sum of the pages' counts."""
        total = 0
        cursor = None
        while True:
            page = await self._service.request_json("POST", path, json=body | request_fields(cursor=cursor))
            total += int(page[count_field])
            cursor = page["next_cursor"]
            if cursor is None:
                return total

    async def _poll_until_completed(
        self, path: str, max_seconds: float, status_of: Callable[[Rendition], str]
    ) -> Rendition:
        """Polls an image or a rendition until `status_of` says that it is completed, and returns it."""
        deadline = time.monotonic() + max_seconds
        while True:
            response = await self._long_poll(path, deadline)
            resource: Rendition = response.json()
            status = status_of(resource)
            if status == "completed":
                return resource
            if status == "failed":
                raise ProcessingFailed(resource)
            if time.monotonic() >= deadline:
                raise NotFinished(
                    f"The picture is still {status} after {max_seconds:g} seconds. It will be made later."
                )
            if "Preference-Applied" not in response.headers:
                # The service responded at once, because too many clients are waiting already.
                await self._service.network.sleep(POLL_SECONDS)

    async def _long_poll(self, path: str, deadline: float) -> httpx.Response:
        """Gets a resource, and asks the service to hold the response until the picture is ready.

        If this client has too many long polls open and none ends in time, it asks for an immediate response instead.
        """
        async with self._service.long_poll_turn(_seconds_to_wait(deadline)) as has_turn:
            seconds = math.ceil(_seconds_to_wait(deadline)) if has_turn else 0
            headers = {"Prefer": f"wait={seconds}", **ACCEPT_JSON}
            return await self._service.request("GET", path, headers=headers, has_turn=has_turn)


def _seconds_to_wait(deadline: float) -> float:
    """Returns how long the next long poll may last."""
    return max(0, min(MAX_LONG_POLL_SECONDS, deadline - time.monotonic()))


def _status_of(resource: Rendition) -> str:
    return resource["status"]


def _remake_status_of(rendition: Rendition) -> str:
    """Returns the status of the remake. The rendition's own status describes its old picture."""
    if rendition["remaking"]:
        return "being remade"
    if rendition["status"] == "completed" and rendition["remake_error"]:
        return "failed"
    return rendition["status"]


def _id_of(image_or_id: str | Mapping[str, Any]) -> str:
    return str(image_or_id["id"] if isinstance(image_or_id, Mapping) else image_or_id)


def _with_focus_of(image_or_id: str | Mapping[str, Any], processing: str) -> str:
    """Adds a whole image's focus to the processing. With a bare id, the focus is unknown, so nothing changes."""
    if isinstance(image_or_id, Mapping):
        return with_focus(processing, image_or_id.get("focus"))
    return processing


def _image_path(image_id: str, *parts: str) -> str:
    """Returns the path of an image, or of a part of it."""
    return address_of(IMAGES, "image", image_id, *parts)


def _content_path(image_id: str, rendition: str | None, original: bool) -> str:
    if original:
        return _image_path(image_id, "original")
    if rendition is None:
        return _image_path(image_id, "content")
    return _image_path(image_id, "renditions", rendition)


def _hidden_file_path(image_id: str) -> str:
    return f"{HIDDEN_FILES}/{quote(str(image_id), safe='')}"
