"""Keeps the rules of retention, and finds the originals that are due without reading any other image.

Ids sort by time. So retention walks along the primary key once, and *queues* each upload that has become old enough.
The index `images_retention` is that queue. An image leaves it with its original, or when retention skips it. A skipped
image is back in the index as soon as its version changes, as it does with its hold, its key and its renditions' names.
"""

import json
from collections.abc import Collection, Mapping
from datetime import datetime, timedelta
from itertools import takewhile
from uuid import UUID

from sqlalchemy import ColumnElement, bindparam, case, delete, false, func, select, true, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.locks import locking_free
from common.adapters.sql.images.tables import IMAGES, IN_RETENTION_QUEUE, IS_COPY
from common.adapters.sql.index_order import InIndexOrder, unindexed
from common.adapters.sql.jobs.states import OF_IMAGE
from common.adapters.sql.jobs.tables import RETENTION_RULES
from common.domain.ids import last_id_at
from common.domain.images.retention_rule import (
    MAX_COUNTED,
    AnnouncedRule,
    DueAmount,
    Expiring,
    KeyRange,
    QueuedOriginal,
    RetentionRule,
)
from common.ports.store_slots import SlottedStore, changes, reads, searches

_C = IMAGES.c
_RULE = RETENTION_RULES.c
_OF_ORIGINALS = _RULE.expiring == Expiring.ORIGINALS.value
_STORED_AT = func.coalesce(_C.original_restored_at, _C.created_at)
# A source also shows an upload once that has replaced another, or has left the trash.
_KEY = func.coalesce(_C.key, _C.wanted_key, _C.trashed_key)


class RetentionStore(SlottedStore):
    """Each method is one transaction, and waits for no image's lock."""

    def __init__(self, database: Database) -> None:
        self._db = database

    @reads
    async def announced_rule(self, expiring: Expiring) -> AnnouncedRule | None:
        """Returns the rule that was recorded last, unless it was forgotten since."""
        row = (await self._db.execute(select(RETENTION_RULES).where(_RULE.expiring == expiring.value))).first()
        if row is None:
            return None
        spared = frozenset(KeyRange(*each) for each in json.loads(row.spared))
        return AnnouncedRule(RetentionRule(expiring, timedelta(seconds=row.age_seconds), spared), row.announced_at)

    @changes
    async def record_rule(self, announced: AnnouncedRule, *, walks_again: bool = False) -> None:
        """Replaces the rule. With `walks_again`, the walk begins anew, and so queues the images that were skipped."""
        rule = announced.rule
        spared = json.dumps(sorted(rule.spared))
        values = {"age_seconds": rule.age.total_seconds(), "spared": spared, "announced_at": announced.announced_at}
        position = {"passed_id": None} if walks_again else {}
        adding = self._db.insert(RETENTION_RULES).values(expiring=rule.expiring.value, **values)
        await self._db.execute(adding.on_conflict_do_update(index_elements=[_RULE.expiring], set_=values | position))

    @changes
    async def forget_rules(self, expiring: Collection[Expiring]) -> None:
        await self._db.execute(delete(RETENTION_RULES).where(_RULE.expiring.in_([each.value for each in expiring])))

    @searches
    async def count_due(self, announced: AnnouncedRule) -> DueAmount:
        """Counts what the rule may delete when its grace ends. That includes unfinished images and watermarks."""
        rule = announced.rule
        before = announced.applies_from - rule.age
        size_bytes = case((_C.original_deleted_at.is_(None), _C.size_bytes), else_=0).label("size_bytes")
        due = select(size_bytes).where(_C.id <= last_id_at(before), ~_C.deleted, ~_C.hold)
        if rule.expiring is Expiring.ORIGINALS:
            due = due.where(_C.original_deleted_at.is_(None), ~IS_COPY, ~_is_spared(rule), before > _STORED_AT)
        counted = due.limit(MAX_COUNTED).subquery()
        totals = select(func.count().label("images"), func.sum(counted.c.size_bytes).label("size_bytes"))
        row = (await self._db.scan(totals)).one()
        return DueAmount(row.images, int(row.size_bytes or 0))

    @changes
    async def queue_originals(self, until: datetime, limit: int) -> int:
        """Walks on over up to `limit` images whose ids were made by that time, and returns how many it has passed.

        It stops before an image that somebody has locked.
        """
        last_id = last_id_at(until)
        async with self._db.transaction() as connection:
            rule = (await connection.execute(select(_RULE.passed_id).where(_OF_ORIGINALS).with_for_update())).first()
            if rule is None:
                return 0
            moving = update(RETENTION_RULES).where(_OF_ORIGINALS)
            if rule.passed_id and rule.passed_id > last_id:
                # The clock was ahead, or retention has become longer. New uploads must not land behind the walk.
                await connection.execute(moving.values(passed_id=last_id))
                return 0

            following = _C.id.between(UUID(int=rule.passed_id.int + 1 if rule.passed_id else 0), last_id)
            found = (await connection.scalars(select(_C.id).where(following).order_by(_C.id).limit(limit))).all()
            free = await _lock_free(connection, found)
            passed = list(takewhile(free.__contains__, found))
            if passed:
                is_outside_queue = _C.retention_from.is_(None) | _C.retention_skipped_version.is_not(None)
                queueing = update(IMAGES).where(_C.id.in_(passed), unindexed(is_outside_queue & ~IS_COPY))
                await connection.execute(queueing.values(retention_from=_STORED_AT, retention_skipped_version=None))
                await connection.execute(moving.values(passed_id=passed[-1]))
            return len(passed)

    @reads
    async def queued_originals(self, rule: RetentionRule, before: datetime, limit: int) -> list[QueuedOriginal]:
        """Returns up to `limit` queued originals whose turn has come by that time, the earliest first."""
        columns = (
            _C.id.label("image_id"),
            _C.version,
            _STORED_AT.label("stored_at"),
            _is_spared(rule).label("is_spared"),
        )
        queued = (
            select(*columns)
            .select_from(InIndexOrder(IMAGES))
            .where(IN_RETENTION_QUEUE, _C.retention_from < before)
            .order_by(_C.retention_from)
            .limit(limit)
        )
        return [QueuedOriginal(**row) for row in (await self._db.execute(queued)).mappings()]

    @changes
    async def skip_originals(self, versions: Mapping[UUID, int]) -> None:
        """Takes each image out of the queue for as long as it has that version. Leaves out those that are locked."""
        await self._set_each("retention_skipped_version", versions)

    @changes
    async def postpone_originals(self, times: Mapping[UUID, datetime]) -> None:
        """Queues each image as if it had been uploaded at that time. Leaves out those that are locked."""
        await self._set_each("retention_from", times)

    async def _set_each(self, column: str, values: Mapping[UUID, object]) -> None:
        if not values:
            return
        setting = update(IMAGES).where(_C.id == OF_IMAGE).values({column: bindparam("value", type_=_C[column].type)})
        async with self._db.transaction() as connection:
            if free := await _lock_free(connection, values):
                await connection.execute(setting, [{"of_image": each, "value": values[each]} for each in free])


async def _lock_free(connection: AsyncConnection, image_ids: Collection[UUID]) -> set[UUID]:
    if not image_ids:
        return set()
    return set(await connection.scalars(locking_free(select(_C.id).where(_C.id.in_(list(image_ids))))))


def _is_spared(rule: RetentionRule) -> ColumnElement[bool]:
    """It is no chain of OR, whose length SQLite limits, and no LIKE, which ignores case there."""
    ranges = [(_C.owner == owner) & (func.substr(_KEY, 1, len(prefix)) == prefix) for owner, prefix in rule.spared]
    return case(*((each, true()) for each in ranges), else_=false()) if ranges else false()
