"""Read an image's state, and wait for a while until it is final."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import TypeVar
from uuid import UUID

from common.domain.image import Image
from common.domain.rendition import Rendition
from common.errors import Unavailable
from common.observability.telemetry import WAITS
from common.ports import Ports
from common.ports.status_cache import CACHED_SECONDS

# A notification may get lost, so a waiting reader also polls at this interval.
POLL_SECONDS = 2.0
Awaited = TypeVar("Awaited", Image, Rendition)


async def wait_until_final(ports: Ports, read: Callable[[], Awaitable[Awaited]], image_id: UUID, seconds: float) -> Awaited:
    """Returns the image as soon as it is final, or after `seconds` as it is then. `read` returns the image as it is now, or one
    of its renditions, and may raise ImageNotFound."""
    now = asyncio.get_running_loop().time
    deadline = now() + seconds
    with ports.notifier.subscribe(image_id) as notified:
        image = await read()
        seen, read_at, found_by = image.version, now(), "woken"
        while not image.status.is_final and (seconds_left := deadline - now()) > 0:
            with suppress(TimeoutError):
                await asyncio.wait_for(notified.wait(), min(seconds_left, POLL_SECONDS))
            if not notified.is_set() and now() < deadline:
                version = await _cached_version(ports, image_id)
                # A cache miss (0) gives no information, so the last read stays valid for a cache entry's lifetime.
                if version is not None and version <= seen and (version or now() - read_at < CACHED_SECONDS):
                    continue
                seen = version or seen
            found_by = "woken" if notified.is_set() else "polled"
            notified.clear()
            image, read_at = await read(), now()
    WAITS.labels(found_by if image.status.is_final else "over").inc()
    return image


async def _cached_version(ports: Ports, image_id: UUID) -> int | None:
    """Asks only the cache, because thousands of readers may wait. Without the cache, it reads the row."""
    try:
        return await ports.cache.version(image_id)
    except Unavailable:
        return None
