"""Render calls in a table of PostgreSQL, which both sides poll.

See CallQueue in common/adapters/render_calls/queue.py.

A gateway process whose requests queue for its render slots also has a row, whose `request` is their number. That row
has a reply and a lease, so no release takes it for a call.
"""

import asyncio
import time
from collections.abc import Collection
from datetime import timedelta
from uuid import UUID

from sqlalchemy import ARRAY, Integer, Text, all_, bindparam, cast, delete, func, null, select, update
from sqlalchemy.dialects.postgresql import insert

from common.adapters.render_calls.queue import LEASE_SECONDS, NoReply, Taken
from common.adapters.sql.columns import first_or_none
from common.adapters.sql.connections.database import Database
from common.adapters.sql.jobs.tables import RENDER_CALLS
from common.errors import Unavailable

_C = RENDER_CALLS.c
POLL_SECONDS = 0.05
# Many calls that were passed on may wait at once, and for long.
PASSED_ON_POLL_SECONDS = 0.25
# Every worker polls, because only a gateway may have lost Redis. It does so less often if it has had no call for
# IN_USE_SECONDS.
IDLE_POLL_SECONDS = 1.0
IN_USE_SECONDS = 30.0
TIDY_SECONDS = 60.0
# The `account` of the rows that count queued requests. A call has its lane's hash there.
QUEUED = "queued"


class SqlCallQueue:
    carries_files = False

    def __init__(self, database: Database) -> None:
        self._database = database
        self._in_use_until = self._tidy_at = 0.0
        self._passed_on: set[UUID] = set()
        is_it = _C.id == bindparam("call_id")
        is_open = _C.reply.is_(None) & (_C.expires_at > func.now())
        lease = {"leased_until": database.after(timedelta(seconds=LEASE_SECONDS))}
        other = RENDER_CALLS.alias().c
        # A call comes after its lane's last one. A lane's first call gets the current turn.
        after_last = select(func.max(other.turn) + 1).where(other.account == bindparam("caller")).scalar_subquery()
        current = (
            select(func.min(other.turn))
            .where(other.leased_until.is_(None), other.expires_at > func.now())
            .scalar_subquery()
        )
        turn = func.greatest(after_last, current, 0)
        running = select(func.count()).where(
            other.account == _C.account, other.reply.is_(None), other.leased_until > func.now()
        )
        skipped = bindparam("skipped", type_=ARRAY(Text))
        is_tried = func.string_to_array(_C.tried_by, " ").bool_op("&&")(skipped)
        best = (
            select(_C.id)
            .where(is_open, _C.leased_until.is_(None), _C.account != all_(skipped), is_tried.is_not(True))
            .order_by(running.scalar_subquery(), _C.turn, _C.expires_at)
            .limit(1)
            .with_for_update(skip_locked=True)
            .correlate(None)
        )
        prepared = database.prepared
        self._add = prepared(
            insert(RENDER_CALLS).values(account=bindparam("caller"), turn=turn, expires_at=database.due())
        )
        is_passed_on = (_C.leased_until.is_(None) & (_C.tried_by != "")).label("is_passed_on")
        self._read = prepared(
            select(_C.reply, (_C.leased_until < func.now()).label("is_lost"), is_passed_on).where(is_it)
        )
        self._remove = prepared(delete(RENDER_CALLS).where(is_it))
        self._tidy = prepared(delete(RENDER_CALLS).where(_C.expires_at < func.now()))
        queued = func.sum(cast(_C.request, Integer)).filter(_C.account == QUEUED, _C.expires_at > func.now())
        self._count = prepared(select((func.count().filter(is_open) + func.coalesce(queued, 0)).label("calls")))
        report = insert(RENDER_CALLS).values(
            account=QUEUED, turn=0, reply="", leased_until=func.now(), expires_at=database.due()
        )
        newer = {"request": report.excluded.request, "expires_at": report.excluded.expires_at}
        self._report = prepared(report.on_conflict_do_update(index_elements=[_C.id], set_=newer))
        taken = update(RENDER_CALLS).where(_C.id == best.scalar_subquery()).values(lease)
        self._take = prepared(taken.returning(_C.id, _C.account, _C.request, _C.tried_by))
        self._renew = prepared(update(RENDER_CALLS).where(is_it, _C.leased_until.is_not(None)).values(lease))
        self._release = prepared(
            update(RENDER_CALLS).where(is_it).values(leased_until=null(), tried_by=bindparam("kinds"))
        )
        self._reply = prepared(update(RENDER_CALLS).where(is_it).values(reply=bindparam("message")))

    async def add(self, call_id: UUID, lane: str, message: bytes, seconds: float) -> None:
        values = {"id": call_id, "caller": lane, "request": message.decode(), "due_in": timedelta(seconds=seconds)}
        await self._database.rows(self._add, values, durable=False)

    async def collect(self, call_id: UUID) -> bytes | NoReply:
        await asyncio.sleep(PASSED_ON_POLL_SECONDS if call_id in self._passed_on else POLL_SECONDS)
        self._passed_on.discard(call_id)
        row = first_or_none(await self._database.rows(self._read, {"call_id": call_id}))
        if row is None:
            raise Unavailable("database", "a render call is gone")
        if row["reply"] is None:
            if row["is_passed_on"]:
                self._passed_on.add(call_id)
                return NoReply.PASSED_ON
            return NoReply.WORKER_DIED if row["is_lost"] else NoReply.WAITING
        await self.remove(call_id)
        return str(row["reply"]).encode()

    async def remove(self, call_id: UUID) -> None:
        self._passed_on.discard(call_id)
        await self._database.rows(self._remove, {"call_id": call_id}, durable=False)

    async def count(self) -> int:
        return int((await self._database.rows(self._count, {}))[0]["calls"])

    async def report_queued(self, process_id: UUID, count: int, seconds: float) -> None:
        """Replaces the process's number of queued requests, which `count` includes for `seconds`.

        Raises Unavailable.
        """
        values = {"id": process_id, "request": str(count), "due_in": timedelta(seconds=seconds)}
        await self._database.rows(self._report, values, durable=False)

    async def wait(self) -> None:
        await asyncio.sleep(POLL_SECONDS if time.monotonic() < self._in_use_until else IDLE_POLL_SECONDS)

    async def take(self, skipped: Collection[str]) -> Taken | None:
        if time.monotonic() >= self._tidy_at:
            self._tidy_at = time.monotonic() + TIDY_SECONDS
            await self._database.rows(self._tidy, {}, durable=False)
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
