"""Read an image's state, from the cache or else from the rows, and wait for a while until it is final."""

import asyncio
import re
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import TypeVar
from uuid import UUID

from common.domain.image import Image
from common.domain.principal import Principal
from common.domain.rendition import Rendition
from common.errors import ImageNotFound, Unavailable
from common.observability.telemetry import CACHE_READS, WAITS, log
from common.ports import Ports
from common.ports.status_cache import CACHED_SECONDS

_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{32}", re.IGNORECASE)
# A notification may get lost, so a waiting reader also polls at this interval.
POLL_SECONDS = 2.0
Awaited = TypeVar("Awaited", Image, Rendition)


async def get_image(
    ports: Ports, principal: Principal, image_id: UUID, is_enough: Callable[[Image], bool] = lambda _: True
) -> Image:
    """Returns the image.

    Raises ImageNotFound if there is none, or if the caller may not see it.

    The cache may be a few seconds old. `is_enough` says whether what it knows is enough for the caller.

    Both cases take the same steps, so that the time they take doesn't tell them apart.
    """
    cached = await _cached(ports, image_id)
    if cached is not None and principal.may_see(cached.owner) and not cached.deleted and is_enough(cached):
        return cached
    started = time.monotonic()
    image = await ports.images.get(image_id)
    if image is None or not principal.may_see(image.owner):
        raise ImageNotFound
    # A row that took long to read may be older than a version that the cache has already forgotten.
    if time.monotonic() - started < CACHED_SECONDS / 2:
        await _remember(ports, image)
    return image


async def _cached(ports: Ports, image_id: UUID) -> Image | None:
    try:
        image = await ports.cache.get(image_id)
    except Unavailable as error:
        CACHE_READS.labels("unavailable").inc()
        log.debug("cache not read", reason=error.reason)
        return None
    CACHE_READS.labels("miss" if image is None else "hit").inc()
    return image


async def _remember(ports: Ports, image: Image) -> None:
    try:
        await ports.cache.put(image)
    except Unavailable as error:
        log.debug("cache not written", reason=error.reason)


def image_id_of(image_id: str) -> UUID:
    """Reads an id, with or without dashes.

    An id that isn't a UUID can't belong to an image, so this raises ImageNotFound.
    """
    if not _UUID.fullmatch(image_id):
        raise ImageNotFound
    return UUID(image_id)


def has_final_status(image: Image | Rendition) -> bool:
    return image.status.is_final


async def wait_until_final(
    ports: Ports,
    read: Callable[[], Awaitable[Awaited]],
    image_id: UUID,
    seconds: float,
    is_final: Callable[[Awaited], bool] = has_final_status,
    known: Awaited | None = None,
) -> Awaited:
    """Returns the image as soon as it is final, or after `seconds` as it is then.

    `read` returns the image as it is now, or one of its renditions, and may raise ImageNotFound. `known`: what the
    caller has just written or read.
    """
    now = asyncio.get_running_loop().time
    deadline = now() + seconds
    with ports.notifier.subscribe(image_id) as notified:
        # A change before the subscription would be in the cache, which has the versions of whole images.
        version = await _cached_version(ports, image_id) if isinstance(known, Image) else None
        image = known if known and version is not None and version <= known.version else await read()
        seen, read_at, found_by = image.version, now(), "woken"
        while not is_final(image) and (seconds_left := deadline - now()) > 0:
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
    WAITS.labels(found_by if is_final(image) else "over").inc()
    return image


async def _cached_version(ports: Ports, image_id: UUID) -> int | None:
    """Asks only the cache, because thousands of readers may wait.

    Without the cache, it reads the row.
    """
    try:
        return await ports.cache.version(image_id)
    except Unavailable:
        return None
