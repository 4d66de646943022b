"""Cleans up the tables and measures them."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property
from pathlib import Path
from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, delete, func, or_, select, text, tuple_, type_coerce

from common.adapters.sql.accounts.tables import ERASURES
from common.adapters.sql.columns import UtcDateTime
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import PreparedStatement
from common.adapters.sql.connections.standby_probe import Standby, probe_standby
from common.adapters.sql.events.tables import DELIVERIES, EVENTS, WEBHOOKS
from common.adapters.sql.events.webhooks import is_active, select_due_webhooks
from common.adapters.sql.images.changing.deletions import earliest_deletion
from common.adapters.sql.images.conversions import to_joined_job, to_upload
from common.adapters.sql.images.embedded import earliest_reading
from common.adapters.sql.images.joins import select_jobs
from common.adapters.sql.images.listing.search_index import select_index
from common.adapters.sql.images.rows import mark_rows_deleted
from common.adapters.sql.images.tables import DELETIONS, IMAGES, IN_TRASH, KEY_LIFE, KEYS, RENDITIONS
from common.adapters.sql.index_order import InIndexOrder
from common.adapters.sql.jobs.backlog import count_backlog
from common.adapters.sql.jobs.dispatch import earliest_due
from common.adapters.sql.jobs.scheduler import ONE, lowest_turn
from common.adapters.sql.jobs.sign_record import replace_sign_record, sign_record
from common.adapters.sql.jobs.tables import CHORES, RETENTION_CLOCK
from common.adapters.sql.schema.collation import databases_with_changed_collation
from common.adapters.sql.schema.database_id import current_instance, database_id, record_place
from common.adapters.sql.sources.pins import IS_PINNED
from common.adapters.sql.sources.tables import VARIANTS
from common.domain.events.event import EventType
from common.domain.images.deletion import DeletedImage
from common.domain.images.entry import Entry
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.due_work import DueWork
from common.domain.sign_of_life import SignRecord
from common.domain.sources.variant import VariantId
from common.domain.wrong_clock import RetentionClock

_C = IMAGES.c
_R = RENDITIONS.c
_LACKS_FIRST_RENDITION = select(_R.id).where(_R.id == _C.id).scalar_subquery().is_(None)
_UNFINISHED = (ImageStatus.UPLOADED, ImageStatus.QUEUED, ImageStatus.PROCESSING)
# `transfer` records a chore as its receipt. This is the prefix of that chore's name.
TRANSFERRED = "transferred "
# A claim of the object store is such a row too.
CLAIM = "claim "
# Every role may read these. `reserved_connections` came with PostgreSQL 16.
_CONNECTIONS = text("""
SELECT sum(numbackends) AS used,
    current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
    - coalesce(current_setting('reserved_connections', true)::int, 0) AS allowed
FROM pg_stat_database""")
# Most images share an entry with their first rendition. Before its first ANALYZE, a table has -1.
_ESTIMATED_ROWS = text("""
SELECT (SELECT max(greatest(reltuples, 0)) FROM pg_class WHERE oid IN ('images'::regclass, 'renditions'::regclass))
    + (SELECT greatest(reltuples, 0) FROM pg_class WHERE oid = 'variants'::regclass)""")
_COUNTED_ROWS = text(
    "SELECT max((SELECT count(*) FROM images), (SELECT count(*) FROM renditions)) + (SELECT count(*) FROM variants)"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Backlog:
    """How much waits.

    It has the number of images with each unfinished status, and how many seconds ago the oldest of them was uploaded.

    `overdue_seconds`: how long the most overdue image has been due; 0 if none is. `undelivered_seconds`: the age of the
    oldest event that an enabled webhook is still to get, or 0. `claimable`: how many jobs a worker could take now.
    """

    images: dict[ImageStatus, int]
    oldest_seconds: dict[ImageStatus, float]
    overdue_seconds: float
    undelivered_seconds: float = 0.0
    claimable: int = 0
    is_exact: bool = True


class Upkeep:
    """Each method is one transaction."""

    def __init__(self, database: Database) -> None:
        self._db = database

    async def scan(self, after: UUID | None, limit: int) -> Sequence[Entry]:
        """Returns up to `limit` entries of images and jobs in the order of their ids, the oldest first."""
        renditions = select(RENDITIONS).order_by(_R.id).limit(limit)
        originals = select(IMAGES).where(~_C.deleted, _LACKS_FIRST_RENDITION).order_by(_C.id).limit(limit)
        if after is not None:
            renditions = renditions.where(_R.id > after)
            originals = originals.where(_C.id > after)

        jobs = await self._db.scan(select_jobs(renditions.subquery("page"), is_postgres=self._db.is_postgres))
        entries = [Entry.of(to_joined_job(row)) for row in jobs.mappings()]
        if len(entries) == limit:
            # Otherwise each page would read all later images if none of them lacks a first rendition.
            originals = originals.where(_C.id <= max(entry.id for entry in entries))
        for row in (await self._db.scan(originals)).mappings():
            entries.append(Entry(original=to_upload(row).original, job=None, created_at=row["created_at"]))
        return sorted(entries, key=lambda entry: entry.id)[:limit]

    async def scan_deletions(self, after: UUID | None, limit: int) -> Sequence[UUID]:
        """Returns the ids of up to `limit` unfinished deletions, in order."""
        ids = select(DELETIONS.c.id).order_by(DELETIONS.c.id).limit(limit)
        if after is not None:
            ids = ids.where(DELETIONS.c.id > after)
        return (await self._db.scan(ids)).scalars().all()

    async def scan_variants(self, after: VariantId | None, limit: int) -> Sequence[VariantId]:
        """Returns up to `limit` recorded variants in the order of their ids, also of images that are gone."""
        key = VARIANTS.c.image_id, VARIANTS.c.name
        rows = select(*key).order_by(*key).limit(limit)
        if after is not None:
            rows = rows.where(tuple_(*key) > tuple(after))
        return [VariantId(row.image_id, row.name) for row in await self._db.scan(rows)]

    async def pinned(self, image_ids: Collection[UUID]) -> set[UUID]:
        """Returns which of these images are pinned."""
        return set((await self._db.scan(select(_C.id).where(_C.id.in_(image_ids), IS_PINNED))).scalars())

    async def known_images(self, image_ids: Collection[UUID]) -> set[UUID]:
        """Returns which of these images exist, also in the trash, and aren't marked as deleted."""
        return set((await self._db.scan(select(_C.id).where(_C.id.in_(image_ids), ~_C.deleted))).scalars())

    async def deleted_images(self, image_ids: Collection[UUID]) -> set[UUID]:
        """Returns which of these images were deleted, as far as their events are still kept.

        It may read all events, so ask about many images at once.
        """
        events = EVENTS.c
        deleted = select(events.image_id).where(events.type == EventType.IMAGE_DELETED, events.image_id.in_(image_ids))
        return set((await self._db.scan(deleted)).scalars())

    async def trashed_before(self, before: datetime, limit: int) -> Sequence[UUID]:
        """Returns up to `limit` images that have been in the trash since before that time, the earliest first."""
        oldest = select(_C.id).where(IN_TRASH, _C.trashed_at < before).order_by(_C.trashed_at).limit(limit)
        return (await self._db.execute(oldest)).scalars().all()

    async def purge(self, image_id: UUID, before: datetime) -> DeletedImage | None:
        """Does what `ImageStore.mark_deleted` does, due now, if the image is still one of those.

        So a concurrent restore wins.
        """
        async with self._db.transaction() as connection:
            return await mark_rows_deleted(
                self._db, connection, (_C.id == image_id) & (_C.trashed_at < before), timedelta(0)
            )

    async def forget_expired_keys(self, limit: int) -> int:
        """Deletes up to `limit` expired idempotency keys, and returns how many."""
        # Locked, because an upload may be taking one of them at this moment.
        expired = (
            select(KEYS.c.owner, KEYS.c.key)
            .where(KEYS.c.created_at <= self._db.after(-KEY_LIFE))
            .limit(limit)
            .with_for_update(skip_locked=True)
            .cte("expired")
        )
        forgotten = delete(KEYS).where(tuple_(KEYS.c.owner, KEYS.c.key).in_(select(expired.c.owner, expired.c.key)))
        # Python's sqlite3 counts no rows of a statement that begins with a CTE.
        return len((await self._db.execute(forgotten.returning(KEYS.c.image_id))).all())

    async def forget_deliveries(self, keep_for: timedelta, limit: int) -> int:
        """Deletes up to `limit` deliveries of events that are older than `keep_for`, and returns how many."""
        columns = DELIVERIES.c
        old = (
            select(columns.webhook_id, columns.event_id)
            .where(columns.created_at <= self._db.after(-keep_for))
            .limit(limit)
        )
        forgotten = delete(DELIVERIES).where(tuple_(columns.webhook_id, columns.event_id).in_(old))
        return (await self._db.execute(forgotten)).rowcount

    async def remove_rollback_files(self, before: datetime) -> list[Path]:
        """Removes the rollback files that a single server saved before that time for its upgrades.

        Returns their paths.
        """
        return await self._db.remove_rollback_files(before)

    async def claim_chore(self, name: str, every: timedelta) -> bool:
        """Returns True to one caller in each period of length `every`, so that one of many workers does the chore.

        If the next time is more than two periods away, it comes from a wrong clock or an earlier setting, and is
        ignored.
        """
        due_at = {"due_at": self._db.after(every)}
        # `now` is when the statement began. After waiting for another caller's lock it is old, so one period wouldn't
        # be enough.
        is_due = or_(CHORES.c.due_at <= self._db.current_time(), CHORES.c.due_at > self._db.after(2 * every))
        claiming = (
            self._db.insert(CHORES)
            .values(name=name, **due_at)
            .on_conflict_do_update(index_elements=[CHORES.c.name], set_=due_at, where=is_due)
            .returning(CHORES.c.name)
        )
        return (await self._db.execute(claiming)).one_or_none() is not None

    async def retention_clock(self) -> RetentionClock | None:
        """Returns the state that was set last, or None for a new database."""
        row = (await self._db.execute(select(RETENTION_CLOCK))).first()
        return RetentionClock(row.ran_at, row.paused_at) if row else None

    async def set_retention_clock(self, clock: RetentionClock) -> None:
        """Replaces the state.

        Only a single server calls this, so there is one writer.
        """
        times = {"ran_at": clock.ran_at, "paused_at": clock.paused_at}
        adding = self._db.insert(RETENTION_CLOCK).values(id=1, **times)
        await self._db.execute(adding.on_conflict_do_update(index_elements=[RETENTION_CLOCK.c.id], set_=times))

    async def estimated_rows(self) -> int:
        """Returns about how many jobs and variants there are."""
        return int((await self._db.scan(_ESTIMATED_ROWS if self._db.is_postgres else _COUNTED_ROWS)).scalar_one())

    async def database_id(self) -> str:
        """Returns the random letters and digits that tell this database from others. Its clones share them."""
        return await database_id(self._db)

    async def record_place(self) -> None:
        """Records that the database belongs where it is now, so that it no longer counts as a clone."""
        await record_place(self._db)

    async def record_claim(self, token: bytes) -> None:
        """Records the token of a claim of the object store, beside the earlier ones."""
        await self._db.execute(self._db.insert(CHORES).values(name=CLAIM + token.hex(), due_at=self._db.current_time()))

    async def has_claim(self, token: bytes) -> bool:
        """Returns whether the token was recorded."""
        claims = select(CHORES.c.name).where(CHORES.c.name == CLAIM + token.hex())
        return (await self._db.execute(claims)).first() is not None

    async def instance(self) -> str:
        """Returns letters and digits that all programs of this database share, but no snapshot or standby of it.

        They change when the database's server restarts, which for SQLite is the machine.
        """
        return await current_instance(self._db)

    async def sign_record(self) -> SignRecord | None:
        """Returns what the database knows about its sign of life, or None if it has never looked."""
        return await sign_record(self._db)

    async def replace_sign_record(self, old: SignRecord | None, new: SignRecord) -> bool:
        """Replaces the record if it is still `old`, and returns whether it was."""
        return await replace_sign_record(self._db, old, new)

    async def was_transferred(self) -> bool:
        """Returns whether `transfer` has copied a server's rows into this database."""
        receipts = select(CHORES.c.name).where(CHORES.c.name.startswith(TRANSFERRED)).limit(1)
        return (await self._db.execute(receipts)).first() is not None

    async def due_work(self) -> set[DueWork]:
        """Returns which kinds of work there are now.

        It is one query, whose time doesn't grow with the amount of work.
        """
        finding = self._finding_due_work
        # It reads a row for each webhook, which must not delay SQLite's lookups for links.
        [found] = (
            await self._db.rows(finding, {})
            if self._db.is_postgres
            else (await self._db.execute(finding.statement)).mappings()
        )
        return {kind for kind in DueWork if found[kind.value]}

    @cached_property
    def _finding_due_work(self) -> PreparedStatement:
        conditions: dict[DueWork, ColumnElement[bool]] = {
            DueWork.JOBS: or_(*(due <= self._db.current_time() for due in (earliest_due(), earliest_deletion()))),
            DueWork.WAITING: lowest_turn().is_not(None),
            DueWork.DELIVERIES: select_due_webhooks(self._db).exists(),
            DueWork.ERASURES: select(ERASURES).exists(),
            DueWork.FILES: earliest_reading() <= self._db.current_time(),
        }
        columns: list[ColumnElement[Any]] = [condition.label(kind.value) for kind, condition in conditions.items()]
        return self._db.prepared(select(*columns))

    async def connection_usage(self) -> tuple[int, int] | None:
        """Returns how many connections the database's server has, and how many it allows.

        None if there is no server.
        """
        if not self._db.is_postgres:
            return None
        row = (await self._db.scan(_CONNECTIONS)).one()
        return row.used, row.allowed

    async def databases_with_changed_collation(self) -> list[str]:
        """Returns the names of the server's databases that have the same outdated collation version as this one.

        This database's name comes first.

        The names are quoted for SQL. If this database's version is current, the list is empty.
        """
        return await databases_with_changed_collation(self._db)

    async def has_search_index(self) -> bool:
        """Returns False if the index for searches by text is missing or unfinished."""
        return (await self._db.scan(select_index(is_postgres=self._db.is_postgres).columns())).first() is not None

    async def probe_standby(self, seconds: float) -> Standby | None:
        """Waits up to `seconds` for a commit that changes nothing.

        Returns None at once if commits wait for no standby.
        """
        return await probe_standby(self._db, seconds)

    async def backlog(self) -> Backlog:
        """Measures the backlog, in several transactions.

        All programs share the count of a large one.

        Unless the result `is_exact`, its numbers of images may be minutes old.
        """
        counted = await count_backlog(self._db)
        columns: list[ColumnElement[Any]] = [self._clock()]
        columns.append(earliest_due().label("due"))
        # Of each webhook the first, which an index finds, because millions may wait.
        is_undelivered = (DELIVERIES.c.webhook_id == WEBHOOKS.c.id) & DELIVERIES.c.due_at.is_not(None)
        times = select(DELIVERIES.c.created_at).select_from(InIndexOrder(DELIVERIES)).where(is_undelivered)
        oldest = times.order_by(DELIVERIES.c.created_at).limit(ONE).correlate(WEBHOOKS).scalar_subquery()
        columns.append(select(func.min(oldest)).where(is_active(self._db)).scalar_subquery().label("undelivered"))
        found = (await self._db.scan(select(*columns))).mappings().one()

        def seconds_since(name: str) -> float:
            return max(0.0, (found["now"] - found[name]).total_seconds()) if found[name] else 0.0

        return Backlog(
            images={status: counted.jobs(status) for status in _UNFINISHED},
            oldest_seconds={status: counted.oldest_seconds(status, found["now"]) for status in _UNFINISHED},
            claimable=sum(each.jobs for each in counted.groups if each.state == "waiting"),
            is_exact=counted.is_exact,
            overdue_seconds=seconds_since("due"),
            undelivered_seconds=seconds_since("undelivered"),
        )

    async def now(self) -> datetime:
        """The store's clock."""
        now: datetime = (await self._db.execute(select(self._clock()))).scalar_one()
        return now

    def _clock(self) -> ColumnElement[datetime]:
        return type_coerce(self._db.current_time(), UtcDateTime()).label("now")
