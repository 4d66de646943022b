"""The pool of connections to PostgreSQL. SQLAlchemy opens them, and keeps none.

A caller holds one of the `Slots` while it uses a connection. A periodic sweep closes the idle ones that aren't needed.

One fault, such as a failover, usually hits all connections. So a caller reports a bad one, and the pool drops others:
- If one breaks, all become *suspect*. A suspect connection is closed as soon as it is idle.
- If one is silent for too long, only it and the idle ones become suspect. The busy ones are *doubted*: they stay if
  their calls end well, and their own silence doesn't count as a new fault.

A slow statement is silent too. `check_activity` tells the two apart, by asking the server which sessions are working.
"""

import asyncio
import time
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import asyncpg
from sqlalchemy.ext.asyncio import AsyncEngine

from common.adapters.sql.connections.engine import cause_of
from common.adapters.sql.connections.postgres_slots import Slots
from common.adapters.sql.connections.standby import Standby
from common.observability.telemetry import log

SWEEP_SECONDS = 5.0
# Less than the time after which NATs and load balancers forget a connection.
MAX_IDLE_SECONDS = 60.0
# Returns each session's process id, and how many seconds ago it last worked. Waiting for another machine isn't work,
# because that one may be lost. $1 is the asking session's id, which NULLIF hides, because asking isn't work either.
# A pooler such as PgBouncer invents the id that it tells its client. Behind one, this returns no row.
_ACTIVITY = """
    SELECT NULLIF(pid, $1),
        CASE WHEN state = 'active' AND COALESCE(wait_event, '') NOT IN ('ClientRead', 'ClientWrite', 'SyncRep')
        THEN 0 ELSE date_part('epoch', now() - state_change) END
    FROM pg_stat_activity WHERE datname = current_database() AND pg_backend_pid() = $1"""


@dataclass(eq=False, slots=True)
class Session:
    """One connection of the pool."""

    sql: Any  # as SQLAlchemy's AsyncConnection
    driver: Any  # as asyncpg's Connection
    active_at: float  # when a call last began or ended, or the server worked on it
    is_new: bool = True
    is_suspect: bool = False
    is_doubted: bool = False

    def quiet_seconds(self) -> float:
        return time.monotonic() - self.active_at

    def is_read_only(self) -> bool:
        """Returns whether the server has said that it takes no writes, as PostgreSQL 14 and later do unasked."""
        settings = None if self.driver.is_closed() else self.driver.get_settings()
        return any(getattr(settings, name, "") == "on" for name in ("in_hot_standby", "default_transaction_read_only"))


class PostgresPool:
    def __init__(self, engine: AsyncEngine, size: int) -> None:
        self._engine = engine
        self._slots = Slots(size)
        self.standby = Standby()
        self._all: set[Session] = set()
        self._idle: list[Session] = []
        self._next_sweep: asyncio.TimerHandle | None = None
        self._activity_check: asyncio.Task[None] | None = None
        self._is_closed = False
        self._is_behind_pooler = False

    async def acquire(self) -> Session:
        """Lends a connection. If the server accepts no more, this waits for one that the process has already."""
        while True:
            await self._slots.acquire()
            try:
                return await self._take()
            except BaseException as error:
                has_others = self._slots.in_use > 1 or bool(self._all)
                should_wait = has_others and cause_of(error, asyncpg.TooManyConnectionsError) is not None
                if should_wait:
                    self._slots.give_up_one()
                self._slots.release()
                if not should_wait:
                    raise

    def release(self, session: Session) -> None:
        self._slots.release()
        self._put_back(session)

    def drop_broken(self, broken: Session, reason: str) -> None:
        """Makes all connections suspect, unless an earlier report of the same fault has done so."""
        if not broken.is_suspect:
            log.warning("dropping the connections to the database", reason=reason, connections=len(self._all))
            for each in self._all:
                each.is_suspect = True
            self._close_spare()

    def drop_silent(self, silent: Session, reason: str) -> None:
        """Makes a silent connection and the idle ones suspect, and doubts the others.

        A busy machine can look silent, and replacing connections that work would make it busier.
        """
        if not (silent.is_suspect or silent.is_doubted):
            log.warning("dropping the connections to the database", reason=reason, connections=len(self._all))
            for each in self._all:
                each.is_doubted = True
            for each in self._idle:
                each.is_suspect = True
            self._close_spare()
        silent.is_suspect = True

    def check_activity(self, timeout_seconds: float) -> None:
        """Updates every `active_at` in the background, unless that is under way or can't work."""
        is_under_way = self._activity_check is not None and not self._activity_check.done()
        if not (is_under_way or self._is_closed or self._is_behind_pooler):
            self._activity_check = asyncio.create_task(self._update_activity(timeout_seconds))

    def close(self) -> None:
        self._is_closed = True
        for pending in (self._next_sweep, self._activity_check):
            if pending:
                pending.cancel()
        self._close_spare()

    async def _update_activity(self, timeout_seconds: float) -> None:
        with suppress(Exception):  # without a response, the calls count as silent
            async with asyncio.timeout(timeout_seconds):
                worked_at = await self._read_activity()
            for each in self._all:
                if not each.driver.is_closed():
                    each.active_at = max(each.active_at, worked_at.get(each.driver.get_server_pid(), each.active_at))

    async def _read_activity(self) -> dict[int | None, float]:
        """Returns when each of the server's sessions last worked, by process id.

        It takes no slot, because slow statements may have them all. If it gets rows, its connection stays for the next
        check.
        """
        session = await self._take()
        asked_at = time.monotonic()
        rows = []
        try:
            rows = await session.driver.fetch(_ACTIVITY, session.driver.get_server_pid())
        finally:
            if not rows:
                session.is_suspect = True
            self._put_back(session)
        self._is_behind_pooler = not rows
        return {pid: asked_at - seconds_ago for pid, seconds_ago in rows if seconds_ago is not None}

    async def _take(self) -> Session:
        """Returns the idle connection that was used last, or else a new one."""
        while self._idle:
            session = self._idle.pop()
            if not session.driver.is_closed():
                return session
            self._end(session)
        self._slots.connecting += 1
        try:
            sql = await self._engine.connect()
        finally:
            self._slots.connecting -= 1
        driver = (await sql.get_raw_connection()).driver_connection
        session = Session(sql, driver, active_at=time.monotonic())
        self._all.add(session)
        self.standby.watch(session.driver)
        return session

    def _put_back(self, session: Session) -> None:
        if self._is_closed or session.is_suspect or session.driver.is_closed() or session.driver.is_in_transaction():
            self._end(session)
            return
        session.active_at = time.monotonic()
        session.is_new = False
        session.is_doubted = False
        self._idle.append(session)
        if self._next_sweep is None:
            self._next_sweep = asyncio.get_running_loop().call_later(SWEEP_SECONDS, self._sweep)

    def _end(self, session: Session) -> None:
        self._all.remove(session)
        session.sql.sync_connection.invalidate()  # the asynchronous method would wait for a server that may be silent

    def _sweep(self) -> None:
        self._slots.shrink(SWEEP_SECONDS)
        # After a failover, the same address may lead to the new primary.
        for each in self._all:
            each.is_suspect |= each.is_read_only()
        self._close_spare()
        self._next_sweep = asyncio.get_running_loop().call_later(SWEEP_SECONDS, self._sweep) if self._all else None

    def _close_spare(self) -> None:
        for each in list(self._idle):
            is_spare = len(self._all) > self._slots.limit or each.quiet_seconds() > MAX_IDLE_SECONDS
            if self._is_closed or is_spare or each.is_suspect or each.driver.is_closed():
                self._idle.remove(each)
                self._end(each)
