"""Lists images with all of their renditions, although the service's lists leave out a long document's pages."""

from collections.abc import AsyncIterator

from image_processor_client import AsyncClient, Image, Refused


async def with_all_pages(client: AsyncClient, listed: AsyncIterator[Image]) -> AsyncIterator[Image]:
    """Yields the images, and reads those again that lack pages. Skips one that is deleted meanwhile."""
    async for image in listed:
        if not image.get("omitted_pages"):
            yield image
            continue
        try:
            yield await client.get(image["id"])
        except Refused as error:
            if error.slug != "not-found":
                raise
