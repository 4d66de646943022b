"""The PathStore.

See common/ports/path_store.py.
"""

from datetime import timedelta
from uuid import UUID

from sqlalchemy import delete, func, literal_column, select, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.conversions import copy_columns, to_upload
from common.adapters.sql.images.keys import closed_files
from common.adapters.sql.images.keys.image_keys import lock_holder, retire_copy, withdraw_copy
from common.adapters.sql.images.tables import IMAGES, IS_COPY
from common.adapters.sql.images.viewed import STANDING, to_viewed
from common.adapters.sql.sources import repeated_imports
from common.adapters.sql.sources.findings import NEVER, OF_SHA256, parameters_of, record_finding, this_moment
from common.adapters.sql.sources.refusals import (
    IS_BLOCKED,
    OF_KEY,
    OF_OWNER,
    OF_PURGE,
    REFUSED_OF_SIZE,
    REMEMBERED,
    REMEMBERS_FILES,
    is_refused,
)
from common.adapters.sql.sources.tables import FETCHES, PURGES
from common.domain.delivery.cache_tags import key_digest
from common.domain.images.image import OriginCopy, Upload
from common.domain.sources.fetch import Finding
from common.domain.sources.source import DIGEST_MARK
from common.ports.path_store import Committed, PathState

_C = IMAGES.c
# A sample is drawn from this many copies at most.
_CANDIDATES = 10_000


class SqlPathStore:
    def __init__(self, database: Database) -> None:
        self._db = database
        holds_key = (_C.key == OF_KEY) & (_C.owner == OF_OWNER) & ~_C.deleted
        purged_at = select(PURGES.c.purged_at).where(PURGES.c.key_digest == OF_PURGE).scalar_subquery()
        always_one_row = select(literal_column("1")).subquery().outerjoin(IMAGES, holds_key)
        times = this_moment(database).label("now"), purged_at.label("purged_at")
        refusals = IS_BLOCKED.label("is_blocked"), REMEMBERS_FILES.label("remembers_files")
        self._looking_up = database.prepared(select(IMAGES, *STANDING, *times, *refusals).select_from(always_one_row))
        self._selecting_refused = database.prepared(select(REFUSED_OF_SIZE.subquery()))
        self._selecting_remembered = database.prepared(REMEMBERED)

    async def look_up(self, owner: str, key: str) -> PathState:
        (row,) = await self._db.rows(self._looking_up, _of_path(owner, key))
        is_purged = row["purged_at"] is not None and NEVER < row["purged_at"] <= row["now"]
        upload = None if row["id"] is None else to_upload(row)
        return PathState(
            holder=None if upload is None else to_viewed(upload, row),
            now=row["now"],
            purged_at=row["purged_at"] if is_purged else None,
            has_takedown=bool(row["is_blocked"]),
            remembers_files=bool(row["remembers_files"]),
            has_labels=upload is not None and upload.is_pinned_by_labels(),
        )

    async def refused_hashes(self, owner: str, key: str, size_bytes: int | None) -> set[str]:
        if size_bytes is None:
            rows = await self._db.rows(self._selecting_remembered, {"of_purge": key_digest(owner, key)})
        else:
            rows = await self._db.rows(self._selecting_refused, _of_path(owner, key) | {"of_size": size_bytes})
        return {row["sha256"] for row in rows}

    async def is_closed(self, owner: str, key: str | None, sha256: str) -> bool:
        return await repeated_imports.is_closed(self._db, owner, key, sha256)

    async def forget_closed(self, owner: str, key: str) -> None:
        await closed_files.forget_path(self._db, owner, key)

    async def commit(self, finding: Finding) -> Committed | None:
        async with self._db.transaction() as connection:
            holder = await lock_holder(self._db, connection, finding.owner, finding.key)
            if not await record_finding(self._db, connection, finding):
                is_for_refused = await connection.scalar(select(is_refused(OF_SHA256)), parameters_of(finding))
                return Committed(holder, is_refused=True) if is_for_refused else None
            if holder is None or holder.copy is None:
                return Committed(holder)
            if not finding.sha256:
                withdraw = retire_copy if finding.is_withheld else withdraw_copy
                withdrawn = await withdraw(self._db, connection, holder)
                return Committed(None if withdrawn.deleted else withdrawn, withdrawn)
            checking = update(IMAGES).where(_C.id == holder.id).values(copy_columns(finding.applied_to(holder)))
            return Committed(to_upload((await connection.execute(checking.returning(IMAGES))).mappings().one()))

    async def sample_copies(self, owner: str, key_prefix: str, lookback: timedelta, limit: int) -> list[Upload]:
        candidates = select(_C.id).where(
            _C.owner == owner,
            ~_C.deleted,
            func.substr(_C.key, 1, len(key_prefix)) == key_prefix,
            ~_C.key.contains(DIGEST_MARK, autoescape=True),
            ~_C.copy_is_hidden,
            _C.copy_purged_at.is_(None),
            _C.copy_checked_at > self._db.after(-lookback),
        )
        drawn = select(candidates.limit(_CANDIDATES).subquery()).order_by(func.random()).limit(limit)
        return [to_upload(row) for row in (await self._db.scan(select(IMAGES).where(_C.id.in_(drawn)))).mappings()]

    async def note_purge(self, owner: str, key: str) -> None:
        adding = self._db.insert(PURGES).values(key_digest=key_digest(owner, key), purged_at=self._db.current_time())
        again = {"purged_at": this_moment(self._db)}
        await self._db.execute(adding.on_conflict_do_update(index_elements=[PURGES.c.key_digest], set_=again))

    async def mark_purged(self, image_id: UUID, copy: OriginCopy) -> None:
        is_shown = IS_COPY & ~_C.copy_is_hidden & ~_C.deleted
        await self._db.execute(update(IMAGES).where(_C.id == image_id, is_shown).values(copy_columns(copy)))

    async def forget_paths(self, fetches_kept: timedelta, purges_kept: timedelta, limit: int) -> int:
        counts = []
        for table, time, kept in (
            (FETCHES, FETCHES.c.began_at, fetches_kept),
            (PURGES, PURGES.c.purged_at, purges_kept),
        ):
            old = (
                select(table.c.key_digest)
                .where(time < self._db.after(-kept))
                .limit(limit)
                .with_for_update(skip_locked=True)
            )
            counts.append((await self._db.execute(delete(table).where(table.c.key_digest.in_(old)))).rowcount)
        return max(counts)


def _of_path(owner: str, key: str) -> dict[str, object]:
    return {"of_owner": owner, "of_key": key, "of_purge": key_digest(owner, key)}
