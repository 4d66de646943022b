"""Cancel an account's waiting and delayed jobs."""

import asyncio
from datetime import datetime
from uuid import UUID

from common.domain.accounts.audit import Action
from common.domain.accounts.principal import Actor, Principal
from common.domain.images.label_checks import checked_tags
from common.domain.jobs.job_selection import JobSelection
from common.errors import Forbidden, InvalidParameter
from common.observability.telemetry import log
from common.ports import Ports
from common.usecases.announce import notify
from common.usecases.record_action import record_action
from common.usecases.resume_remakes import resume_remakes
from common.usecases.retry_jobs import BATCH, MAX_COUNTED, MAX_JOBS, update_cache


def check_may_cancel(caller: Principal) -> None:
    if not caller.is_admin:
        raise Forbidden("Only the role admin may cancel jobs. Deleting an image ends its jobs, too.")


def jobs_to_cancel(
    owner: str, tag: str | None, since: datetime | None, until: datetime | None, start: datetime
) -> JobSelection:
    """Returns the selection for a pass that began at `start`.

    Raises InvalidParameter.
    """
    if since and until and since >= until:
        raise InvalidParameter("until", "must be later than since")
    tag = None if tag is None else checked_tags([tag], "tag")[0]
    return JobSelection(state="cancellable", owner=owner, tag=tag, since=since, until=until, existing_at=start)


async def cancel_page(
    ports: Ports, selection: JobSelection, before: UUID | None, *, actor: Actor, dry_run: bool = False
) -> tuple[int, UUID | None]:
    """Cancels or only counts a page of jobs.

    Returns their number, and the next call's `before` if more may follow.
    """
    ids, last = await ports.catalog.job_ids(selection, before=before, limit=MAX_COUNTED if dry_run else MAX_JOBS)
    if dry_run:
        return len(ids), last
    cancelled = 0
    for start in range(0, len(ids), BATCH):
        jobs = await ports.jobs.cancel(*ids[start : start + BATCH])
        if jobs and not cancelled:
            await record_action(ports, actor, Action.JOBS_CANCEL, jobs[0].owner)
        await update_cache(ports, jobs)
        await asyncio.gather(*(notify(ports, image_id) for image_id in {job.image_id for job in jobs}))
        for image_id in {job.image_id for job in jobs if job.has_others}:
            await resume_remakes(ports, image_id)
        cancelled += len(jobs)
    log.info("jobs cancelled", jobs=cancelled)
    return cancelled, last
