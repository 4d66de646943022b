"""The queue of render calls in a table of PostgreSQL, for when Redis doesn't carry them. Both sides poll it.

A call is a gateway's request for one picture, and has one row. A worker takes it by setting `leased_until`, and renews
that lease until it writes the `reply`. A worker that can't render the picture *passes it on*: it ends the lease, and
adds its kind to `tried_by`. Calls are shared fairly between *lanes*. The column `account` holds a call's lane.

The table also holds *reports*: a row for each gateway process whose requests wait for its render slots, with their
number in `request`. A report has a reply and a lease, so that workers of every release leave it alone.
"""

import asyncio
import time
from collections.abc import Collection
from datetime import timedelta
from typing import Any
from uuid import UUID

from sqlalchemy import (
    ARRAY,
    ColumnElement,
    Integer,
    Select,
    Text,
    all_,
    bindparam,
    cast,
    delete,
    func,
    null,
    select,
    update,
)
from sqlalchemy.dialects.postgresql import Insert, insert

from common.adapters.render_calls.queue import LEASE_SECONDS, NoReply, Taken
from common.adapters.sql.columns import first_or_none
from common.adapters.sql.connections.database import Database
from common.adapters.sql.jobs.tables import RENDER_CALLS
from common.errors import Unavailable

_C = RENDER_CALLS.c
POLL_SECONDS = 0.05
# Many calls that were passed on may wait at once, and for long.
PASSED_ON_POLL_SECONDS = 0.25
# Every worker polls, because only a gateway may have lost Redis. It slows down after IN_USE_SECONDS without a call.
IDLE_POLL_SECONDS = 1.0
IN_USE_SECONDS = 30.0
DELETE_EXPIRED_SECONDS = 60.0
_REPORT_ACCOUNT = "queued"
_AWAITS_REPLY = _C.reply.is_(None) & (_C.expires_at > func.now())
_IS_UNTAKEN = _C.leased_until.is_(None)


class SqlCallQueue:
    """A CallQueue in PostgreSQL."""

    carries_files = False

    def __init__(self, database: Database) -> None:
        self._database = database
        self._in_use_until = 0.0
        self._delete_expired_at = 0.0
        self._passed_on: set[UUID] = set()

        prepared = database.prepared
        has_id = _C.id == bindparam("call_id")
        update_call = update(RENDER_CALLS).where(has_id)
        lease = update(RENDER_CALLS).values(leased_until=database.after(timedelta(seconds=LEASE_SECONDS)))
        self._add = prepared(
            insert(RENDER_CALLS).values(account=bindparam("lane"), turn=_new_turn(), expires_at=database.due())
        )
        self._take = prepared(lease.where(_C.id == _next_call()).returning(_C.id, _C.account, _C.request, _C.tried_by))
        self._renew = prepared(lease.where(has_id, _C.leased_until.is_not(None)))
        self._release = prepared(update_call.values(leased_until=null(), tried_by=bindparam("kinds")))
        self._reply = prepared(update_call.values(reply=bindparam("message")))
        self._read = prepared(_select_progress().where(has_id))
        self._remove = prepared(delete(RENDER_CALLS).where(has_id))
        self._delete_expired = prepared(delete(RENDER_CALLS).where(_C.expires_at < func.now()))
        self._count = prepared(_count_calls_and_reported())
        self._report = prepared(_upsert_report(database))

    async def add(self, call_id: UUID, lane: str, message: bytes, seconds: float) -> None:
        values = {"id": call_id, "lane": lane, "request": message.decode(), "due_in": timedelta(seconds=seconds)}
        await self._database.rows(self._add, values, durable=False)

    async def collect(self, call_id: UUID) -> bytes | NoReply:
        await asyncio.sleep(PASSED_ON_POLL_SECONDS if call_id in self._passed_on else POLL_SECONDS)
        self._passed_on.discard(call_id)
        row = first_or_none(await self._database.rows(self._read, {"call_id": call_id}))
        if row is None:
            raise Unavailable("database", "a render call is gone")
        if row["reply"] is not None:
            await self.remove(call_id)
            return str(row["reply"]).encode()
        if row["is_passed_on"]:
            self._passed_on.add(call_id)
            return NoReply.PASSED_ON
        return NoReply.WORKER_DIED if row["is_lost"] else NoReply.WAITING

    async def remove(self, call_id: UUID) -> None:
        self._passed_on.discard(call_id)
        await self._database.rows(self._remove, {"call_id": call_id}, durable=False)

    async def count(self) -> int:
        return int((await self._database.rows(self._count, {}))[0]["calls"])

    async def report_queued(self, process_id: UUID, count: int, seconds: float) -> None:
        """Replaces the process's report, which `count()` includes for `seconds`. Raises Unavailable."""
        values = {"id": process_id, "request": str(count), "due_in": timedelta(seconds=seconds)}
        await self._database.rows(self._report, values, durable=False)

    async def wait(self) -> None:
        await asyncio.sleep(POLL_SECONDS if time.monotonic() < self._in_use_until else IDLE_POLL_SECONDS)

    async def take(self, skipped: Collection[str]) -> Taken | None:
        if time.monotonic() >= self._delete_expired_at:
            self._delete_expired_at = time.monotonic() + DELETE_EXPIRED_SECONDS
            await self._database.rows(self._delete_expired, {}, durable=False)
        row = first_or_none(await self._database.rows(self._take, {"skipped": list(skipped)}, durable=False))
        if row is None:
            return None
        self._in_use_until = time.monotonic() + IN_USE_SECONDS
        return Taken(row["id"], row["account"], row["request"].encode(), row["tried_by"] or "")

    async def renew(self, call_id: UUID) -> None:
        await self._database.rows(self._renew, {"call_id": call_id}, durable=False)

    async def release(self, call_id: UUID, tried_by: str) -> None:
        await self._database.rows(self._release, {"call_id": call_id, "kinds": tried_by}, durable=False)

    async def reply(self, call_id: UUID, message: bytes) -> bool:
        await self._database.rows(self._reply, {"call_id": call_id, "message": message.decode()}, durable=False)
        return True


def _new_turn() -> ColumnElement[int]:
    """Numbers a new call so that lanes alternate: after its lane's last call, but not before the next call in line."""
    other = RENDER_CALLS.alias().c
    after_own_lane = select(func.max(other.turn) + 1).where(other.account == bindparam("lane"))
    next_in_line = select(func.min(other.turn)).where(other.leased_until.is_(None), other.expires_at > func.now())
    return func.greatest(after_own_lane.scalar_subquery(), next_in_line.scalar_subquery(), 0)


def _next_call() -> ColumnElement[UUID]:
    """Locks the call with the lowest turn in the lanes with the fewest running calls.

    The parameter `skipped` lists lanes that the worker doesn't want, and its own kind.
    """
    other = RENDER_CALLS.alias().c
    running_in_lane = select(func.count()).where(
        other.account == _C.account, other.reply.is_(None), other.leased_until > func.now()
    )
    skipped = bindparam("skipped", type_=ARRAY(Text))
    own_kind_has_tried = func.string_to_array(_C.tried_by, " ").bool_op("&&")(skipped)  # && tests for an overlap
    return (
        select(_C.id)
        .where(_AWAITS_REPLY, _IS_UNTAKEN, _C.account != all_(skipped), own_kind_has_tried.is_not(True))
        .order_by(running_in_lane.scalar_subquery(), _C.turn, _C.expires_at)
        .limit(1)
        .with_for_update(skip_locked=True)
        .correlate(None)
        .scalar_subquery()
    )


def _select_progress() -> Select[Any, bool, bool]:
    is_lost = _C.leased_until < func.now()
    is_passed_on = _IS_UNTAKEN & (_C.tried_by != "")
    return select(_C.reply, is_lost.label("is_lost"), is_passed_on.label("is_passed_on"))


def _count_calls_and_reported() -> Select[Any]:
    reported = func.sum(cast(_C.request, Integer)).filter(_C.account == _REPORT_ACCOUNT, _C.expires_at > func.now())
    return select((func.count().filter(_AWAITS_REPLY) + func.coalesce(reported, 0)).label("calls"))


def _upsert_report(database: Database) -> Insert:
    report = insert(RENDER_CALLS).values(
        account=_REPORT_ACCOUNT, turn=0, reply="", leased_until=func.now(), expires_at=database.due()
    )
    newer = {"request": report.excluded.request, "expires_at": report.excluded.expires_at}
    return report.on_conflict_do_update(index_elements=[_C.id], set_=newer)
