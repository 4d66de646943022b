"""Routes that queue failed renditions again."""

from contextlib import suppress
from typing import Annotated, Literal
from uuid import UUID

from fastapi import APIRouter, Request, Response
from pydantic import BaseModel, ConfigDict, Field, StrictBool, WithJsonSchema

from common.domain.images.rendition import FailureCode
from common.domain.jobs.job_selection import JobSelection
from common.errors import InvalidParameter
from common.resources import ImageResource
from gateway.auth import Caller
from gateway.http.json_bodies import describes_json, has_body, json_body
from gateway.images.retry_images import retry_all, retry_image
from gateway.problems import DOCUMENTED
from gateway.requests.cursors import cursor_of, position_in
from gateway.requests.parameters import PRINTABLE, ImageId
from gateway.requests.times import Time
from gateway.responses.reading import IMAGE, NOT_CACHED, image_resource, json_response
from gateway.state import InGateway

RETRIES = "/api/v1/retries"
# Written out, because `describes_json` can't refer to another schema.
Code = Annotated[FailureCode, WithJsonSchema({"type": "string", "enum": [code.value for code in FailureCode]})]


class RetriesRequest(BaseModel):
    model_config = ConfigDict(extra="forbid")

    state: Literal["failed", "delayed"] = Field("failed", description="`delayed` ends the pauses before retries")
    job_id: UUID | None = Field(None, description="only the job with this `id`, also if it was cancelled")
    owner: Annotated[str, PRINTABLE] | None = Field(None, description="only this account's jobs")
    code: Code | None = Field(None, description="only jobs that failed with this error; default: any but `cancelled`")
    failed_since: Time | None = Field(None, description="only jobs that failed at this time or later")
    failed_until: Time | None = Field(None, description="only jobs that failed at this time or earlier")
    dry_run: StrictBool = Field(False, description="only count the jobs")
    cursor: str | None = Field(None, description="the `next_cursor` of the last call; repeat that call's other fields")


class RetriesResource(BaseModel):
    """Says how many `jobs` this call has queued or counted. `next_cursor` is null at the end."""

    jobs: int
    next_cursor: str | None


def retries_router() -> APIRouter:
    router = APIRouter(tags=["Renditions"], responses=DOCUMENTED)
    router.post(
        f"{IMAGE}/retry",
        status_code=202,
        response_model=ImageResource,
        responses={200: {"model": ImageResource, "description": "Nothing was queued"}},
    )(retry_one_image)
    body = describes_json(RetriesRequest, is_required=False)
    router.post(RETRIES, status_code=202, response_model=RetriesResource, openapi_extra=body)(retry_failed_jobs)
    return router


async def retry_one_image(caller: Caller, gateway: InGateway, image_id: ImageId) -> Response:
    """Queue the image's failed renditions again, and end its pauses before retries."""
    async with gateway.limits.changes.slot(caller.payer):
        image, is_queued = await retry_image(gateway.ports, caller, image_id, gateway.renditions)
        return json_response(await image_resource(gateway, image), NOT_CACHED, 202 if is_queued else 200)


async def retry_failed_jobs(caller: Caller, gateway: InGateway, request: Request) -> Response:
    """Queue up to 1,000 failed or delayed renditions of all accounts again. Send `cursor` to go on. For admins."""
    body = await json_body(request, RetriesRequest) if has_body(request) else RetriesRequest.model_validate({})
    query = [body.model_dump_json(exclude={"code", "cursor", "job_id", "dry_run"})]
    if body.dry_run:
        query.append("dry run")  # a retry that went on from a count's cursor would skip jobs
    code, before = (body.code, None) if body.cursor is None else _continued(body.cursor, body.code, query)
    selection = JobSelection(
        state=body.state,
        job_id=body.job_id,
        owner=body.owner,
        code=code,
        failed_since=body.failed_since,
        failed_until=body.failed_until,
    )
    async with gateway.limits.bulk_changes.slot(caller.payer):
        jobs, last = await retry_all(gateway.ports, caller, selection, before, dry_run=body.dry_run)
    gateway.overview.invalidate()
    return json_response(
        RetriesResource(jobs=jobs, next_cursor=last and cursor_of(last, RETRIES, code, *query)), status=202
    )


def _continued(cursor: str, code: FailureCode | None, query: list[str]) -> tuple[FailureCode | None, UUID]:
    """Returns the code that the cursor was made for, and its position.

    Raises InvalidParameter.
    """
    for each in [code] if code else [None, *FailureCode]:
        with suppress(InvalidParameter):
            return each, position_in(cursor, RETRIES, each, *query)
    raise InvalidParameter(
        "cursor", "must be the next_cursor of a call with the same fields; begin again without a cursor"
    )
