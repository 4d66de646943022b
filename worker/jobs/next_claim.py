"""Decides what a worker claims next, or that it waits. claimer.py carries that out."""

from dataclasses import dataclass
from enum import Enum, auto

from common.domain.jobs.message import JobMessage

# Deleted images leave their messages behind. A busy worker drops those beyond this number, which take 10 MB in the
# broker.
MAX_JOBLESS_MESSAGES = 10_000


class NextClaim(Enum):
    """What a worker does for a message."""

    REFUSE = auto()
    """Leave the message to other workers."""
    NAMED_JOB = auto()
    """Claim the job that the message names."""
    NEXT_JOBS = auto()
    """Claim whichever jobs the scheduler says are next."""
    DROP_MESSAGE = auto()
    """Use up the message without a claim."""
    JOB_FOR_SPARE = auto()
    """Try to claim another owner's job for the spare render process."""
    WAIT = auto()
    """Keep the message until something changes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerState:
    """What the decision depends on.

    Attributes:
        takes_work: The worker isn't stopping, and doesn't leave its work to fitter ones.
        needs_job: A render process would soon be idle.
        may_fill_spare: Slow pictures occupy the regular processes, and it is time to ask for another owner's job.
        jobless_messages: How many more messages the queues have than there are unfinished jobs.
    """

    takes_work: bool
    needs_job: bool
    may_fill_spare: bool
    jobless_messages: int


def next_claim(message: JobMessage | None, worker: WorkerState) -> NextClaim:
    """Returns what to do for the message, which is None while the broker is unavailable."""
    if not worker.takes_work:
        return NextClaim.REFUSE
    # A job that may crash workers must run alone. A message from outside the priorities' queues is only about its job.
    if message and (message.is_quarantined or message.queue is None):
        return NextClaim.NAMED_JOB
    if worker.needs_job:
        return NextClaim.NEXT_JOBS
    if message and worker.jobless_messages > MAX_JOBLESS_MESSAGES:
        return NextClaim.DROP_MESSAGE
    if worker.may_fill_spare:
        return NextClaim.JOB_FOR_SPARE
    return NextClaim.WAIT
