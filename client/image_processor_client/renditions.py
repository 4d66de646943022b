"""The client's methods that download, add, remake and delete an image's pictures.

A rendition is a named picture that the service makes from an image with a processing, and keeps.
"""

import math
import os
from pathlib import Path

from image_processor_client.arguments import ACCEPT_JSON, image_path, request_fields
from image_processor_client.files import replacing
from image_processor_client.resources import Image, Page, Rendition
from image_processor_client.service import Service
from image_processor_client.waiting import poll_until_completed


class Renditions:
    """The part of both clients that handles an image's stored pictures."""

    _service: Service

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

    async def pages(self, image_id: str, name: str = "default") -> list[Page]:
        """Returns the renditions that `page:all` has made under a name, in the order of their pages.

        It doesn't wait, so a page may be unfinished or have failed. The list is empty for a single picture's name.
        Raises ValueError if the image has no such name.
        """
        image: Image = await self._service.request_json("GET", image_path(image_id), headers=ACCEPT_JSON)
        pages = {
            rendition["page"]: Page(**rendition, name=page_name)
            for page_name, rendition in image["renditions"].items()
            if rendition["page"] and page_name == f"{name}-{rendition['page']}"
        }
        if not pages and name not in image["renditions"]:
            raise ValueError(f"The image has no rendition {name}. It has: {', '.join(_names_of(image)) or 'none'}.")
        return [pages[number] for number in sorted(pages)]

    async def add_rendition(
        self, image_id: str, name: str, processing: str, max_seconds: float = 300, *, wait: bool = True
    ) -> Rendition:
        """Makes one more picture from an image, and returns it when it is ready.

        A rendition that already exists isn't made again. With `page:all`, this waits for all pages, which `pages` then
        lists. With `wait=False`, it returns the rendition as it is at once, and an event tells when it is finished.

        Also raises ProcessingFailed if it can't be made, and NotFinished after `max_seconds`.
        """
        path = image_path(image_id, "renditions", name)
        accepted: Rendition = await self._service.request_json("PUT", path, json={"processing": processing})
        if not wait:
            return accepted
        return await poll_until_completed(self._service, path, max_seconds)

    async def remake(
        self, image_id: str, name: str, processing: str | None = None, max_seconds: float = math.inf
    ) -> Rendition:
        """Makes a rendition again, and returns it when the new picture is ready.

        It is made with its own steps or with `processing`.

        The old picture stays until then, and also if this raises ProcessingFailed. Raises NotFinished after
        `max_seconds`.
        """
        path = image_path(image_id, "renditions", name)
        await self._service.request("PUT", path, json=request_fields(remake=True, processing=processing))
        return await poll_until_completed(self._service, path, max_seconds, _remake_status_of)

    async def delete_rendition(self, image_id: str, name: str, *, force: bool = False) -> None:
        """Deletes any rendition but the upload's first.

        Does nothing if there is no such rendition. Links to the deleted picture keep working.

        Raises Refused (`rendition-of-upload`) for the first rendition. Any other rendition that the upload asked for
        can be deleted once it is completed.

        If the image has no first rendition, this one may be all that hides an area or faces at its path. Deleting it
        then raises Refused (`validation`), unless you give `force=True`.
        """
        await self._service.delete(image_path(image_id, "renditions", name), {"force": "true"} if force else None)


def _content_path(image_id: str, rendition: str | None, original: bool) -> str:
    if original:
        return image_path(image_id, "original")
    if rendition is None:
        return image_path(image_id, "content")
    return image_path(image_id, "renditions", rendition)


def _remake_status_of(rendition: Rendition) -> str:
    """Returns the status of the remake. The rendition's own status describes its old picture."""
    if rendition["remaking"]:
        return "being remade"
    if rendition["status"] == "completed" and rendition["remake_error"]:
        return "failed"
    return rendition["status"]


def _names_of(image: Image) -> list[str]:
    """Returns the names of an image's renditions, with one name for all of its pages."""
    renditions = image["renditions"].items()
    return list({name.removesuffix(f"-{each['page']}") if each["page"] else name: None for name, each in renditions})
