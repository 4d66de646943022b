"""The dispatcher's queries: which jobs need a message in the broker's queue, and which have one.

A job is a row of `renditions` with a `state` (see JobState). At its `due_at`, it becomes *due*: `take_due` returns it,
the dispatcher publishes its message, and `mark_queued` records that. A QUEUED job has a message, so `take_due` leaves
it out, and no method reads a whole backlog. Its `due_at` says when that message counts as *stale*.

A message only wakes a worker, which then claims the job whose *turn* it is. A turn is a number that shares the workers
fairly between *lanes* (accounts). A job that keeps crashing workers is *quarantined*, and gets no turn. A job's *fence*
grows with each claim, so a write with an older fence changes nothing.
"""

from datetime import datetime, timedelta
from functools import cached_property
from typing import Any
from uuid import UUID

from sqlalchemy import Boolean, ColumnElement, Integer, Select, Text, bindparam, case, func, select, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import PreparedStatement
from common.adapters.sql.images.tables import DELETIONS, RENDITIONS
from common.adapters.sql.index_order import InIndexOrder, unindexed
from common.adapters.sql.jobs import scheduler
from common.adapters.sql.jobs.documents import giving_turn, selecting_next_page, selecting_unfinished
from common.adapters.sql.jobs.job_change import JobChange, change_jobs
from common.adapters.sql.jobs.mark_queued import PublishedBatch
from common.adapters.sql.jobs.states import (
    FENCE,
    HAS_LANE,
    IS_RUNNING,
    JOB_ID,
    MET_OUTAGE,
    NEEDS_DISPATCH,
    NOT_QUARANTINED,
    OF_IMAGE,
    crash_columns,
    delayed_columns,
    fenced,
    is_in,
    is_one_of,
    is_pausing,
    lock_claimable,
    new_version_where,
    queued_columns,
)
from common.domain.images.rendition import AskedBy, DelayCode
from common.domain.jobs.job import Job, JobState
from common.ports.store_slots import SlottedStore, changes, reads, searches

_C = RENDITIONS.c
# See `has_many_unfinished`.
MANY_UNFINISHED = 4
_IN_ORDER = InIndexOrder(RENDITIONS)


def earliest_due() -> ColumnElement[datetime]:
    """Returns the time from which `take_due` finds a job."""
    # Unlike EXISTS, the first in an index's order is read from that index, whatever the statistics say.
    times = select(_C.due_at).select_from(_IN_ORDER).where(NEEDS_DISPATCH)
    return times.order_by(_C.due_at).limit(scheduler.ONE).scalar_subquery()


class DispatchStore(SlottedStore):
    def __init__(self, database: Database, published: PublishedBatch) -> None:
        self._db = database
        self._published = published

    @changes
    async def mark_queued(self, job_id: UUID, fence: int, due_in: timedelta) -> Job | None:
        """Records that the broker has the job's message, which is stale after `due_in`, and gives the job a turn.

        The other jobs of its `message_group` become QUEUED too, without a turn. Returns None if the job has been
        claimed or has ended meanwhile.
        """
        parameters = {"job_id": job_id, "of_fence": fence, "due_in": self._db.due_in(due_in)}
        queued = next(iter(await self._marking_queued.jobs(parameters)), None)
        if queued is not None and queued.has_others and not queued.is_quarantined:
            is_linked = queued.rendition.asked_by is AskedBy.LINK
            group = {"job_id": queued.id, "of_image": queued.image_id, "is_linked": is_linked}
            marking = self._marking_other_pages if queued.is_of_document else self._marking_others
            await self._db.rows(marking, group | {"due_in": self._db.due_in(due_in)})
        return queued

    @changes
    async def offer_next_page(self, image_id: UUID, due_in: timedelta) -> Job | None:
        """Gives a turn to the next of a document's waiting jobs, and returns it. The caller sends its message.

        Returns None if no job waits, or if one has a turn already.
        """
        image = {"of_image": image_id}
        while found := await self._db.rows(self._selecting_next_page, image):
            [row] = found
            if row["turn"] is not None:
                break
            chosen = {"job_id": row["id"], "of_lane": row["account"], "due_in": self._db.due_in(due_in)}
            if offered := await self._giving_turn.jobs(image | chosen):
                return offered[0]
        return None

    @reads
    async def has_many_unfinished(self, job: Job) -> bool:
        """Whether MANY_UNFINISHED renditions of the job's image, asked for in the same way, have no outcome yet."""
        parameters = {"of_image": job.image_id, "of_requester": job.rendition.asked_by.value}
        return len(await self._db.rows(self._selecting_unfinished, parameters)) == MANY_UNFINISHED

    @changes
    async def mark_published(self, image_id: UUID, due_in: timedelta) -> None:
        """Does what `mark_queued` does, for a new image that no worker has claimed yet.

        During a burst of uploads, it may return first and write a moment later, or with this process's next
        `ImageStore.get` or `Catalog.page`.
        If that write is lost, the image stays due, and its message is sent again.
        """
        await self._published.add(image_id, due_in)

    @changes
    async def take_due(self, limit: int, hold: timedelta, *, after_owner: str | None = None) -> list[Job]:
        """Returns the jobs that have been due for longest, up to `limit`, and makes them due again after `hold`.

        Concurrent calls get different jobs.
        With `after_owner`, they are all of one owner: the first after it, by name, who has due jobs.

        A job in `processing` is due because its worker died. It becomes `queued`, and its attempt counts as an outage.
        `claim` can claim the jobs from now on, because a worker may receive the message before `mark_queued`. Only
        those that were waiting still wait.
        """
        parameters = {"at_most": limit, "due_in": self._db.due_in(hold)}
        if after_owner is None:
            return await self._taking_oldest.jobs(parameters)
        return await self._taking_of_next_owner.jobs(parameters | {"after_owner": after_owner})

    @changes
    async def take_waiting(self, waited: timedelta, due_in: timedelta, limit: int) -> list[Job]:
        """Of the `limit` jobs with the lowest turns, returns those whose message was sent at least `waited` ago.

        Records that it is sent again now, to be stale after `due_in`. Concurrent calls get different jobs.
        """
        first = scheduler.waiting(_C.id).order_by(_C.turn, _C.id).limit(limit)
        is_late = is_in(JobState.QUEUED) & (_C.queued_at <= self._db.after(-waited))
        return await self._change(first, is_late, **queued_columns(self._db, self._db.after(due_in)))

    @changes
    async def make_stranded_due(self, limit: int) -> None:
        """Makes *stranded* jobs due: their message is stale, and no job of their image has a turn to bring a worker.

        Checks each owner's `limit` oldest jobs, and goes on while it finds some. A new turn would follow those anyway.
        """
        now = self._db.current_time()
        other = RENDITIONS.alias("other")
        with_turn = select(other.c.id).where(other.c.image_id == _C.image_id, unindexed(other.c.turn.is_not(None)))
        image_has_no_turn = with_turn.correlate(RENDITIONS).limit(1).scalar_subquery().is_(None)
        is_stranded = is_in(JobState.QUEUED) & (_C.due_at <= now) & image_has_no_turn

        by_owner = select(_C.id).where(HAS_LANE).order_by(_C.owner, _C.due_at, _C.id).correlate(None)
        # Steps from owner to owner. If an owner's oldest job isn't due, none of theirs is.
        first_owner = by_owner.with_only_columns(_C.owner, _C.due_at <= now).limit(1)
        owner = ""
        while found := (await self._db.execute(first_owner.where(_C.owner > owner))).first():
            owner, may_have_stranded = list(found)
            oldest_jobs = by_owner.where(_is_of_owner(owner)).limit(limit)
            while may_have_stranded:
                changed = await self._change(oldest_jobs, is_stranded, **delayed_columns(now))
                may_have_stranded = bool(changed)

    @changes
    async def end_outage_pauses(self, longer_than: timedelta, limit: int) -> int:
        """Makes up to `limit` jobs due that would still pause for `longer_than` after an outage. Returns how many.

        The attempt that met the outage is refunded, so a service that comes and goes makes no job fail sooner.
        """
        is_far_off = _C.due_at > self._db.after(longer_than)
        has_attempt_to_refund = _C.outages.between(1, _C.attempts)
        waits_after_outage = is_in(JobState.DELAYED) & MET_OUTAGE & has_attempt_to_refund
        paused = select(_C.id).select_from(_IN_ORDER).where(NEEDS_DISPATCH, is_far_off, unindexed(waits_after_outage))
        ended = await self._change(
            paused.order_by(_C.due_at).limit(limit),
            is_far_off & waits_after_outage,
            due_at=self._db.current_time(),
            attempts=_C.attempts - 1,
            outages=_C.outages - 1,
            version=_C.version + 1,
        )
        return len(ended)

    @changes
    async def end_pauses(self, *job_ids: UUID) -> list[Job]:
        """Makes jobs that pause before a retry due now, and returns them. Skips those that are locked."""
        ids = select(_C.id).where(_C.id.in_(job_ids))
        return await self._change(ids, is_pausing(self._db), due_at=self._db.current_time(), version=_C.version + 1)

    @searches
    async def waiting_for_others(self, image_id: UUID) -> list[UUID]:
        """Returns the ids of the image's jobs that pause until another of its jobs ends."""
        return [row["id"] for row in await self._db.rows(self._waiting_for_others, {"of_image": image_id})]

    async def _change(self, ids: Select[Any], condition: ColumnElement[bool], **values: object) -> list[Job]:
        """Writes `values` to the jobs among `ids` that meet the condition and aren't locked, and returns them."""
        # The ids are read first, because the planner might join them with the whole backlog.
        found = (await self._db.execute(ids)).scalars().all()
        if not found:
            return []
        # A CTE, as in _taking_due.
        rows = select(_C.id).where(_C.id.in_(found), unindexed(condition))
        chosen = select(rows.with_for_update(skip_locked=True).cte("chosen"))
        return await change_jobs(self._db, update(RENDITIONS).where(is_one_of(self._db, chosen)).values(values))

    @changes
    async def make_all_due(self) -> int:
        """Makes every unfinished job due now, except those that wait with a message, and returns how many.

        For the one-process mode, whose leases end with its process.
        """
        is_offered = is_in(JobState.OFFERED)
        making_due = update(RENDITIONS).values(
            state=case((is_offered, JobState.DELAYED), else_=_C.state),
            turn=case((is_offered, None), else_=_C.turn),
            queued_at=None,
            due_at=self._db.current_time(),
        )
        jobs = await self._db.execute(making_due.where(NEEDS_DISPATCH))
        deletions = await self._db.execute(update(DELETIONS).values(due_at=self._db.current_time()))
        return jobs.rowcount + deletions.rowcount

    @cached_property
    def _waiting_for_others(self) -> PreparedStatement:
        is_waiting = is_pausing(self._db) & (_C.cause_code == DelayCode.OTHER_RENDITION)
        return self._db.prepared(select(_C.id).where(_C.image_id == OF_IMAGE, unindexed(is_waiting)))

    @cached_property
    def _marking_queued(self) -> JobChange:
        lane = select(_C.account).where(_C.id == JOB_ID).correlate(None).scalar_subquery()
        new_turn = scheduler.new_turn(lane, _C.cost, is_postgres=self._db.is_postgres)
        # A quarantined job is claimed only through its own message.
        turn = case((NOT_QUARANTINED, func.coalesce(_C.turn, new_turn)))
        marking = fenced(JOB_ID, FENCE).where(unindexed(~IS_RUNNING))
        return JobChange(self._db, marking.values(**queued_columns(self._db, self._db.due()), turn=turn))

    @cached_property
    def _selecting_next_page(self) -> PreparedStatement:
        return self._db.prepared(selecting_next_page(self._db))

    @cached_property
    def _giving_turn(self) -> JobChange:
        return JobChange(self._db, giving_turn(self._db))

    @cached_property
    def _selecting_unfinished(self) -> PreparedStatement:
        return self._db.prepared(selecting_unfinished(MANY_UNFINISHED))

    @cached_property
    def _marking_others(self) -> PreparedStatement:
        return self._marking_group()

    @cached_property
    def _marking_other_pages(self) -> PreparedStatement:
        """Leaves QUEUED jobs as they are, so that a page's message doesn't write all rows of its document."""
        return self._marking_group(unindexed((_C.id == JOB_ID) | ~is_in(JobState.QUEUED)))

    def _marking_group(self, *conditions: ColumnElement[bool]) -> PreparedStatement:
        """Marks as QUEUED the image's other jobs that share the message of JOB_ID."""
        claimable = lock_claimable(self._db, *conditions)
        # If a worker has claimed that job meanwhile, its message is used up, and the others need their own.
        has_message = claimable.c.state.in_([JobState.QUEUED.value, JobState.OFFERED.value])
        is_message_unused = select(claimable.c.id).where(claimable.c.id == JOB_ID, has_message).exists()
        is_other_job = is_one_of(self._db, select(claimable.c.id)) & (_C.id != JOB_ID) & unindexed(~IS_RUNNING)
        # The jobs that links ask for share one message, and the rest another.
        is_in_group = (_C.asked_by == AskedBy.LINK) == bindparam("is_linked", type_=Boolean)
        marking = update(RENDITIONS).where(is_other_job, is_in_group, is_message_unused)
        return self._db.prepared(marking.values(queued_columns(self._db, self._db.due())))

    @cached_property
    def _taking_oldest(self) -> JobChange:
        return self._taking_due(self._due(_C.id).order_by(_C.due_at, _C.id))

    @cached_property
    def _taking_of_next_owner(self) -> JobChange:
        order = _C.owner, _C.due_at, _C.id
        later = self._due(_C.owner).where(_C.owner > bindparam("after_owner", type_=Text))
        owner = select(later.order_by(*order).limit(1).cte("next_owner")).scalar_subquery()
        return self._taking_due(self._due(_C.id).where(_is_of_owner(owner)).order_by(*order))

    def _due(self, column: ColumnElement[Any]) -> Select[Any]:
        return select(column).select_from(_IN_ORDER).where(NEEDS_DISPATCH, _C.due_at <= self._db.current_time())

    def _taking_due(self, ids: Select[Any]) -> JobChange:
        """Offers the jobs, but gives them no turn, because the broker may refuse their messages."""
        # A CTE, because PostgreSQL may execute a subquery more than once, and lock other rows each time.
        due = ids.limit(bindparam("at_most", type_=Integer)).with_for_update(skip_locked=True).cte("due")
        taking = update(RENDITIONS).values(
            **new_version_where(self._db, IS_RUNNING),
            **crash_columns(self._db),
            state=case((is_in(JobState.RUNNING, JobState.DELAYED), JobState.OFFERED), else_=_C.state),
            due_at=self._db.due(),
        )
        return JobChange(self._db, taking.where(is_one_of(self._db, select(due.c.id))))


def _is_of_owner(owner: str | ColumnElement[Any]) -> ColumnElement[bool]:
    """Tests for equality. With `=`, PostgreSQL may go through all that is due, if one owner has nearly all of it."""
    return _C.owner.between(owner, owner)
