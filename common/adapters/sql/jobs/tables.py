"""The columns of the tables for jobs.

The revisions in migrations/ create the tables, with their constraints and indexes.
"""

from datetime import datetime
from uuid import UUID

from sqlalchemy import BigInteger, Double, Table, Text
from sqlmodel import Field, SQLModel

from common.adapters.sql.columns import UtcDateTime


class ChoreRow(SQLModel, table=True):
    """A periodic chore that one of the workers does, and when it is due again."""

    __tablename__ = "chores"

    name: str = Field(sa_type=Text, primary_key=True)
    due_at: datetime = Field(sa_type=UtcDateTime)


class RetentionClockRow(SQLModel, table=True):
    """The only row has a single server's `RetentionClock`."""

    __tablename__ = "retention_clock"

    id: int = Field(primary_key=True, sa_type=BigInteger)
    ran_at: datetime = Field(sa_type=UtcDateTime)
    paused_at: datetime | None = Field(sa_type=UtcDateTime)


class RetentionRuleRow(SQLModel, table=True):
    """An `AnnouncedRule`. `spared` is JSON. `passed_id` is how far the retention of originals has walked."""

    __tablename__ = "retention_rules"

    expiring: str = Field(sa_type=Text, primary_key=True)
    age_seconds: float = Field(sa_type=Double)
    spared: str = Field(sa_type=Text)
    announced_at: datetime = Field(sa_type=UtcDateTime)
    passed_id: UUID | None


class DatabaseIdRow(SQLModel, table=True):
    """The only row has the random id of a PostgreSQL database, and the place where it may delete objects."""

    __tablename__ = "database_id"

    id: int = Field(primary_key=True, sa_type=BigInteger)
    value: str = Field(sa_type=Text)
    place: str | None = Field(sa_type=Text)


class SignOfLifeRow(SQLModel, table=True):
    """The only row has the database's `SignRecord`."""

    __tablename__ = "sign_of_life"

    id: int = Field(primary_key=True, sa_type=BigInteger)
    number: int = Field(sa_type=BigInteger)
    changed_at: datetime = Field(sa_type=UtcDateTime)
    watched: str | None = Field(sa_type=Text)
    watched_seconds: float = Field(sa_type=Double)
    has_seen_life: bool


class RenderCallRow(SQLModel, table=True):
    """A render call that Redis doesn't carry.

    `leased_until` is null until a worker takes it.
    """

    __tablename__ = "render_calls"

    id: UUID = Field(primary_key=True)
    account: str = Field(sa_type=Text)
    turn: int = Field(sa_type=BigInteger)
    request: str = Field(sa_type=Text)
    reply: str | None = Field(sa_type=Text)
    tried_by: str | None = Field(sa_type=Text)
    leased_until: datetime | None = Field(sa_type=UtcDateTime)
    expires_at: datetime = Field(sa_type=UtcDateTime)


class WorkerReportRow(SQLModel, table=True):
    """A worker's last `Report` of a minute, with the highest `waiting`.

    `minute` counts from 1970.
    """

    __tablename__ = "worker_reports"

    id: UUID = Field(primary_key=True)
    minute: int = Field(primary_key=True, sa_type=BigInteger)
    host: str = Field(sa_type=Text)
    version: str = Field(sa_type=Text)
    started_at: datetime = Field(sa_type=UtcDateTime)
    seen_at: datetime = Field(sa_type=UtcDateTime)
    is_sandboxed: bool
    has_stopped: bool
    busy: float
    jobs_per_second: float
    number: int = Field(sa_type=BigInteger)
    processes: int = Field(sa_type=BigInteger)
    completed: int = Field(sa_type=BigInteger)
    failed: int = Field(sa_type=BigInteger)
    variants: int = Field(sa_type=BigInteger)
    waiting: int = Field(sa_type=BigInteger)
    reaches_store: bool | None = None
    fault: str | None = Field(sa_type=Text)
    abilities: str | None = Field(sa_type=Text)
    claims: str | None = Field(sa_type=Text)
    pid: int | None = None
    load: float | None = None
    renders_per_second: float | None = None
    calls: int | None = Field(sa_type=BigInteger)
    calls_since: datetime | None = Field(sa_type=UtcDateTime)


class BacklogCountRow(SQLModel, table=True):
    """The only row has the last count of a large backlog, as JSON.

    `is_claimed`: a program is counting again.
    """

    __tablename__ = "backlog_counts"

    id: int = Field(primary_key=True)
    job_groups: str = Field(sa_type=Text)
    counted_at: datetime = Field(sa_type=UtcDateTime)
    is_claimed: bool


BACKLOG_COUNTS: Table = SQLModel.metadata.tables["backlog_counts"]
RENDER_CALLS: Table = SQLModel.metadata.tables["render_calls"]
CHORES: Table = SQLModel.metadata.tables["chores"]
DATABASE_ID: Table = SQLModel.metadata.tables["database_id"]
RETENTION_CLOCK: Table = SQLModel.metadata.tables["retention_clock"]
RETENTION_RULES: Table = SQLModel.metadata.tables["retention_rules"]
SIGN_OF_LIFE: Table = SQLModel.metadata.tables["sign_of_life"]
WORKER_REPORTS: Table = SQLModel.metadata.tables["worker_reports"]
