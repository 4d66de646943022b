"""The `202` of an upload with a token, which may wait for the upload's renditions."""

from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import islice

from fastapi import Request, Response

from common.domain.accounts.principal import Principal
from common.domain.images.image import Image
from common.errors import ImageNotFound, Unavailable
from gateway.responses.reading import NO_STORE, image_resource, json_response
from gateway.responses.waiting import awaited
from gateway.state import MAX_HELD_RENDITIONS, Gateway


async def respond_at_once(request: Request, gateway: Gateway, caller: Principal, image: Image) -> Response:
    """Responds to an upload for which `will_wait` is false."""
    # This doesn't wait. It only answers a `Prefer` header, if there is one.
    image, headers = await awaited(request, gateway, caller.payer, image, partial(gateway.image, caller, image.id))
    return await _response(gateway, image, headers)


async def respond_after_wait(request: Request, gateway: Gateway, caller: Principal, image: Image) -> Response:
    """Waits for the renditions as long as the client prefers, and responds.

    First release the upload's slot, and keep only `abridged_if_large(image)`, so that a long wait costs little.
    """
    # The upload is accepted, whatever happens during the wait.
    with suppress(Unavailable, ImageNotFound):
        latest, headers = await awaited(request, gateway, caller.payer, image, partial(gateway.image, caller, image.id))
        if not latest.is_abridged:
            return await _response(gateway, latest, headers)

        # With all its renditions, the image can be as large as a page of search results, so it shares their limit.
        async with gateway.limits.searches.slot(caller.payer):
            whole = await gateway.whole_image(caller, image.id)
            return await _response(gateway, whole, headers)
    return await _response(gateway, image, {})


def abridged_if_large(image: Image) -> Image:
    """Returns the image, but with only its first rendition if it has too many to keep in memory during a wait."""
    if image.rendition_count <= MAX_HELD_RENDITIONS:
        return image
    first_name = dict(islice(image.names.items(), 1))
    return replace(image.abridged(), names=first_name)


async def _response(gateway: Gateway, image: Image, wait_headers: dict[str, str]) -> Response:
    resource = await image_resource(gateway, image)
    headers = {"Location": resource.links.self_} | NO_STORE
    if not image.status.is_final:
        headers["Retry-After"] = "1"
    return json_response(resource, headers | wait_headers, 202)
