"""Keeps PostgreSQL's connections, and closes those that are spare or suspect.

SQLAlchemy opens them, and keeps none.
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
# How many seconds ago each session last worked. Waiting for another machine isn't work, because that one may be lost.
# A pooler invents the process id that it tells its client. Behind one, this returns no row.
_ACTIVITY = """
    SELECT NULLIF(pid, $1), CASE WHEN state = 'active' AND COALESCE(wait_event, '') \
NOT IN ('ClientRead', 'ClientWrite', 'SyncRep')
        THEN 0 ELSE date_part('epoch', now() - state_change) END
    FROM pg_stat_activity WHERE datname = current_database() AND pg_backend_pid() = $1"""


@dataclass(eq=False, slots=True)
class Session:
    """One connection, as SQLAlchemy and asyncpg know it.

    `active_at`: when a call began or ended, or the server worked on it.
    `is_suspect`: it is closed as soon as it is idle. `is_doubted`: it was in a call when another one went silent.
    """

    sql: Any
    driver: Any
    active_at: float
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
        self._question: asyncio.Task[None] | None = None
        self._is_closed = self._is_behind_pooler = False

    async def acquire(self) -> Session:
        """Returns a connection.

        If the server has none left, this waits for one that the process has already.
        """
        while True:
            await self._slots.acquire()
            try:
                return await self._take()
            except BaseException as error:
                if waits := (self._slots.in_use > 1 or self._all) and cause_of(error, asyncpg.TooManyConnectionsError):
                    self._slots.give_up_one()
                self._slots.release()
                if not waits:
                    raise

    def release(self, session: Session) -> None:
        self._slots.release()
        self._put_back(session)

    def drop_with(self, bad: Session, reason: str) -> None:
        """Closes all connections because of a bad one, each as soon as it is idle.

        One fault does so only once.
        """
        if not bad.is_suspect:
            log.warning("dropping the connections to the database", reason=reason, connections=len(self._all))
            for each in self._all:
                each.is_suspect = True
            self._close_spare()

    def drop_silent(self, silent: Session, reason: str) -> None:
        """Closes a silent connection and the idle ones. One fault does so only once.

        Those that are in a call stay if it ends well. A busy machine can look silent, and replacing connections that
        work would make it busier.
        """
        if not (silent.is_suspect or silent.is_doubted):
            log.warning("dropping the connections to the database", reason=reason, connections=len(self._all))
            for each in self._all:
                each.is_doubted = True
                each.is_suspect |= each in self._idle
            self._close_spare()
        silent.is_suspect = True

    def ask_server(self, seconds: float) -> None:
        """Begins to update every `active_at`.

        The question takes no slot, because slow statements may have them all. Its connection stays until the next
        sweep, because more questions are likely.
        """
        if not (self._is_closed or self._is_behind_pooler) and (self._question is None or self._question.done()):
            self._question = asyncio.create_task(self._ask(seconds))

    def close(self) -> None:
        self._is_closed = True
        for pending in (self._next_sweep, self._question):
            if pending:
                pending.cancel()
        self._close_spare()

    async def _ask(self, seconds: float) -> None:
        with suppress(Exception):  # without an answer, the calls count as silent
            async with asyncio.timeout(seconds):
                asking = await self._take()
                ago = {}
                try:
                    asked_at = time.monotonic()
                    ago = dict(await asking.driver.fetch(_ACTIVITY, asking.driver.get_server_pid()))
                finally:
                    asking.is_suspect |= not ago
                    self._put_back(asking)
            self._is_behind_pooler = not ago
            for each in self._all:
                if not each.driver.is_closed() and (quiet := ago.get(each.driver.get_server_pid())) is not None:
                    each.active_at = max(each.active_at, asked_at - quiet)

    async def _take(self) -> Session:
        while self._idle:
            if not (session := self._idle.pop()).driver.is_closed():
                return session
            self._end(session)
        self._slots.connecting += 1
        try:
            sql = await self._engine.connect()
        finally:
            self._slots.connecting -= 1
        self._all.add(session := Session(sql, (await sql.get_raw_connection()).driver_connection, time.monotonic()))
        self.standby.watch(session.driver)
        return session

    def _put_back(self, session: Session) -> None:
        if self._is_closed or session.is_suspect or session.driver.is_closed() or session.driver.is_in_transaction():
            self._end(session)
        else:
            session.active_at = time.monotonic()
            session.is_new = False
            session.is_doubted = False
            self._idle.append(session)
            self._next_sweep = self._next_sweep or asyncio.get_running_loop().call_later(SWEEP_SECONDS, self._sweep)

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
