"""The RemakeStore.

See common/ports/remake_store.py.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from sqlalchemy import bindparam, case, delete, insert, select, update

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Parameters, PreparedStatement, Steps
from common.adapters.sql.events.tables import EVENTS
from common.adapters.sql.images.conversions import (
    names_column,
    new_rendition_row,
    placeholder_columns,
    result_columns,
    scheduling_columns,
    to_jobs,
    to_upload,
)
from common.adapters.sql.images.deletions import deletion_rows, inserting_deletions
from common.adapters.sql.images.locks import locking
from common.adapters.sql.images.owner_limits import QuotaCheck
from common.adapters.sql.images.rows import telling_jobs
from common.adapters.sql.images.tables import IMAGES, RENDITIONS, RETIRED_RESULTS, UPLOAD_FIRST
from common.adapters.sql.jobs.scheduler import OF_ACCOUNT, account_name, new_turn
from common.adapters.sql.jobs.states import IS_READY, JOB_ID, NO_ERRORS, NO_JOB, NOT_QUARANTINED, OF_IMAGE
from common.adapters.sql.sources.tables import LINKED_COPIES
from common.domain.ids import uuid7
from common.domain.images.image_edit import ImageEdit
from common.domain.images.rendition import AskedBy, Priority
from common.domain.jobs.job import Job, JobState
from common.domain.jobs.turn_cost import turn_costs
from common.ports.rendition_store import DELETION_GRACE

_I = IMAGES.c
_C = RENDITIONS.c
_R = RETIRED_RESULTS.c
# An edit locks these, in this order.
LOCKING_IMAGE = locking(select(IMAGES).where(_I.id == OF_IMAGE, ~_I.deleted))
LOCKING_RENDITIONS = select(RENDITIONS).where(_C.image_id == OF_IMAGE).order_by(*UPLOAD_FIRST).with_for_update()
# Statements of their own set these, because they depend on the job's state, or never change.
_NOT_EDITED = ("state", "account", "urgency", "image_version", "by_source")


class SqlRemakeStore:
    def __init__(self, database: Database) -> None:
        db = self._db = database
        changing = update(RENDITIONS).where(_C.id == JOB_ID)
        turn = new_turn(OF_ACCOUNT, bindparam("turn_cost", type_=_C.cost.type), is_postgres=db.is_postgres)
        self._locking_image = db.prepared(LOCKING_IMAGE)
        self._locking_renditions = db.prepared(LOCKING_RENDITIONS)
        # The parameters of these set the columns of their names.
        self._changing = db.prepared(changing)
        self._changing_image = db.prepared(update(IMAGES).where(_I.id == OF_IMAGE))
        offered = {"state": JobState.OFFERED, "turn": turn, "due_at": db.due(), "queued_at": None}
        self._queueing = db.prepared(changing.values(offered | NO_ERRORS))
        moved_turn = case((IS_READY & NOT_QUARANTINED, new_turn(OF_ACCOUNT, _C.cost, is_postgres=db.is_postgres)))
        self._changing_account = db.prepared(changing.values(turn=moved_turn))
        self._deleting = db.prepared(inserting_deletions(db))
        self._adding = db.prepared(insert(RENDITIONS).inline())
        self._removing = db.prepared(delete(RENDITIONS).where(_C.id == JOB_ID))
        self._retiring = db.prepared(insert(RETIRED_RESULTS).inline().values(retired_at=db.current_time()))
        self._adding_event = db.prepared(insert(EVENTS).inline().values(created_at=db.current_time()))
        self._pinning = db.prepared(db.insert(LINKED_COPIES).inline().on_conflict_do_nothing())
        self._telling_jobs = db.prepared(telling_jobs(db))
        self._quota = QuotaCheck(db)
        self._retired_of = db.prepared(select(_R.key).where(_R.image_id == JOB_ID))

    async def edit(
        self,
        image_id: UUID,
        decide: Callable[[ImageEdit], object],
        due_in: timedelta = timedelta(0),
        quota: int | None = None,
    ) -> ImageEdit | None:
        def script() -> Steps[ImageEdit | Exception | None]:
            image_rows = yield self._locking_image, {"of_image": image_id}
            if not image_rows:
                return None
            rendition_rows = yield self._locking_renditions, {"of_image": image_id}
            edit = to_edit(image_rows[0], rendition_rows, self._db.now())
            try:
                decide(edit)
                if quota is not None and edit.more_bytes > 0:
                    yield from self._quota.steps(edit.upload.owner, edit.more_bytes, quota)
            # raised below, where it isn't taken for a fault of the connection
            except Exception as error:  # noqa: BLE001
                return error
            for write in self.writes(edit, due_in):  # noqa: UP028 - an iterator can't receive the rows
                yield write
            return edit

        if isinstance(outcome := await self._db.run(script), Exception):
            raise outcome
        return outcome

    def writes(self, edit: ImageEdit, due_in: timedelta) -> Iterator[tuple[PreparedStatement, Parameters]]:
        """Removes, changes and adds in this order, because an image never has two rows with the same processing."""
        image = {"image_id": edit.image_id}
        dropped = edit.before.keys() - edit.jobs.keys()
        for job_id in dropped:
            yield self._removing, {"job_id": job_id}
        for row in deletion_rows(self._db, edit.deletions, DELETION_GRACE):
            yield self._deleting, row
        if dropped and edit.upload.is_copy:  # links to the rendition may be in use
            yield self._pinning, image
        for job in edit.jobs.values():
            if (old := edit.before.get(job.id)) is None:
                yield self._adding, _columns(job) | NO_JOB | {"by_source": False, "reserved_bytes": 0, "cost": 0}
            elif job is edit.queued:
                [cost] = turn_costs([job])
                waits = scheduling_columns(job) | {
                    "due_in": self._db.due_in(due_in),
                    "of_account": account_name(job.account),
                    "image_version": edit.upload.own_version,
                    "cost": cost,
                    "turn_cost": cost,
                }
                yield self._queueing, _changes(old, job) | waits
            elif job.account != old.account and not job.rendition.status.is_final:
                moved = {"account": account_name(job.account), "of_account": account_name(job.account)}
                yield self._changing_account, _changes(old, job) | moved
            elif old.rendition.remake and not job.rendition.remake:
                yield self._changing, _changes(old, job) | NO_JOB
            elif job is not old:
                yield self._changing, _changes(old, job)
        if edit.upload is not edit.upload_before:
            yield self._changing_image, _image_changes(edit)
            yield self._telling_jobs, {"of_image": edit.image_id}
        for result in edit.retired:
            yield self._retiring, {"key": result.key, **image}
        for kind, job_id in edit.events:
            yield (
                self._adding_event,
                {"id": uuid7(), "type": kind, "row_id": job_id, "owner": edit.upload.owner, **image},
            )

    async def retired(self, keys: Collection[str]) -> set[str]:
        return set((await self._db.scan(select(_R.key).where(_R.key.in_(keys)))).scalars())

    async def retired_of(self, image_id: UUID) -> list[str]:
        return [row["key"] for row in await self._db.rows(self._retired_of, {"job_id": image_id})]

    async def retired_for(self, age: timedelta, limit: int) -> list[str]:
        oldest = select(_R.key).where(_R.retired_at <= self._db.after(-age)).order_by(_R.retired_at).limit(limit)
        return list((await self._db.execute(oldest)).scalars())

    async def forget_retired(self, keys: Collection[str]) -> None:
        await self._db.execute(delete(RETIRED_RESULTS).where(_R.key.in_(keys)))


def to_edit(image_row: Row, rendition_rows: Sequence[Row], now: datetime) -> ImageEdit:
    """Converts the rows of LOCKING_IMAGE and LOCKING_RENDITIONS."""
    upload = to_upload(image_row)
    jobs = to_jobs(upload, rendition_rows)
    return ImageEdit(upload, jobs, Priority(image_row["priority"]), image_row["created_at"], now)


def _changes(old: Job, new: Job) -> dict[str, Any]:
    before = _columns(old)
    changes = {name: value for name, value in _columns(new).items() if value != before[name]}
    if new.rendition.asked_by is AskedBy.LINK and old.rendition.asked_by is not AskedBy.LINK:
        changes["by_source"] = False  # a link's picture is the owner's, even if a copy was stored with it
    if old.rendition.failure and not new.rendition.failure:
        changes["is_retried"] = True
    return {"job_id": new.id} | changes


def _image_changes(edit: ImageEdit) -> dict[str, Any]:
    old, new = edit.upload_before, edit.upload
    changes: dict[str, Any] = {"version": new.own_version}
    if list(new.names.items()) != list(old.names.items()):
        changes["names"] = names_column(new.names)
    if new.changed_at != old.changed_at:
        changes["updated_at"] = new.changed_at
    if new.kept_placeholder and new.kept_placeholder != old.kept_placeholder:
        changes |= placeholder_columns(*new.kept_placeholder, is_final=True)
    return {"of_image": new.id} | changes


def _columns(job: Job) -> dict[str, Any]:
    """Returns the columns that an edit may set, without the job's place in the scheduler."""
    rendition = job.rendition
    result, failure, remake = rendition.result, rendition.failure, rendition.remake
    remake_failure = rendition.remake_failure
    return {
        **{name: value for name, value in new_rendition_row(job, image_version=0).items() if name not in _NOT_EDITED},
        **(result_columns(result) if result else {}),
        "outcome": rendition.status if rendition.status.is_final else None,
        "reserved_bytes": remake.reserved_bytes if remake else rendition.expected_bytes,
        "failure_code": failure and failure.code,
        "failure_detail": failure and failure.detail,
        "remake_processing": remake and remake.processing,
        "remake_name": remake and remake.name,
        "remake_failure_code": remake_failure and remake_failure.code,
        "remake_failure_detail": remake_failure and remake_failure.detail,
        "remake_was_unreadable": remake_failure and remake_failure.is_unreadable,
    }
