"""The `202` of an upload with a token, which may wait for the upload's renditions."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import islice

from fastapi import Request, Response

from common.domain.image import Image
from common.domain.principal import Principal
from common.errors import ImageNotFound, Unavailable
from gateway.responses.reading import NO_STORE, image_resource, json_response
from gateway.responses.waiting import awaited, will_wait
from gateway.state import MAX_HELD_RENDITIONS, Gateway


async def accepted(
    request: Request, gateway: Gateway, caller: Principal, accept: Callable[[], Awaitable[Image]]
) -> Response:
    """Calls `accept` in one of the uploads' slots, and responds with its image.

    A wait begins after the slot is released.
    """
    async with gateway.limits.uploads.slot(caller.subject):
        image = await accept()
        if gateway.limits.uploads.has_waited() and await request.is_disconnected():
            gateway.limits.uploads.note_departure(asyncio.current_task())
        read = partial(gateway.image, caller, image.id)
        if not will_wait(request, gateway, caller, image):
            return await _response(gateway, *await awaited(request, gateway, caller, image, read))
    if image.rendition_count > MAX_HELD_RENDITIONS:
        image = replace(image.abridged(), names=dict(islice(image.names.items(), 1)))
    # The upload is accepted, whatever happens during the wait.
    with suppress(Unavailable, ImageNotFound):
        latest, applied = await awaited(request, gateway, caller, image, read)
        if not latest.is_abridged:
            return await _response(gateway, latest, applied)
        async with gateway.limits.searches.slot(caller.subject):  # whole, it can be as large as a page of a search
            return await _response(gateway, await gateway.whole_image(caller, image.id), applied)
    return await _response(gateway, image, {})


async def _response(gateway: Gateway, image: Image, headers: dict[str, str]) -> Response:
    resource = await image_resource(gateway, image)
    again = {} if image.status.is_final else {"Retry-After": "1"}
    return json_response(resource, {"Location": resource.links.self_} | NO_STORE | again | headers, 202)
