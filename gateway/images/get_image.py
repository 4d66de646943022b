"""Read an image's state, and wait until it has completed or failed.

The cache answers if it can, and may be a few seconds behind the database. An outage of the cache fails no read.
"""

import asyncio
import re
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from uuid import UUID

from common.domain.accounts.principal import Principal
from common.domain.images.image import Image
from common.domain.images.rendition import Rendition
from common.errors import ImageNotFound, Unavailable
from common.observability.telemetry import CACHE_READS, WAITS, log
from common.ports import Ports
from common.ports.status_cache import CACHED_SECONDS
from common.ports.store_slots import reads

_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{32}", re.IGNORECASE)
# A notification may get lost, so a waiting reader also polls at this interval.
POLL_SECONDS = 2.0
# The version that the cache reports for an image that it lacks.
_NOT_CACHED = 0
# A client can wait for an image, or for one of its renditions.


@reads  # one slot for all of it, because a second wait could outdate the image before it is cached
async def get_image(
    ports: Ports, principal: Principal, image_id: UUID, is_enough: Callable[[Image], bool] = lambda _: True
) -> Image:
    """Returns the image from the cache, or else from the database.

    A missing image and somebody else's image take the same steps, so that the response time doesn't tell them apart.

    Args:
        is_enough: Whether a cached image will do, although it may be a few seconds old.

    Raises:
        ImageNotFound: There is no such image, or the caller may not see it.
    """
    cached = await _read_cache(ports, image_id)
    if cached is not None and principal.may_see(cached.owner) and not cached.deleted and is_enough(cached):
        return cached

    started = time.monotonic()
    image = await ports.images.get(image_id)
    if image is None or not principal.may_see(image.owner):
        raise ImageNotFound

    # During a slow query, a newer version may have been cached and have expired. Ours would pass for the newest.
    was_quick = time.monotonic() - started < CACHED_SECONDS / 2
    if was_quick:
        await _write_cache(ports, image)
    return image


async def get_current_image(ports: Ports, principal: Principal, image_id: UUID) -> Image:
    """Returns the image as the database has it, whatever is cached. Raises ImageNotFound."""
    return await get_image(ports, principal, image_id, is_enough=lambda _: False)


async def _read_cache(ports: Ports, image_id: UUID) -> Image | None:
    try:
        image = await ports.cache.get(image_id)
    except Unavailable as error:
        CACHE_READS.labels("unavailable").inc()
        log.debug("cache not read", reason=error.reason)
        return None
    CACHE_READS.labels("miss" if image is None else "hit").inc()
    return image


async def _write_cache(ports: Ports, image: Image) -> None:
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


async def wait_until_final[Awaited: (Image, Rendition)](
    ports: Ports,
    read: Callable[[], Awaitable[Awaited]],
    image_id: UUID,
    seconds: float,
    is_final: Callable[[Awaited], bool] = has_final_status,
    known: Awaited | None = None,
) -> Awaited:
    """Returns the image as soon as it is final, or after `seconds` as it is then.

    Args:
        read: Returns the image, or the rendition, as it is now. It may raise ImageNotFound.
        known: What the caller has just written or read. It may save the first read.
    """
    now = asyncio.get_running_loop().time
    deadline = now() + seconds

    # Subscribe before reading, so that no change falls between the two.
    with ports.notifier.subscribe(image_id) as notified:
        if known is not None and await _is_still_current(ports, image_id, known):
            image = known
        else:
            image = await read()
        seen_version = image.version
        read_at = now()
        found_by = "woken"

        while not is_final(image) and now() < deadline:
            with suppress(TimeoutError):
                await asyncio.wait_for(notified.wait(), min(deadline - now(), POLL_SECONDS))

            found_by = "woken" if notified.is_set() else "polled"
            # Thousands of clients may be waiting, so a poll asks the cache whether a read is worth it.
            # So does the reader of a document, whom each of its pages wakes.
            asks_cache = not notified.is_set() or _is_document(image)
            notified.clear()
            if asks_cache and now() < deadline:
                cached_version = await _cached_version(ports, image_id)
                if not _may_have_changed(cached_version, seen_version, seconds_since_read=now() - read_at):
                    continue
                seen_version = cached_version or seen_version

            image = await read()
            read_at = now()

    WAITS.labels(found_by if is_final(image) else "over").inc()
    return image


def _is_document(awaited: Image | Rendition) -> bool:
    return isinstance(awaited, Image) and (awaited.pages or 1) > 1


async def _is_still_current(ports: Ports, image_id: UUID, known: Image | Rendition) -> bool:
    """Returns whether the cache shows that nothing has changed since `known` was read."""
    if not isinstance(known, Image):
        return False  # the cache has no versions of single renditions
    cached_version = await _cached_version(ports, image_id)
    return cached_version is not None and cached_version <= known.version


def _may_have_changed(cached_version: int | None, seen_version: int, seconds_since_read: float) -> bool:
    if cached_version is None:
        return True
    if cached_version == _NOT_CACHED:
        # Every change is cached, so one can be missing only if its entry has had time to expire.
        return seconds_since_read >= CACHED_SECONDS
    return cached_version > seen_version


async def _cached_version(ports: Ports, image_id: UUID) -> int | None:
    """Returns the image's version in the cache, or `_NOT_CACHED`. Returns None if the cache is unavailable."""
    try:
        return await ports.cache.version(image_id)
    except Unavailable:
        return None
