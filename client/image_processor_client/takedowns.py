"""The client's methods that take a file down, keep it from coming back, and allow it again."""

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import cast
from urllib.parse import quote

from image_processor_client.arguments import image_path, request_fields
from image_processor_client.resources import HiddenFile, Takedown
from image_processor_client.service import Service

HIDDEN_FILES = "/api/v1/hidden-files"


class Takedowns:
    """The part of both clients that blocks files."""

    _service: Service

    async def take_down(self, image_id: str, reason: str | None = None) -> Takedown:
        """Ends every public use of an image's file, and returns what has ended and what remains.

        The image goes into the trash with its earlier versions and your other images of the same file. The file can't
        come back, by an upload or from an origin, until you call `allow_file`. Repeating the call is harmless.
        """
        path = image_path(image_id, "takedown")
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


def _hidden_file_path(image_id: str) -> str:
    return f"{HIDDEN_FILES}/{quote(str(image_id), safe='')}"
