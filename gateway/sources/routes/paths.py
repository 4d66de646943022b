"""Finding the image that a source's path shows now. A copy gets another id whenever its file changes."""

from typing import Annotated
from urllib.parse import quote
from uuid import UUID

from fastapi import APIRouter, Query, Request, Response
from pydantic import BaseModel

from common.domain.accounts.principal import Principal
from common.domain.images.label_checks import LONGEST_KEY
from common.domain.sources.source import DIGEST_MARK, Source, path_in
from common.errors import ImageNotFound
from gateway.auth import CallerOrReader
from gateway.http.negotiation import require_json
from gateway.problems import DOCUMENTED
from gateway.requester import HttpRequester
from gateway.responses.reading import NOT_CACHED, add_read, json_response
from gateway.sources.purge_path import targets_of_key
from gateway.sources.routes.purges import FetchedPath
from gateway.state import Gateway, InGateway

PATHS = "/api/v1/paths"
Key = Annotated[
    str,
    Query(max_length=LONGEST_KEY, pattern=r"^[^\x00-\x1f]+$", description="the source's `key_prefix` and the path"),
]


class PathList(BaseModel):
    """One item for each of your sources that has the key."""

    items: list[FetchedPath]


def paths_router() -> APIRouter:
    router = APIRouter(tags=["Sources"], responses=DOCUMENTED)
    add_read(router, PATHS, find_path, response_model=PathList)
    return router


async def find_path(caller: CallerOrReader, gateway: InGateway, request: Request, key: Key) -> Response:
    """Find the image that a source shows at a key now. The origin is asked whenever a visitor's request would."""
    require_json(request.headers)
    items = [
        FetchedPath(owner=source.owner, image_id=await _image_id_at(gateway, caller, request, source, key))
        for source in (target.path.source for target in targets_of_key(gateway.ports, caller, key))
    ]
    return json_response(PathList(items=items), NOT_CACHED)


async def _image_id_at(gateway: Gateway, caller: Principal, request: Request, source: Source, key: str) -> UUID | None:
    if DIGEST_MARK in key:  # The key of a copy by query doesn't tell the query, so the origin can't be asked.
        async with gateway.limits.reads.slot(caller.payer):
            holder = (await gateway.ports.paths.look_up(source.owner, key)).holder
        return holder.id if holder else None
    try:
        path = path_in(source, quote(key.removeprefix(source.key_prefix)))
        return (await gateway.sources.image_at(HttpRequester(request), path)).id
    except ImageNotFound:
        return None
