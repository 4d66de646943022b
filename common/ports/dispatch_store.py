"""The port that tracks which jobs have a message in the queue, and which need one."""

from datetime import timedelta
from typing import Protocol
from uuid import UUID

from common.domain.jobs.job import Job


class DispatchStore(Protocol):
    """Every unfinished job has a time at which it is *due*: from then on, the dispatcher sends its message.

    A job that waits with a message is left out of that, unless it is quarantined. So no method reads or writes a whole
    backlog.
    """

    async def mark_queued(self, job_id: UUID, fence: int, due_in: timedelta) -> Job | None:
        """Records that the broker has the job's message, and sets the status to `queued`.

        It is stale after `due_in`. The job gets a turn unless it waits already. The other jobs of its `message_group`
        become `queued` too, but get no turn.
        """

    async def mark_published(self, image_id: UUID, due_in: timedelta) -> None:
        """Does what `mark_queued` does, for a new image that no worker has claimed yet.

        During a burst of uploads, it may return first and write a moment later, or with this process's next
        `ImageStore.get` or `Catalog.page`.
        If that write is lost, the image stays due, and its message is sent again.
        """

    async def take_due(self, limit: int, hold: timedelta, *, after_owner: str | None = None) -> list[Job]:
        """Returns the jobs that have been due for longest, up to `limit`, and makes them due again after `hold`.

        Concurrent calls get different jobs.
        With `after_owner`, they are all of one owner: the first after it, by name, who has due jobs.

        A job in `processing` is due because its worker died. It becomes `queued`, and its attempt counts as an outage.
        `claim` can claim the jobs from now on, because a worker may receive the message before `mark_queued`. Only
        those that were waiting still wait.
        """

    async def take_waiting(self, waited: timedelta, due_in: timedelta, limit: int) -> list[Job]:
        """Of the `limit` jobs with the lowest turns, returns those whose message was sent at least `waited` ago.

        Records that the message is sent now, to be stale after `due_in`.

        They keep their turns. Concurrent calls get different jobs.
        """

    async def make_stranded_due(self, limit: int) -> None:
        """Makes jobs due whose message is stale, and whose image has no job with a turn.

        No worker would claim them otherwise.

        Looks at each owner's `limit` oldest jobs, and goes on while it finds some. A new turn would come after those
        anyway.
        """

    async def end_outage_pauses(self, longer_than: timedelta, limit: int) -> int:
        """Makes up to `limit` jobs due that would still pause for `longer_than` after an outage.

        Those are the jobs whose last error has one of OUTAGE_ENDINGS.

        Returns how many. That attempt no longer counts, so a service that comes and goes makes no job fail sooner.
        """

    async def end_pauses(self, *job_ids: UUID) -> list[Job]:
        """Makes jobs that pause before a retry due now, and returns them.

        Leaves out those that another call is changing.
        """

    async def waiting_for_others(self, image_id: UUID) -> list[UUID]:
        """Returns the ids of the image's jobs that pause until another of its jobs ends."""

    async def make_all_due(self) -> int:
        """Makes every unfinished job due now, except those that wait with a message, and returns how many.

        For the one-process mode, whose leases end with its process.
        """
