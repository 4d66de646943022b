"""Records what fetches have found at the paths of sources, and when a path was purged.

A source serves pictures from an origin, such as a web server. A *path* is an owner and an image key. Its *holder* is
the image that has the key: an upload, or a *copy* of the origin's file. A *purge* says that the copy is out of date.

A *finding* is the result of one fetch from the origin. It *counts* unless the path was purged since the fetch began,
a fetch that began later has found something else, or the path *refuses* the file. A path refuses a file that is hidden
by a takedown, or that its owner has *closed* there, for example by trashing it. Only a finding that counts changes a
copy, here and in `add_source_copy` and `JobStore.complete`.
"""

from datetime import datetime, timedelta
from typing import Any, NamedTuple
from uuid import UUID

from sqlalchemy import ColumnElement, Select, Table, delete, func, literal_column, select, update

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
    """The outcome of `PathStore.commit`."""

    holder: Upload | None  # the image that has the key afterwards
    withdrawn: Image | None = None  # the copy that was deleted, or retired: kept, but no longer shown at its path
    is_refused: bool = False  # the path refuses the file, so nothing has changed


class PathStore(SlottedStore):
    def __init__(self, database: Database) -> None:
        self._db = database
        self._looking_up = database.prepared(_select_path_state(database))
        self._selecting_refused = database.prepared(select(REFUSED_OF_SIZE.subquery()))
        self._selecting_remembered = database.prepared(REMEMBERED)

    @reads
    async def look_up(self, owner: str, key: str) -> PathState:
        """Reads the path's state in one query."""
        (row,) = await self._db.rows(self._looking_up, _of_path(owner, key))
        # NEVER marks a row that only serves as a lock. A time in the future means that the clock was set back.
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
        """Applies a finding to the path's copy. Returns None if a purge or a later fetch has outdated the finding."""
        async with self._db.transaction() as connection:
            holder = await lock_holder(self._db, connection, finding.owner, finding.key)
            counts = await record_finding(self._db, connection, finding)
            if not counts:
                is_file_refused = await connection.scalar(select(is_refused(OF_SHA256)), parameters_of(finding))
                return Committed(holder, is_refused=True) if is_file_refused else None
            if holder is None or holder.copy is None:  # A fetch never changes an upload.
                return Committed(holder)
            if finding.sha256:  # The origin has a file, so the copy records this check.
                checking = update(IMAGES).where(_C.id == holder.id).values(copy_columns(finding.applied_to(holder)))
                checked = (await connection.execute(checking.returning(IMAGES))).mappings().one()
                return Committed(holder=to_upload(checked))
            # The file is gone. If the origin only withholds it, the copy is retired, and never deleted.
            withdraw = retire_copy if finding.is_withheld else withdraw_copy
            withdrawn = await withdraw(self._db, connection, holder)
            return Committed(holder=None if withdrawn.deleted else withdrawn, withdrawn=withdrawn)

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
        """Forgets up to `limit` old fetches, and as many old purges. Returns the larger of the two counts."""
        fetches = await self._delete_older(FETCHES, FETCHES.c.began_at, fetches_kept, limit)
        purges = await self._delete_older(PURGES, PURGES.c.purged_at, purges_kept, limit)
        return max(fetches, purges)

    async def _delete_older(self, table: Table, time: ColumnElement[datetime], age: timedelta, limit: int) -> int:
        old = select(table.c.key_digest).where(time < self._db.after(-age)).limit(limit)
        deleting = delete(table).where(table.c.key_digest.in_(old.with_for_update(skip_locked=True)))
        return (await self._db.execute(deleting)).rowcount


def _select_path_state(database: Database) -> Select[*tuple[Any, ...]]:
    """Selects one row for the path that `_of_path` names. Without a holder, the image's columns are null."""
    holds_key = (_C.key == OF_KEY) & (_C.owner == OF_OWNER) & ~_C.deleted
    always_one_row = select(literal_column("1")).subquery().outerjoin(IMAGES, holds_key)
    return select(
        IMAGES,
        *STANDING,  # what decides who may see the holder
        this_moment(database).label("now"),
        select(PURGES.c.purged_at).where(PURGES.c.key_digest == OF_PURGE).scalar_subquery().label("purged_at"),
        IS_BLOCKED.label("is_blocked"),  # by a takedown
        REMEMBERS_FILES.label("remembers_files"),  # as closed
    ).select_from(always_one_row)


def _of_path(owner: str, key: str) -> dict[str, object]:
    return {"of_owner": owner, "of_key": key, "of_purge": key_digest(owner, key)}
