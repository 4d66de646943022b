"""Waits until a picture is ready, with long polls."""

import math
import time
from collections.abc import Callable

import httpx

from image_processor_client.arguments import ACCEPT_JSON
from image_processor_client.errors import NotFinished, ProcessingFailed
from image_processor_client.resources import Rendition
from image_processor_client.service import Service

# The service holds a request with `Prefer: wait` for at most this long.
MAX_LONG_POLL_SECONDS = 30
# The pause between polls when the service declines to hold them.
POLL_SECONDS = 1


def _status_of(resource: Rendition) -> str:
    return resource["status"]


async def poll_until_completed(
    service: Service, path: str, max_seconds: float, status_of: Callable[[Rendition], str] = _status_of
) -> Rendition:
    """Polls an image or a rendition until `status_of` says that it is completed, and returns it."""
    deadline = time.monotonic() + max_seconds
    while True:
        response = await _long_poll(service, path, deadline)
        resource: Rendition = response.json()
        status = status_of(resource)
        if status == "completed":
            return resource
        if status == "failed":
            raise ProcessingFailed(resource)
        if time.monotonic() >= deadline:
            raise NotFinished(f"The picture is still {status} after {max_seconds:g} seconds. It will be made later.")
        if "Preference-Applied" not in response.headers:
            # The service responded at once, because too many clients are waiting already.
            await service.network.sleep(POLL_SECONDS)


async def _long_poll(service: Service, path: str, deadline: float) -> httpx.Response:
    """Gets a resource, and asks the service to hold the response until the picture is ready.

    If this client has too many long polls open and none ends in time, it asks for an immediate response instead.
    """
    async with service.long_poll_turn(_seconds_to_wait(deadline)) as has_turn:
        seconds = math.ceil(_seconds_to_wait(deadline)) if has_turn else 0
        headers = {"Prefer": f"wait={seconds}", **ACCEPT_JSON}
        return await service.request("GET", path, headers=headers, has_turn=has_turn)


def _seconds_to_wait(deadline: float) -> float:
    """Returns how long the next long poll may last."""
    return max(0, min(MAX_LONG_POLL_SECONDS, deadline - time.monotonic()))
