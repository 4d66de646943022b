"""The client's methods that retry failed renditions, and show how the workers keep up."""

from typing import cast

from image_processor_client.arguments import image_path, request_fields
from image_processor_client.resources import Image, Overview
from image_processor_client.service import Service


class Jobs:
    """The part of both clients that handles the workers' jobs."""

    _service: Service

    async def retry(self, image_id: str) -> Image:
        """Queues an image's failed renditions again, and returns the image."""
        return cast(Image, await self._service.request_json("POST", f"{image_path(image_id)}/retry"))

    async def retry_all(self, code: str | None = None) -> int:
        """Queues all accounts' failed renditions again, or those with this error code, and returns their number.

        For admins.
        """
        return await self._service.post_in_pages("/api/v1/retries", request_fields(code=code), count_field="jobs")

    async def overview(self) -> Overview:
        """Returns the workers, the backlog, the failures and the last hour's figures.

        For admins.
        """
        return cast(Overview, await self._service.request_json("GET", "/api/v1/overview"))
