"""The route that trashes or deletes many images."""

from fastapi import APIRouter, Request, Response
from pydantic import BaseModel, ConfigDict, Field, StrictBool

from common.domain.images.image_selection import checked_selection
from gateway.auth import Caller
from gateway.http.json_bodies import describes_json, json_body
from gateway.images.delete_selection import SelectionDeleter
from gateway.problems import DOCUMENTED
from gateway.requests.cursors import cursor_of, position_in
from gateway.responses.reading import json_response
from gateway.state import InGateway

DELETIONS = "/api/v1/deletions"


class DeletionRequest(BaseModel):
    model_config = ConfigDict(extra="forbid")

    tag: str | None = Field(None, description="only images with this tag")
    key_prefix: str | None = Field(None, description="only images whose key begins or began so; it ends with `/`")
    forever: StrictBool = Field(False, description="delete the images for good, also those in the trash")
    dry_run: StrictBool = Field(False, description="only count the images")
    cursor: str | None = Field(None, description="the `next_cursor` of the last call; repeat that call's other fields")


class DeletionResource(BaseModel):
    """Says how many `images` this call has trashed, deleted or counted. `next_cursor` is null at the end."""

    images: int
    held: int = Field(description="how many more `forever` has left in place, because they are on hold")
    next_cursor: str | None


def deletions_router() -> APIRouter:
    router = APIRouter(tags=["Images"], responses=DOCUMENTED)
    body = describes_json(DeletionRequest)
    router.post(DELETIONS, status_code=202, response_model=DeletionResource, openapi_extra=body)(delete_images)
    return router


async def delete_images(caller: Caller, gateway: InGateway, request: Request) -> Response:
    """Trash or delete up to 200 of your own images by `tag` or `key_prefix`. Their earlier versions go and count too.

    Send `cursor` to go on.
    """
    body = await json_body(request, DeletionRequest)
    selection = checked_selection(caller.subject, body.tag, body.key_prefix, with_trash=body.forever)
    query = (DELETIONS, caller.subject, body.model_dump_json(exclude={"cursor"}))
    before = None if body.cursor is None else position_in(body.cursor, *query)

    deleter = SelectionDeleter(gateway.ports, gateway.limits, caller, selection)
    async with gateway.limits.bulk_changes.slot(caller.payer):
        progress = await deleter.run_page(before, forever=body.forever, dry_run=body.dry_run)
    cursor = cursor_of(progress.last, *query) if progress.last else None
    return json_response(DeletionResource(images=progress.images, held=progress.held, next_cursor=cursor), status=202)
