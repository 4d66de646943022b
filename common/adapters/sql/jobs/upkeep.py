"""Cleans up the tables, and finds the work that is due."""

from collections.abc import Collection, Sequence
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
from common.adapters.sql.events.tables import DELIVERIES, EVENTS
from common.adapters.sql.events.webhooks import select_due_webhooks
from common.adapters.sql.images.changing.deletions import earliest_deletion
from common.adapters.sql.images.conversions import to_joined_job, to_original
from common.adapters.sql.images.embedded import earliest_reading
from common.adapters.sql.images.joins import of_image, select_jobs
from common.adapters.sql.images.listing.trash_and_versions import unindexed_value
from common.adapters.sql.images.rows import mark_rows_deleted
from common.adapters.sql.images.tables import DELETIONS, IMAGES, IS_HELD, KEY_LIFE, KEYS, RENDITIONS, TO_PURGE
from common.adapters.sql.index_order import InIndexOrder
from common.adapters.sql.jobs.dispatch import earliest_due
from common.adapters.sql.jobs.scheduler import lowest_turn
from common.adapters.sql.jobs.tables import CHORES, RETENTION_CLOCK
from common.adapters.sql.sources.pins import IS_PINNED
from common.adapters.sql.sources.tables import VARIANTS
from common.domain.events.event import EventType
from common.domain.images.deletion import DeletedImage
from common.domain.images.entry import Entry
from common.domain.jobs.due_work import DueWork
from common.domain.sources.variant import VariantId
from common.domain.wrong_clock import RetentionClock
from common.ports.store_slots import SlottedStore, changes, reads, searches

_C = IMAGES.c
_R = RENDITIONS.c
_LACKS_FIRST_RENDITION = select(_R.id).where(_R.id == _C.id).scalar_subquery().is_(None)
# Most images share an entry with their first rendition. Before its first ANALYZE, a table has -1.
_ESTIMATED_ROWS = text("""
SELECT (SELECT max(greatest(reltuples, 0)) FROM pg_class WHERE oid IN ('images'::regclass, 'renditions'::regclass))
    + (SELECT greatest(reltuples, 0) FROM pg_class WHERE oid = 'variants'::regclass)""")
_COUNTED_ROWS = text(
    "SELECT max((SELECT count(*) FROM images), (SELECT count(*) FROM renditions)) + (SELECT count(*) FROM variants)"
)


class Upkeep(SlottedStore):
    """Each method is one transaction."""

    def __init__(self, database: Database) -> None:
        self._db = database

    @searches
    async def scan(self, after: UUID | None, limit: int, *, with_held: bool = True) -> Sequence[Entry]:
        """Returns up to `limit` entries of images and jobs in the order of their ids, the oldest first."""
        renditions = select(RENDITIONS).order_by(_R.id).limit(limit)
        originals = select(IMAGES).where(~_C.deleted, _LACKS_FIRST_RENDITION).order_by(_C.id).limit(limit)
        if after is not None:
            renditions = renditions.where(_R.id > after)
            originals = originals.where(_C.id > after)
        if not with_held:
            renditions = renditions.where(~of_image(_C.hold))
            originals = originals.where(~_C.hold)

        jobs = await self._db.scan(select_jobs(renditions.subquery("page"), is_postgres=self._db.is_postgres))
        entries = [Entry.of(to_joined_job(row)) for row in jobs.mappings()]
        if len(entries) == limit:
            # Otherwise each page would read all later images if none of them lacks a first rendition.
            originals = originals.where(_C.id <= max(entry.id for entry in entries))
        for row in (await self._db.scan(originals)).mappings():
            entries.append(Entry(original=to_original(row), job=None, created_at=row["created_at"]))
        return sorted(entries, key=lambda entry: entry.id)[:limit]

    @searches
    async def scan_deletions(self, after: UUID | None, limit: int) -> Sequence[UUID]:
        """Returns the ids of up to `limit` unfinished deletions, in order."""
        ids = select(DELETIONS.c.id).order_by(DELETIONS.c.id).limit(limit)
        if after is not None:
            ids = ids.where(DELETIONS.c.id > after)
        return (await self._db.scan(ids)).scalars().all()

    @searches
    async def scan_variants(self, after: VariantId | None, limit: int) -> Sequence[VariantId]:
        """Returns up to `limit` recorded variants in the order of their ids, also of images that are gone."""
        key = VARIANTS.c.image_id, VARIANTS.c.name
        rows = select(*key).order_by(*key).limit(limit)
        if after is not None:
            rows = rows.where(tuple_(*key) > tuple(after))
        return [VariantId(row.image_id, row.name) for row in await self._db.scan(rows)]

    @searches
    async def pinned(self, image_ids: Collection[UUID]) -> set[UUID]:
        """Returns which of these images are pinned."""
        return set((await self._db.scan(select(_C.id).where(_C.id.in_(image_ids), IS_PINNED))).scalars())

    @searches
    async def known_images(self, image_ids: Collection[UUID]) -> set[UUID]:
        """Returns which of these images exist, also in the trash, and aren't marked as deleted."""
        return set((await self._db.scan(select(_C.id).where(_C.id.in_(image_ids), ~_C.deleted))).scalars())

    @searches
    async def deleted_images(self, image_ids: Collection[UUID]) -> set[UUID]:
        """Returns which of these images were deleted, as far as their events are still kept.

        It may read all events, so ask about many images at once.
        """
        events = EVENTS.c
        deleted = select(events.image_id).where(events.type == EventType.IMAGE_DELETED, events.image_id.in_(image_ids))
        return set((await self._db.scan(deleted)).scalars())

    @searches
    async def trashed_before(self, before: datetime, limit: int) -> Sequence[UUID]:
        """Returns up to `limit` images that have been in the trash since before that time, the earliest first.

        It leaves out those that are held.
        """
        due = select(_C.id).select_from(InIndexOrder(IMAGES)).where(TO_PURGE, _C.trashed_at < before)
        oldest = due.order_by(_C.trashed_at).limit(limit)
        return (await self._db.execute(oldest)).scalars().all()

    @searches
    async def count_held(self, before: datetime, *, trashed: bool) -> int:
        """Counts the held images that were uploaded before that time, or with `trashed`, put into the trash."""
        # No index has this expression, so the database reads that of the held images.
        since = unindexed_value(_C.trashed_at if trashed else _C.created_at)
        return int((await self._db.scan(select(func.count()).where(IS_HELD, since < before))).scalar_one())

    @changes
    async def purge(self, image_id: UUID, before: datetime) -> DeletedImage | None:
        """Marks the image for deletion, due now, if it was trashed before `before`.

        Returns None if it has been restored, so a concurrent restore wins. Raises OnHold.
        """
        async with self._db.transaction() as connection:
            return await mark_rows_deleted(
                self._db, connection, (_C.id == image_id) & (_C.trashed_at < before), timedelta(0)
            )

    @changes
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

    @changes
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

    @changes
    async def remove_rollback_files(self, before: datetime) -> list[Path]:
        """Removes the rollback files that a single server saved before that time for its upgrades.

        Returns their paths.
        """
        return await self._db.remove_rollback_files(before)

    @changes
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

    @reads
    async def retention_clock(self) -> RetentionClock | None:
        """Returns the state that was set last, or None for a new database."""
        row = (await self._db.execute(select(RETENTION_CLOCK))).first()
        return RetentionClock(row.ran_at, row.paused_at) if row else None

    @changes
    async def set_retention_clock(self, clock: RetentionClock) -> None:
        """Replaces the state.

        Only a single server calls this, so there is one writer.
        """
        times = {"ran_at": clock.ran_at, "paused_at": clock.paused_at}
        adding = self._db.insert(RETENTION_CLOCK).values(id=1, **times)
        await self._db.execute(adding.on_conflict_do_update(index_elements=[RETENTION_CLOCK.c.id], set_=times))

    @reads
    async def estimated_rows(self) -> int:
        """Returns about how many jobs and variants there are."""
        return int((await self._db.scan(_ESTIMATED_ROWS if self._db.is_postgres else _COUNTED_ROWS)).scalar_one())

    @searches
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

    @reads
    async def now(self) -> datetime:
        """Returns the time by the database's clock."""
        clock = type_coerce(self._db.current_time(), UtcDateTime()).label("now")
        now: datetime = (await self._db.execute(select(clock))).scalar_one()
        return now
