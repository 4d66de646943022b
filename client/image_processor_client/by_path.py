"""The client's methods for sources. sources.py builds their URLs without a request.

A source serves pictures by their paths, from keys or from an origin such as a web server.
"""

from collections.abc import Mapping
from typing import Any, cast

from image_processor_client.arguments import PROCESSING, id_of, request_fields, with_focus_of
from image_processor_client.resources import Source
from image_processor_client.service import Service


class PicturesByPath:
    """The part of both clients that asks about sources, and purges their pictures."""

    _service: Service

    async def sources(self) -> list[Source]:
        """Returns the sources that you own.

        To build URLs for a source, pass its `url` to `SourceUrls`.
        """
        page = await self._service.request_json("GET", "/api/v1/sources")
        return cast(list[Source], page["items"])

    async def source_url(self, image_id: str | Mapping[str, Any], processing: str) -> str | None:
        """Returns the URL by which a source shows what `link` would, or None if no source shows the image."""
        parameters = {"image": id_of(image_id), "processing": with_focus_of(image_id, processing)}
        description = await self._service.request_json("GET", PROCESSING, params=parameters)
        return cast(str | None, description["source_url"])

    async def purge(self, url: str | None = None, *, key: str | None = None, force: bool = False) -> list[str]:
        """Marks a source's picture as stale, so that the next request for it asks the origin again.

        Give either any `url` of the picture, or its `key`. Returns the cache tags with which to purge it from a CDN.

        With `force`, the path also forgets the files that were closed there, such as a trashed upload's. The origin's
        same file then shows again.
        """
        body = request_fields(url=url, key=key, force=force or None)
        purge = await self._service.request_json("POST", "/api/v1/purges", json=body)
        return cast(list[str], purge["tags"])
