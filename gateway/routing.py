"""A faster route for endpoints of one image.

FastAPI needs longer to resolve an endpoint's dependencies than everything else in a status read takes. The endpoints still declare
their dependencies, for the API's description, and this route calls the same functions in the same order.
"""

from collections.abc import Callable, Coroutine
from typing import Any

from fastapi import Request, Response
from fastapi.routing import APIRoute

from gateway.inputs.parameters import only_known_parameters
from gateway.state import caller_of, gateway_of, image_id_of


class ImageRoute(APIRoute):
    """The endpoint's arguments have to be `caller: Caller, gateway: InGateway, image_id: ImageId, request: Request`."""

    def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
        endpoint = self.endpoint

        async def handle(request: Request) -> Response:
            gateway = await gateway_of(request)
            caller = await caller_of(request, gateway)
            await only_known_parameters(request, caller)
            image_id = await image_id_of(request.path_params["id"])
            response: Response = await endpoint(caller, gateway, image_id, request)
            return response

        return handle
