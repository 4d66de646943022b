"""The client's methods that describe, check and try processings, and get links to them.

A processing is a text of steps, such as `resize:400|grayscale`. A link is a signed URL that shows a processing of an
image without a token.
"""

from collections.abc import AsyncGenerator, Mapping, Sequence
from typing import Any

from image_processor_client.arguments import PROCESSING, id_of, image_path, request_fields, with_focus_of
from image_processor_client.resources import LinkedImage
from image_processor_client.service import Service


class Processings:
    """The part of both clients that handles processings and links."""

    _service: Service

    async def steps(self) -> list[dict[str, Any]]:
        """Returns the steps that the service knows, with those of plugins.

        Each has its description, examples and arguments.
        """
        description = await self._service.request_json("GET", PROCESSING)
        return list(description["steps"])

    async def default_processing(self) -> str:
        """Returns the steps of an upload that names no processing and no rendition, or `none`."""
        description = await self._service.request_json("GET", PROCESSING)
        return str(description["default_processing"])

    async def check(self, processing: str) -> str:
        """Checks that the service accepts steps or a preset, and returns the steps in their canonical form.

        Raises Refused if the service wouldn't accept these steps, or this preset, for any picture.
        """
        description = await self._service.request_json("GET", PROCESSING, params={"processing": processing})
        return str(description["processing"])

    async def preview(self, image_id: str | Mapping[str, Any], processing: str) -> bytes:
        """Returns the picture that `link` would show.

        The service doesn't store the picture, so it counts neither as a rendition nor against the quota.
        """
        path = image_path(id_of(image_id), "preview")
        parameters = {"processing": with_focus_of(image_id, processing)}
        response = await self._service.request("GET", path, params=parameters, expect_json=False)
        return response.content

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
        body = request_fields(processing=with_focus_of(image_id, processing), expires_in=expires_in, private=private)
        link = await self._service.request_json("POST", image_path(id_of(image_id), "links"), json=body)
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

    async def read_url(self, url: str) -> tuple[str, str]:
        """Returns the id of the image that a link or a source's URL shows, and its processing."""
        description = await self._service.request_json("GET", PROCESSING, params={"url": url})
        return description["image_id"], description["processing"]
