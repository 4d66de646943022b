"""Orders the fetches and purges of sources' paths.

common/domain/sources/fetch.py has the rule.
"""

from datetime import timedelta
from typing import NamedTuple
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
from common.domain.images.image import Image, OriginCopy, Upload
from common.domain.sources.fetch import Finding
from common.domain.sources.path_state import PathState
from common.domain.sources.source import DIGEST_MARK
from common.ports.store_slots import SlottedStore, changes, reads, searches

_C = IMAGES.c
# A sample is drawn from this many copies at most.
_CANDIDATES = 10_000


class Committed(NamedTuple):
    """The outcome of a fetch that counted, or that has found a refused file and so changed nothing.

    `holder`: the image that has the key afterwards. `withdrawn`: the copy that was deleted or retired.
    """

    holder: Upload | None
    withdrawn: Image | None = None
    is_refused: bool = False


class PathStore(SlottedStore):
    """Records what fetches have found at each path, and when it was purged.

    A finding *counts* unless its path was purged since the fetch began, or a fetch that began later has found something
    else. Nor does it count if its file is *refused*: it is hidden, or was trashed at that path.
    `ImageStore.add_source_copy` adds a copy only if its finding counts.
    `JobStore.complete` gives a copy its key only then, too.
    """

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

    @reads
    async def look_up(self, owner: str, key: str) -> PathState:
        """Reads the path's state in one query."""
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

    @reads
    async def refused_hashes(self, owner: str, key: str, size_bytes: int | None) -> set[str]:
        """Returns the hashes of the files of this size that the path refuses. Without a size, those it remembers."""
        if size_bytes is None:
            rows = await self._db.rows(self._selecting_remembered, {"of_purge": key_digest(owner, key)})
        else:
            rows = await self._db.rows(self._selecting_refused, _of_path(owner, key) | {"of_size": size_bytes})
        return {row["sha256"] for row in rows}

    @reads
    async def is_closed(self, owner: str, key: str | None, sha256: str) -> bool:
        """Whether a repeated import of this file would publish what its owner has closed.

        That is so if the key's path remembers the file, and no upload of it has the key. It is also so if the owner has
        the file only in the trash, or had it there when that was emptied. A file that was moved away from the key is
        closed unless the owner still has it plain and public.

        A hidden file doesn't count. Every upload of it is refused, with an error that says how to lift that.
        """
        return await repeated_imports.is_closed(self._db, owner, key, sha256)

    @changes
    async def forget_closed(self, owner: str, key: str) -> None:
        """Lets the path show the files again that were closed there."""
        await closed_files.forget_path(self._db, owner, key)

    @changes
    async def commit(self, finding: Finding) -> Committed | None:
        """Applies a finding to the copy that has the key, in one transaction.

        Returns None if a purge or a later fetch has outdated the finding.

        If the file is gone, this does what `ImageKeyStore.discard_copy` does. If it is only withheld, the copy is
        retired and never deleted. It leaves an upload alone.
        """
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

    @searches
    async def sample_copies(self, owner: str, key_prefix: str, lookback: timedelta, limit: int) -> list[Upload]:
        """Returns up to `limit` copies under the prefix whose origin has shown them within `lookback`, at random.

        It leaves out retired and purged copies, and those by query or by spelling.
        """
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

    @changes
    async def note_purge(self, owner: str, key: str) -> None:
        """Records that the path is purged now, with its copies by query or by spelling.

        Earlier findings no longer count.
        """
        adding = self._db.insert(PURGES).values(key_digest=key_digest(owner, key), purged_at=self._db.current_time())
        again = {"purged_at": this_moment(self._db)}
        await self._db.execute(adding.on_conflict_do_update(index_elements=[PURGES.c.key_digest], set_=again))

    @changes
    async def mark_purged(self, image_id: UUID, copy: OriginCopy) -> None:
        """Stores the state of a purged copy.

        The version stays. Does nothing if the image is gone, retired, or no copy.
        """
        is_shown = IS_COPY & ~_C.copy_is_hidden & ~_C.deleted
        await self._db.execute(update(IMAGES).where(_C.id == image_id, is_shown).values(copy_columns(copy)))

    @changes
    async def forget_paths(self, fetches_kept: timedelta, purges_kept: timedelta, limit: int) -> int:
        """Forgets up to `limit` old fetches, and as many old purges.

        Returns the larger of the two counts.
        """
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
