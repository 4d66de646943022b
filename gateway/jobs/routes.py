"""Routes by which an admin sees and steers the jobs."""

from typing import Annotated

from fastapi import APIRouter, Query, Request, Response
from pydantic import BaseModel

from common.domain.report import ListedState
from gateway.auth import Caller
from gateway.http.negotiation import require_json
from gateway.jobs.list_jobs import JobResource, check_may_list, list_jobs
from gateway.problems import DOCUMENTED
from gateway.requests.cursors import cursor_of_job, job_in
from gateway.requests.parameters import PRINTABLE, Cursor, Limit
from gateway.responses.reading import add_read, json_response
from gateway.state import InGateway

JOBS = "/api/v1/jobs"
Owner = Annotated[str | None, PRINTABLE, Query(description="only this account's jobs")]


class JobPage(BaseModel):
    """`next_cursor` is null at the end."""

    items: list[JobResource]
    next_cursor: str | None


def jobs_router() -> APIRouter:
    router = APIRouter(tags=["System"], responses=DOCUMENTED)
    add_read(router, JOBS, job_page, response_model=JobPage)
    return router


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
    async with gateway.limits.searches.slot(caller.subject):
        items, following = await list_jobs(gateway.ports, state, owner, start, limit)
    return json_response(JobPage(items=items, next_cursor=cursor_of_job(following, JOBS, state, owner) if following else None))
