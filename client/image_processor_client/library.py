"""The client's methods that list, count and pack many images."""

from collections.abc import AsyncGenerator, Iterable
from contextlib import aclosing
from datetime import date
from typing import cast

from image_processor_client.arguments import IMAGES, json_value, request_fields, tag_list
from image_processor_client.resources import Archive, Folder, Image, Order, Status, TagCount, Usage
from image_processor_client.service import Service


class Library:
    """The part of both clients that looks at many images at once."""

    _service: Service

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
        private: bool | None = None,
        hold: bool | None = None,
        taken_from: date | str | None = None,
        taken_until: date | str | None = None,
        keyword: str | None = None,
        credit: str | None = None,
        creator: str | None = None,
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
            public: True lists only the images that are public now, and False only the others.
            private: True lists only private images, and False only the others.
            hold: True lists only the images that are on hold, and False only the others.
            taken_from, taken_until: The first and the last day on which the photos were taken.
            keyword, credit, creator: A whole keyword, credit or name in `embedded`, in upper or lower case.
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
            private=private,
            hold=hold,
            taken_from=json_value(taken_from),
            taken_until=json_value(taken_until),
            keyword=keyword,
            credit=credit,
            creator=creator,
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

    async def tags(self, *, earlier: bool | None = None) -> AsyncGenerator[TagCount]:
        """Iterates over the tags of your images, each with its count.

        `earlier=False` doesn't count earlier versions.
        """
        async with aclosing(self._service.items("/api/v1/tags", request_fields(earlier=earlier))) as tags:
            async for tag in tags:
                yield tag

    async def create_archive(
        self, /, image_ids: Iterable[str] | None = None, *, tags: Iterable[str] | None = None, **filters: str | bool
    ) -> Archive:
        """Returns an address at which originals download as one ZIP, without a token, for five minutes.

        Give either `image_ids`, or filters of `images`, as in `create_archive(key_prefix="shoes/")`.
        """
        ids = None if image_ids is None else list(image_ids)
        body = request_fields(ids=ids, tag=tag_list(tags)) | filters
        return cast(Archive, await self._service.request_json("POST", "/api/v1/archives", json=body))

    async def usage(self) -> Usage:
        """Returns your account and role, and how much you have stored and may store."""
        return cast(Usage, await self._service.request_json("GET", "/api/v1/usage"))

    async def account(self) -> str:
        """Returns the `owner` of the images that you upload."""
        return (await self.usage())["account"]
