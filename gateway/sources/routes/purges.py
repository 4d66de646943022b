"""Purging a source's picture, after its file has changed at the origin."""

from uuid import UUID

from fastapi import APIRouter, Request, Response
from pydantic import BaseModel, ConfigDict, Field, StrictBool

from common.domain.images.label_checks import LONGEST_KEY
from common.errors import ImageNotFound, InvalidParameter
from gateway.auth import Caller
from gateway.dialects.file_at_url import file_at
from gateway.http.json_bodies import describes_json, json_body
from gateway.problems import DOCUMENTED
from gateway.requester import HttpRequester
from gateway.responses.reading import json_response
from gateway.sources.purge_path import NO_SOURCE, fetch_targets, purge_path, targets_of_file, targets_of_key
from gateway.state import InGateway

PURGES = "/api/v1/purges"
LONGEST_URL = 16_384
MAX_BODY_BYTES = 2 * LONGEST_URL


class PurgeRequest(BaseModel):
    """The picture to purge. Give either `url` or `key`."""

    model_config = ConfigDict(extra="forbid")

    url: str | None = Field(
        None, min_length=1, max_length=LONGEST_URL, description="any URL of the picture, in any dialect"
    )
    key: str | None = Field(
        None, max_length=LONGEST_KEY, pattern=r"^[^\x00-\x1f]+$", description="the source's `key_prefix` and the path"
    )
    fetch: StrictBool = Field(False, description="ask the origin now, and not at the next request")
    force: StrictBool = Field(
        False,
        description="also show the origin's file if you had trashed it here, hidden a part of it, or given it a window",
    )


class FetchedPath(BaseModel):
    """What a path shows in one source."""

    owner: str = Field(description="the source's account")
    image_id: UUID | None = Field(description="the image that the path shows now; null if the file is gone")


class PurgeResource(BaseModel):
    """The result of a purge. `tags`: the cache tags of the path and its image, as in `Cache-Tag`."""

    tags: list[str]
    detail: str | None = Field(
        None, description="set if nothing was stored for this path, or a file stays closed there"
    )
    fetched: list[FetchedPath] = Field([], description="empty without `fetch`")


def purges_router() -> APIRouter:
    router = APIRouter(tags=["Sources"], responses=DOCUMENTED)
    router.add_api_route(
        PURGES,
        purge_pictures,
        methods=["POST"],
        response_model=PurgeResource,
        openapi_extra=describes_json(PurgeRequest),
    )
    return router


async def purge_pictures(caller: Caller, gateway: InGateway, request: Request) -> Response:
    """Forget the pictures of a path in one of your sources, so that the next request asks the origin. \
Your work stays."""
    body = await json_body(request, PurgeRequest, MAX_BODY_BYTES)
    settings = gateway.settings
    if body.url and not body.key:
        try:
            targets = targets_of_file(caller, file_at(gateway.url_parser, body.url, settings.base_url))
        except ImageNotFound:
            # The message must not reveal whether somebody else has such a source.
            raise ImageNotFound(NO_SOURCE.format("URL")) from None
    elif body.key and not body.url:
        targets = targets_of_key(gateway.ports, caller, body.key)
    else:
        raise InvalidParameter("url", 'give either this or `key`, as in {"key": "shop/shoes/red.jpg"}')
    async with gateway.limits.changes.slot(caller.payer):
        purged = await purge_path(gateway.ports, gateway.sources, settings.signing_keys, targets, force=body.force)
    fetched = await fetch_targets(HttpRequester(request), gateway.sources, targets) if body.fetch else []
    resource = PurgeResource(
        tags=purged.tags,
        detail=purged.detail,
        fetched=[FetchedPath(owner=each.owner, image_id=each.image_id) for each in fetched],
    )
    return json_response(resource, {"Cache-Control": "no-store"})
