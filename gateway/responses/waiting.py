"""`Prefer: wait=N` (RFC 7240): the gateway responds as soon as the image is final, or after N seconds.

A wait also ends when the gateway stops or the client disconnects. When too many clients wait already, the gateway
responds at once and without Preference-Applied, as RFC 7240 allows, and the client asks again.
"""

import asyncio
import re
import time
from collections.abc import Awaitable, Callable
from functools import partial

from fastapi import Request
from starlette.datastructures import Headers

from common.domain.accounts.payer import Payer
from common.domain.images.image import Image
from common.domain.images.rendition import Rendition
from common.observability.telemetry import WAIT_SECONDS, WAITS
from gateway.http.streaming import disconnected
from gateway.images.get_image import has_final_status, wait_until_final
from gateway.state import Gateway

LONGEST_WAIT_SECONDS = 30
# RFC 7240, section 2, and 4.3 for `wait`.
_WAIT = re.compile(r'(?:^|,)\s*wait\s*=\s*"?([0-9]{1,1000})"?\s*(?=[,;]|$)', re.IGNORECASE | re.ASCII)


def wait_seconds(headers: Headers) -> int | None:
    """Returns how long the client wants to wait, at most LONGEST_WAIT_SECONDS, or None without a valid `wait`.

    The first valid one counts.
    """
    found = _WAIT.search(",".join(headers.getlist("Prefer")))
    return min(LONGEST_WAIT_SECONDS, int(found[1])) if found else None


def will_wait(request: Request, gateway: Gateway, payer: Payer, image: Image | Rendition) -> bool:
    """Returns whether `awaited` would wait, if it were called now."""
    return bool(wait_seconds(request.headers)) and not image.status.is_final and gateway.limits.waits.is_free_for(payer)


async def awaited[Awaited: (Image, Rendition)](
    request: Request,
    gateway: Gateway,
    payer: Payer,
    image: Awaited,
    read: Callable[[], Awaitable[Awaited]],
    is_final: Callable[[Awaited], bool] = has_final_status,
) -> tuple[Awaited, dict[str, str]]:
    """Waits if the request asks for it.

    Returns the image as it is then, and the headers to respond with. Raises ImageNotFound.

    `image` may also be one rendition. `read` returns it as it is now.
    """
    seconds = wait_seconds(request.headers)
    if seconds is None:
        return image, {}
    if seconds and not is_final(image):
        if not gateway.limits.waits.is_free_for(payer):
            WAITS.labels("declined").inc()
            return image, {}
        async with gateway.limits.waits.slot(payer):
            started = time.perf_counter()
            try:
                image = await _wait(request, gateway, image, read, seconds, is_final)
            finally:
                # Metrics of response times leave this out, as the client asked for it.
                request.state.waited_seconds = time.perf_counter() - started
                WAIT_SECONDS.observe(request.state.waited_seconds)
    return image, {"Preference-Applied": f"wait={seconds}"}


async def _wait[Awaited: (Image, Rendition)](
    request: Request,
    gateway: Gateway,
    image: Awaited,
    read: Callable[[], Awaitable[Awaited]],
    seconds: int,
    is_final: Callable[[Awaited], bool],
) -> Awaited:
    image_id = image.id if isinstance(image, Image) else image.image_id
    waiting = asyncio.create_task(
        wait_until_final(gateway.ports, partial(_uninterrupted, read), image_id, seconds, is_final, image)
    )
    stopping = asyncio.create_task(gateway.stopping.wait())
    gone = asyncio.create_task(disconnected(request.receive))
    try:
        await asyncio.wait([waiting, stopping, gone], return_when=asyncio.FIRST_COMPLETED)
        if waiting.done():
            return waiting.result()
        return await read()
    finally:
        for task in (waiting, stopping, gone):
            task.cancel()
        # Collects their exceptions, which the event loop would otherwise log.
        await asyncio.gather(waiting, stopping, gone, return_exceptions=True)


async def _uninterrupted[Awaited: (Image, Rendition)](read: Callable[[], Awaitable[Awaited]]) -> Awaited:
    """Lets a running query end if the wait is cancelled.

    Otherwise clients could close connections to the database by leaving.
    """
    reading = asyncio.ensure_future(read())
    try:
        return await asyncio.shield(reading)
    except asyncio.CancelledError:
        await asyncio.gather(reading, return_exceptions=True)
        raise
