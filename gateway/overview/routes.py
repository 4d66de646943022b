"""The route by which an admin sees the workers and their backlog."""

from fastapi import APIRouter, Request, Response

from gateway.auth import Caller
from gateway.http.negotiation import require_json
from gateway.overview.read_overview import Overview
from gateway.problems import DOCUMENTED
from gateway.responses.reading import add_read, json_response
from gateway.state import InGateway


def overview_router() -> APIRouter:
    router = APIRouter(tags=["System"], responses=DOCUMENTED)
    add_read(router, "/api/v1/overview", overview, response_model=Overview)
    return router


async def overview(caller: Caller, gateway: InGateway, request: Request) -> Response:
    """The services, workers, jobs, failures and last hour, at most 15 seconds old unless the backlog is large. \
For admins."""
    require_json(request.headers)
    return json_response(await gateway.overview.get(caller))
