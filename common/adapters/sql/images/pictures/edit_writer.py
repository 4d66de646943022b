"""Turns an ImageEdit into the statements that store it."""

from collections.abc import Iterator
from datetime import timedelta
from typing import Any
from uuid import UUID

from sqlalchemy import bindparam, case, delete, insert, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Parameters, PreparedStatement
from common.adapters.sql.events.log import inserting_invalidation, invalidation_row
from common.adapters.sql.events.tables import EVENTS
from common.adapters.sql.images.changing.deletions import deletion_rows, inserting_deletions
from common.adapters.sql.images.conversions import (
    names_column,
    new_rendition_row,
    placeholder_columns,
    result_columns,
    scheduling_columns,
)
from common.adapters.sql.images.rows import inserting_renditions, new_rendition_rows, telling_jobs
from common.adapters.sql.images.tables import IMAGES, RENDITIONS, RETIRED_RESULTS
from common.adapters.sql.jobs.scheduler import OF_LANE, lane_name, new_turn
from common.adapters.sql.jobs.states import IS_READY, JOB_ID, NO_ERRORS, NO_JOB, NOT_QUARANTINED, OF_IMAGE
from common.adapters.sql.sources.tables import LINKED_COPIES
from common.domain.events.event import EventType
from common.domain.ids import uuid7
from common.domain.images.deletion import DELETION_GRACE
from common.domain.images.image_edit import ImageEdit
from common.domain.images.rendition import AskedBy
from common.domain.jobs.job import Job, JobState
from common.domain.jobs.turn_cost import turn_costs

_C = RENDITIONS.c
# Statements of their own set these, because they depend on the job's state, or never change.
_NOT_EDITED = ("state", "account", "urgency", "image_version", "by_source")

Write = tuple[PreparedStatement, Parameters]


class EditWriter:
    def __init__(self, db: Database) -> None:
        self._db = db
        self._adding = db.prepared(insert(RENDITIONS).inline())
        self._adding_job = db.prepared(inserting_renditions(db))
        self._removing = db.prepared(delete(RENDITIONS).where(_C.id == JOB_ID))
        self._deleting = db.prepared(inserting_deletions(db))
        self._retiring = db.prepared(insert(RETIRED_RESULTS).inline().values(retired_at=db.current_time()))
        self._adding_event = db.prepared(insert(EVENTS).inline().values(created_at=db.current_time()))
        self._invalidating = db.prepared(inserting_invalidation(db))
        self._pinning = db.prepared(db.insert(LINKED_COPIES).inline().on_conflict_do_nothing())
        self._telling_jobs = db.prepared(telling_jobs(db))

        # The parameters of these set the columns of their names.
        changing = update(RENDITIONS).where(_C.id == JOB_ID)
        turn = new_turn(OF_LANE, bindparam("turn_cost", type_=_C.cost.type), is_postgres=db.is_postgres)
        offered = {"state": JobState.OFFERED, "turn": turn, "due_at": db.due(), "queued_at": None}
        moved_turn = case((IS_READY & NOT_QUARANTINED, new_turn(OF_LANE, _C.cost, is_postgres=db.is_postgres)))
        self._changing = db.prepared(changing)
        self._queueing = db.prepared(changing.values(offered | NO_ERRORS))
        self._changing_lane = db.prepared(changing.values(turn=moved_turn))
        self._changing_image = db.prepared(update(IMAGES).where(IMAGES.c.id == OF_IMAGE))

    def writes(self, edit: ImageEdit, due_in: timedelta) -> Iterator[Write]:
        """Removes, changes and adds in this order, because an image never has two rows with the same processing."""
        yield from self._removals(edit)

        costs = _costs_of_queued(edit)
        for job in edit.jobs.values():
            old = edit.before.get(job.id)
            if old is None and job.id in costs:
                [row] = new_rendition_rows(self._db, [job], edit.upload.own_version, due_in)
                yield self._adding_job, row | costs[job.id]
            elif old is None:
                yield self._adding, _columns(job) | NO_JOB | {"by_source": False, "reserved_bytes": 0, "cost": 0}
            elif job.id in costs:
                scheduling = self._scheduling(job, edit.upload.own_version, due_in)
                yield self._queueing, _changes(old, job) | scheduling | costs[job.id]
            elif job is not old:
                yield self._change(old, job)

        if edit.upload is not edit.upload_before:
            yield self._changing_image, _image_changes(edit)
            yield self._telling_jobs, {"of_image": edit.image_id}
        for result in edit.retired:
            yield self._retiring, {"key": result.key, "image_id": edit.image_id}
        yield from self._events(edit)

    def _events(self, edit: ImageEdit) -> Iterator[Write]:
        upload = edit.upload
        events = edit.events
        if edit.outdates_path:
            yield self._invalidating, invalidation_row(upload.owner, upload.id, [upload.key])
            events = [(kind, row_id) for kind, row_id in events if kind is not EventType.IMAGE_INVALIDATED]
        for kind, row_id in events:
            event = {"id": uuid7(), "type": kind, "row_id": row_id, "image_id": upload.id, "owner": upload.owner}
            yield self._adding_event, event

    def _removals(self, edit: ImageEdit) -> Iterator[Write]:
        freed_ids = edit.before.keys() - edit.jobs.keys()
        for rendition_id in freed_ids:
            yield self._removing, {"job_id": rendition_id}
        for row in deletion_rows(self._db, edit.deletions, DELETION_GRACE):
            yield self._deleting, row
        if freed_ids and edit.upload.is_copy:  # links to the rendition may be in use
            yield self._pinning, {"image_id": edit.image_id}

    def _scheduling(self, job: Job, image_version: int, due_in: timedelta) -> dict[str, Any]:
        """Returns the parameters that give a queued job its place in the scheduler, except its costs."""
        return scheduling_columns(job) | {
            "due_in": self._db.due_in(due_in),
            "of_lane": lane_name(job.lane),
            "image_version": image_version,
        }

    def _change(self, old: Job, new: Job) -> Write:
        changes = _changes(old, new)
        if new.lane != old.lane and not new.rendition.status.is_final:
            lane = lane_name(new.lane)
            return self._changing_lane, changes | {"account": lane, "of_lane": lane}
        if old.state and not new.state:
            return self._changing, changes | NO_JOB
        return self._changing, changes


def _costs_of_queued(edit: ImageEdit) -> dict[UUID, dict[str, int | None]]:
    """Returns each queued job's `cost` and `turn_cost`, by its id. Without a `turn_cost`, a job gets no turn.

    Of a document's jobs only the first gets one, as in an upload. Workers pass it on: see jobs/documents.py.
    """
    queued = edit.all_queued
    is_document = (edit.upload.pages or 1) > 1
    groups = [queued] if is_document else [[job] for job in queued]
    return {
        job.id: {"cost": cost, "turn_cost": cost if job is group[0] else None}
        for group in groups
        for job, cost in zip(group, turn_costs(group), strict=True)
    }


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
    if new.followers != old.followers:
        changes["followers"] = names_column(new.followers)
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
