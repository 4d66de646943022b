"""Routes by which an admin sees and steers the jobs."""

from datetime import datetime
from typing import Annotated
from uuid import UUID

from fastapi import APIRouter, Query, Request, Response
from pydantic import BaseModel, ConfigDict, Field, StrictBool, TypeAdapter

from common.domain.jobs.report import ListedState
from gateway.auth import Caller
from gateway.http.json_bodies import describes_json, json_body
from gateway.http.negotiation import require_json
from gateway.images.routes.retries import RetriesResource
from gateway.jobs.cancel_jobs import cancel_page, check_may_cancel, jobs_to_cancel
from gateway.jobs.list_jobs import JobResource, check_may_list, list_jobs
from gateway.problems import DOCUMENTED
from gateway.requests.cursors import cursor_of_job, cursor_of_text, job_in, json_in
from gateway.requests.parameters import PRINTABLE, Cursor, Limit
from gateway.requests.times import Time
from gateway.responses.reading import add_read, json_response
from gateway.state import InGateway

JOBS = "/api/v1/jobs"
Owner = Annotated[str | None, PRINTABLE, Query(description="only this account's jobs")]


class JobPage(BaseModel):
    """`next_cursor` is null at the end."""

    items: list[JobResource]
    next_cursor: str | None


# What a cancellation's cursor holds: when its pass began, and how far it has come.
_PASS: TypeAdapter[tuple[datetime, UUID]] = TypeAdapter(tuple[Time, UUID])


class CancellationRequest(BaseModel):
    model_config = ConfigDict(extra="forbid")

    owner: Annotated[str, PRINTABLE] = Field(description="the account whose jobs are cancelled")
    tag: str | None = Field(None, description="only images with this tag")
    since: Time | None = Field(None, description="only images uploaded at this time or later")
    until: Time | None = Field(None, description="only images uploaded before this time")
    dry_run: StrictBool = Field(False, description="only count the jobs")
    cursor: str | None = Field(None, description="the `next_cursor` of the last call; repeat that call's other fields")


class CancellationResource(RetriesResource):
    """Says how many `jobs` this call has cancelled or counted. `next_cursor` is null at the end."""

    started_at: datetime = Field(description="when the first call began; a retry takes it as `failed_since`")
    ended_at: datetime = Field(
        description="when this call ended; a retry takes that of the last call as `failed_until`"
    )


def jobs_router() -> APIRouter:
    router = APIRouter(tags=["System"], responses=DOCUMENTED)
    add_read(router, JOBS, job_page, name="list_jobs", response_model=JobPage)
    body = describes_json(CancellationRequest)
    router.post("/api/v1/cancellations", status_code=202, response_model=CancellationResource, openapi_extra=body)(
        cancel_jobs
    )
    return router


async def cancel_jobs(caller: Caller, gateway: InGateway, request: Request) -> Response:
    """Cancel up to 1,000 waiting or delayed jobs of an account. Send `cursor` to go on. For admins."""
    check_may_cancel(caller)
    body = await json_body(request, CancellationRequest)
    query = body.model_dump_json(exclude={"cursor"})
    async with gateway.limits.bulk_changes.slot(caller.payer):
        start, before = (
            (await gateway.ports.upkeep.now(), None) if body.cursor is None else json_in(body.cursor, _PASS, query)
        )
        selection = jobs_to_cancel(body.owner, body.tag, body.since, body.until, start)
        jobs, last = await cancel_page(gateway.ports, selection, before, actor=caller.actor, dry_run=body.dry_run)
        end = await gateway.ports.upkeep.now()  # failures have the database's time, and this gateway's may differ
    gateway.overview.invalidate()
    cursor = cursor_of_text(_PASS.dump_json((start, last)).decode(), query) if last else None
    return json_response(
        CancellationResource(jobs=jobs, next_cursor=cursor, started_at=start, ended_at=end), status=202
    )


async def job_page(
    caller: Caller,
    gateway: InGateway,
    request: Request,
    state: ListedState,
    owner: Owner = None,
    limit: Limit = 100,
    cursor: Cursor = None,
) -> Response:
    """The jobs behind one of the overview's four numbers. For admins."""
    require_json(request.headers)
    check_may_list(caller)
    start = None if cursor is None else job_in(cursor, JOBS, state, owner)
    with gateway.limits.paid_by(caller.payer):
        items, following = await list_jobs(gateway.ports, state, owner, start, limit)
    return json_response(
        JobPage(items=items, next_cursor=cursor_of_job(following, JOBS, state, owner) if following else None)
    )
