"""Routes that keep a hidden image's file from coming back, list such files, and allow one again."""

from dataclasses import asdict
from datetime import datetime
from typing import Annotated, Self
from uuid import UUID

from fastapi import APIRouter, Path, Request, Response
from pydantic import BaseModel, BeforeValidator, Field

from common.domain.accounts.principal import Principal
from common.domain.images.hidden_files import HIDDEN_FILES, HiddenFile
from gateway.auth import Caller, CallerOrReader
from gateway.http.negotiation import require_json
from gateway.images.get_image import image_id_of
from gateway.images.hide_file import Refuser, allow_file, may_lift, refuse_file, still_refused_by
from gateway.images.list_images import list_hidden_files
from gateway.images.routes.listing import Owner
from gateway.problems import DOCUMENTED
from gateway.requests.cursors import cursor_of, position_in
from gateway.requests.parameters import Cursor, Limit
from gateway.responses.reading import NOT_CACHED, add_read, json_response
from gateway.state import InGateway

ImageIdInPath = Annotated[UUID, Path(), BeforeValidator(image_id_of)]


class HiddenFileResource(BaseModel):
    """A file that an account refuses, or has just allowed. `sha256` is null if the service doesn't know it."""

    image_id: UUID
    owner: str = Field(description="empty if an admin's takedown has outlasted the erasure of its account")
    sha256: str | None
    key: str | None = Field(description="the image key whose path a takedown has blocked")
    reason: str | None
    binds_all: bool = Field(description="an admin has taken it down, so no source of any account shows it")
    created_at: datetime | None
    may_lift: bool = Field(description="you may allow it again")
    filename: str | None = Field(None, description="in a list or a takedown: its image's name, unless that is deleted")
    still_refused_by: Refuser | None = Field(
        None, description="after lifting: an admin's takedown still binds the `account`, or only its `sources`"
    )

    @classmethod
    def of(cls, hidden_file: HiddenFile, caller: Principal, filename: str | None = None) -> Self:
        return cls.model_validate(
            asdict(hidden_file) | {"may_lift": may_lift(caller, hidden_file), "filename": filename}
        )


class HiddenFilePage(BaseModel):
    """`next_cursor` is null at the end."""

    items: list[HiddenFileResource]
    next_cursor: str | None


def hidden_files_router() -> APIRouter:
    router = APIRouter(tags=["Images"], responses=DOCUMENTED)
    path = f"{HIDDEN_FILES}/{{image_id}}"
    router.put(path, response_model=HiddenFileResource)(refuse_hidden_file)
    router.delete(path, response_model=HiddenFileResource)(allow_hidden_file)
    add_read(router, HIDDEN_FILES, hidden_file_page, name="list_hidden_files", response_model=HiddenFilePage)
    return router


async def hidden_file_page(
    caller: CallerOrReader,
    gateway: InGateway,
    request: Request,
    limit: Limit = 100,
    cursor: Cursor = None,
    owner: Owner = None,
) -> Response:
    """The files that your account refuses, or those of `owner`. `owner=*` lists all that you may see."""
    require_json(request.headers)
    after = None if cursor is None else position_in(cursor, caller.subject, owner)
    with gateway.limits.paid_by(caller.payer):
        found = await list_hidden_files(gateway.ports, caller, owner=owner, after=after, limit=limit + 1)
        names = await gateway.ports.hidden_files.filenames([each.image_id for each in found[:limit]])
    items = [HiddenFileResource.of(each, caller, names.get(each.image_id)) for each in found[:limit]]
    next_cursor = cursor_of(items[-1].image_id, caller.subject, owner) if len(found) > limit else None
    return json_response(HiddenFilePage(items=items, next_cursor=next_cursor), NOT_CACHED)


async def refuse_hidden_file(caller: Caller, gateway: InGateway, image_id: ImageIdInPath) -> Response:
    """From now on, uploading, restoring or moving this image's file gets `409` in its account."""
    async with gateway.limits.changes.slot(caller.payer):
        hidden_file = await refuse_file(gateway.ports, caller, image_id)
    return json_response(HiddenFileResource.of(hidden_file, caller))


async def allow_hidden_file(caller: Caller, gateway: InGateway, image_id: ImageIdInPath) -> Response:
    """Allow the file again. The `409` names the id, which also works after the image is deleted. \
Only an admin can lift an admin's takedown."""
    async with gateway.limits.changes.slot(caller.payer):
        hidden_file = await allow_file(gateway.ports, caller, image_id)
        lifted = HiddenFileResource.of(hidden_file, caller)
        sources = gateway.url_parser.sources.values()
        lifted.still_refused_by = await still_refused_by(gateway.ports, hidden_file, sources)
    return json_response(lifted)
