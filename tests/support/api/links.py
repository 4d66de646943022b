"""Signs links, and renders their pictures."""

import asyncio
import hashlib
from datetime import UTC, datetime, timedelta
from uuid import UUID

import httpx

from common.config.settings import DEVELOPMENT_LINK_KEY
from common.domain.delivery.link import link_path
from common.domain.images.rendition import Result
from common.ports.blob_store import Bucket
from tests.support.api.gateway import MOMENT, World
from tests.support.polling import eventually

KEY = bytes.fromhex(DEVELOPMENT_LINK_KEY)
SMALL = b"a small picture"


def signed(image_id: UUID, steps: str, ends_in: float | None = None, key: bytes = KEY) -> str:
    return link_path(key, image_id, steps, None if ends_in is None else datetime.now(UTC) + timedelta(seconds=ends_in))


async def row_of(world: World, image_id: UUID, steps: str) -> UUID:
    """Waits until somebody has asked for that picture."""

    async def is_there() -> bool:
        return await world.images.rendition(image_id, steps) is not None

    await eventually(is_there, "the picture to be asked for")
    row = await world.images.rendition(image_id, steps)
    assert row is not None
    return row.id


async def render(world: World, image_id: UUID, steps: str, content: bytes = SMALL, kind: str = "image/webp") -> None:
    """Does what a worker does."""
    image = await world.images.claim(await row_of(world, image_id, steps), MOMENT)
    assert image is not None
    world.blobs.objects[Bucket.PROCESSED, image.result_key] = content
    made = Result(
        key=image.result_key,
        content_type=kind,
        size_bytes=len(content),
        sha256=hashlib.sha256(content).hexdigest(),
        width=9,
        height=9,
    )
    assert await world.images.complete(image.id, image.fence, made)
    await world.notifier.notify(image_id)


async def made(world: World, image_id: UUID, steps: str, path: str | None = None, **headers: str) -> httpx.Response:
    """The response to the first request."""
    asking = asyncio.create_task(world.http.get(path or signed(image_id, steps), headers=headers))
    await render(world, image_id, steps)
    return await asyncio.wait_for(asking, 15)


CHROME = "image/avif,image/webp,image/apng,image/svg+xml,image/*,*/*;q=0.8"
