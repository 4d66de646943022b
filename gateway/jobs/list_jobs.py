"""List jobs, for the API and for `image-processor jobs list`.

The names and types of a job are part of the contract.
"""

from datetime import datetime
from uuid import UUID

from pydantic import BaseModel

from common.domain.accounts.principal import Principal
from common.domain.images.image import Priority
from common.domain.jobs.job import Job
from common.domain.jobs.job_selection import JobPosition
from common.domain.jobs.report import GONE_AFTER, ListedState, worker_names
from common.errors import Forbidden
from common.ports import Ports


class JobResource(BaseModel):
    """The work on one rendition. `worker` is a `name` in the overview, \
or null until that worker has reported the job."""

    id: UUID
    image_id: UUID
    owner: str
    filename: str
    processing: str
    state: ListedState
    priority: Priority
    attempts: int
    since: datetime
    next_attempt_at: datetime | None
    last_error: str | None
    worker: str | None


def check_may_list(caller: Principal) -> None:
    if not caller.is_admin:
        raise Forbidden(
            "Only the role admin may list jobs. `GET /api/v1/images?status=queued` lists your own waiting images."
        )


async def list_jobs(
    ports: Ports, state: ListedState, owner: str | None, start: JobPosition | None, limit: int
) -> tuple[list[JobResource], JobPosition | None]:
    """Returns a page of jobs, and the start of the next page if there is one."""
    jobs = await ports.reports.list_jobs(state, owner, start, limit + 1)
    following = jobs.popitem()[0] if len(jobs) > limit else None
    reports = await ports.reports.live_reports(GONE_AFTER) if state is ListedState.RUNNING else []
    workers = {claim: name for each, name in worker_names(reports).items() for claim in (each.claims or "").split()}
    is_delayed = state is ListedState.DELAYED
    return [
        JobResource(
            id=job.id,
            image_id=job.image_id,
            owner=job.owner,
            filename=job.rendition.filename,
            processing=(job.rendition.remake or job.rendition).processing,
            state=state,
            priority=job.queue,
            attempts=job.rendition.attempts,
            since=job.first_error.at if is_delayed and job.first_error else job.rendition.updated_at,
            next_attempt_at=position.due_at if is_delayed else None,
            last_error=_last_error(job),
            worker=workers.get(job.claim_id),
        )
        for position, job in jobs.items()
    ], following


def _last_error(job: Job) -> str | None:
    error = job.rendition.failure or job.last_error
    return error.detail if error else None
