"""Counts the unfinished jobs, for the metrics and for the overview.

Each caller counts a small backlog itself. A large one is counted by one caller, who stores the result for all programs.
The larger the backlog, the longer its count is used, so counting takes a constant share of the database's time.
"""

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any, Literal
from uuid import UUID

from pydantic import TypeAdapter
from sqlalchemy import (
    JSON,
    BigInteger,
    ColumnElement,
    Select,
    case,
    cast,
    extract,
    func,
    select,
    text,
    tuple_,
    type_coerce,
    update,
)

from common.adapters.sql.columns import UtcDateTime
from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.jobs.states import HAS_JOB, job_status_in, listed_state
from common.adapters.sql.jobs.tables import BACKLOG_COUNTS
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.report import ACCOUNTS_SHOWN, KEEP_REPORTS_FOR
from common.errors import Unavailable

SMALL_BACKLOG = 1000
# Counting a job takes about 2 % of this. A million jobs are counted every two minutes.
LIFETIME_PER_JOB = timedelta(microseconds=120)
# After so long, the caller that claimed a recount is taken to have crashed.
RECOUNT_WITHIN = timedelta(minutes=1)
# One statement for all jobs could exceed the time limit.
PAGE_SIZE = 50_000

_C = RENDITIONS.c
_B = BACKLOG_COUNTS.c
# A position in the index `jobs_state`. It is read backwards, which begins with the running jobs.
_Position = tuple[str, UUID]


@dataclass(frozen=True, slots=True, kw_only=True)
class JobGroup:
    """Jobs whose state began in one `minute`, the first at `earliest`.

    Minutes that the overview doesn't show count as 0.

    `created_at` and `first_error_at` are the group's earliest. `reason`: the last error of delayed jobs.
    `owners`: how many of the jobs each has. Groups are stored, so a new field needs a default.
    """

    status: str
    state: Literal["waiting", "running", "delayed", "failing"]
    minute: int
    jobs: int
    earliest: datetime
    created_at: datetime
    first_error_at: datetime | None
    reason: str | None = None
    owners: dict[str, int] = field(default_factory=dict)

    @property
    def delayed_since(self) -> datetime:
        return self.first_error_at or self.earliest


@dataclass(frozen=True, slots=True)
class Counted:
    """The result of counting jobs, by group.

    `is_exact`: one statement has just read all of the jobs.
    """

    groups: list[JobGroup]
    is_exact: bool

    def jobs(self, status: ImageStatus) -> int:
        return _total(self._with_status(status))

    def oldest_seconds(self, status: ImageStatus, now: datetime) -> float:
        return (now - min([now, *(each.created_at for each in self._with_status(status))])).total_seconds()

    def _with_status(self, status: ImageStatus) -> list[JobGroup]:
        return [each for each in self.groups if each.status == status]


_GROUPS = TypeAdapter(list[JobGroup])


async def count_backlog(db: Database, *, lifetimes: int = 1) -> Counted:
    """Counts the unfinished jobs, also on a replica.

    A stored count is used until it is `lifetimes` old.
    """
    first = await _count_page(db, None, SMALL_BACKLOG + 1)
    if _total(first) <= SMALL_BACKLOG:
        return Counted(first, is_exact=True)
    stored = await _read_or_claim(db, lifetimes)
    if stored is None:
        return await _recount(db)
    # Running jobs change quickly, so their count must be current. Usually the first rows include them all.
    processing = [each for each in first if each.status == ImageStatus.PROCESSING]
    if processing != first:
        stored = processing + [each for each in stored if each.status != ImageStatus.PROCESSING]
    return Counted(stored, is_exact=False)


async def _read_or_claim(db: Database, lifetimes: int) -> list[JobGroup] | None:
    """Returns the stored count, or None if the caller must recount.

    Others use the expired count in the meantime.
    """
    now = type_coerce(db.current_time(), UtcDateTime()).label("now")
    row = (await db.scan(select(BACKLOG_COUNTS, now))).one_or_none()
    if row is None:
        return None
    groups = _GROUPS.validate_json(row.job_groups)
    # `abs`, because the clock may have been set back.
    expired_for = abs(row.now - row.counted_at) - lifetimes * _total(groups) * LIFETIME_PER_JOB
    if expired_for > RECOUNT_WITHIN:
        return None
    if expired_for > timedelta(0):
        claiming = update(BACKLOG_COUNTS).where(_B.counted_at == row.counted_at, ~_B.is_claimed).values(is_claimed=True)
        with suppress(Unavailable):
            if await _is_read_only(db) or (await db.execute(claiming)).rowcount:
                return None
    return groups


async def _recount(db: Database) -> Counted:
    pages = []
    start: _Position | None = None
    while True:
        pages.append(await _count_page(db, start, PAGE_SIZE))
        if _total(pages[-1]) < PAGE_SIZE:
            break
        following = (await db.scan(_select_from(start, _C.state, _C.id).offset(PAGE_SIZE).limit(1))).first()
        if following is None:
            break
        start = (following.state, following.id)
    groups = [each for page in pages for each in page]
    # The stored count must stay small, however many accounts wait.
    busiest = busiest_accounts(groups)
    groups = [
        replace(each, owners={name: jobs for name, jobs in each.owners.items() if name in busiest}) for each in groups
    ]
    values = {"job_groups": _GROUPS.dump_json(groups).decode(), "counted_at": db.current_time(), "is_claimed": False}
    # The caller needs the count even if the disk is full.
    with suppress(Unavailable):
        if not await _is_read_only(db):
            await db.execute(
                db.insert(BACKLOG_COUNTS)
                .values(id=1, **values)
                .on_conflict_do_update(index_elements=[_B.id], set_=values)
            )
    return Counted(groups, is_exact=_total(groups) < PAGE_SIZE)


async def _count_page(db: Database, start: _Position | None, limit: int) -> list[JobGroup]:
    # Failing jobs form groups too. A filter would let the statement read more than `limit` rows.
    state = listed_state(db)
    minute = case((_C.updated_at > db.after(-KEEP_REPORTS_FOR), minute_of(db, _C.updated_at)), else_=0)
    page = _select_from(
        start,
        job_status_in(RENDITIONS).label("status"),
        state.label("state"),
        minute.label("minute"),
        case((state == "delayed", _C.last_error)).label("reason"),
        case((_C.outcome.is_(None), _C.created_at), else_=_C.updated_at).label("created_at"),  # a remake began later
        _C.owner,
        _C.updated_at,
        _C.first_error_at,
    )
    rows = page.limit(limit).subquery().c
    keys = "status", "state", "minute", "reason"
    by_owner = (
        select(*rows[keys], rows.owner, func.count().label("jobs"))
        .add_columns(func.min(rows.updated_at).label("earliest"))
        .add_columns(
            func.min(rows.created_at).label("created_at"), func.min(rows.first_error_at).label("first_error_at")
        )
        .group_by(*rows[keys], rows.owner)
    )
    rows, as_object = by_owner.subquery().c, func.json_object_agg if db.is_postgres else func.json_group_object
    groups = (
        select(*rows[keys], cast(func.sum(rows.jobs), BigInteger).label("jobs"))
        .add_columns(*(func.min(rows[name]).label(name) for name in ("earliest", "created_at", "first_error_at")))
        .add_columns(as_object(rows.owner, rows.jobs, type_=JSON).label("owners"))
        .group_by(*rows[keys])
    )
    return [JobGroup(**row) for row in (await db.scan(groups)).mappings()]


def busiest_accounts(groups: list[JobGroup]) -> dict[str, int]:
    waiting: Counter[str] = Counter()
    for each in groups:
        if each.state == "waiting":
            waiting.update(each.owners)
    return dict(sorted(waiting.items(), key=lambda each: (-each[1], each[0]))[:ACCOUNTS_SHOWN])


def _select_from(start: _Position | None, *columns: ColumnElement[Any]) -> Select[Any]:
    jobs = select(*columns).where(HAS_JOB).order_by(_C.state.desc(), _C.id.desc())
    return jobs.where(tuple_(_C.state, _C.id) <= start) if start else jobs


async def _is_read_only(db: Database) -> bool:
    """Asks before a write, because a refused one makes the pool replace its connections."""
    return (
        db.is_postgres and (await db.scan(select(func.current_setting("transaction_read_only")))).scalar_one() == "on"
    )


def _total(groups: list[JobGroup]) -> int:
    return sum(each.jobs for each in groups)


def minute_of(db: Database, time: ColumnElement[datetime]) -> ColumnElement[int]:
    """Returns the whole minutes since 1970."""
    if db.is_postgres:
        return cast(func.floor(func.date_part("epoch", time) / text("60")), BigInteger)
    return extract("epoch", time) // 60
