"""Checks an upload's quota as the last step before its commit.

That way, the owner's lock is held for two round trips at most.

The lock is that of `check_quota` in owner_limits.py. `lock_usage` takes it: see migrations/versions/0047_lock_usage.py.
"""

from datetime import timedelta
from typing import Any

from sqlalchemy import Numeric, Select, Text, bindparam, exists, func, select, true
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Parameters, PreparedStatement
from common.adapters.sql.images.adding.new_images import all_parameters, has_jobs, inserting_all
from common.adapters.sql.images.adding.owner_limits import adding_up, check_bytes, to_usage
from common.domain.images.image import Image, Usage

# After a longer wait for the lock, `check_writer` is repeated. With UNCHECKED_SECONDS, this is less than an erasure
# lasts.
SHORT_WAIT = timedelta(seconds=1.5)
_USAGE = func.lock_usage(bindparam("of_owner", type_=Text)).table_valued("images", "jobs", "size_bytes")


class UploadQuota:
    def __init__(self, db: Database) -> None:
        self._db = db
        self._was_quick = func.clock_timestamp() < func.statement_timestamp() + SHORT_WAIT if db.is_postgres else true()
        self._locking = (select(_USAGE) if db.is_postgres else adding_up()).add_columns(
            self._was_quick.label("was_quick")
        )
        self._adding: dict[bool, PreparedStatement] = {}

    async def try_add(self, image: Image, due_in: timedelta, max_stored_bytes: int) -> bool:
        """Adds an image and its renditions with one statement.

        Returns False if it needs a transaction instead. Raises QuotaExceeded.
        """
        if not self._db.is_postgres:
            return False
        parameters = all_parameters(self._db, image, due_in)
        form = has_jobs(parameters)
        if form not in self._adding:
            self._adding[form] = self._db.prepared(self._inserting_if_room(parameters))

        await self._db.check_writer()
        max_before = max_stored_bytes - _bytes_of(image)
        limit = {"of_owner": image.owner, "max_size_bytes": max_before, "max_jobs": Usage.max_renditions(max_before)}
        if found := await self._db.rows(self._adding[form], parameters | limit):
            check_bytes(to_usage(found[0]).stored_bytes, _bytes_of(image), max_stored_bytes)
        return bool(found and found[0]["is_added"])

    async def commit(self, connection: AsyncConnection, image: Image, max_stored_bytes: int) -> None:
        """Commits the transaction that has inserted the image, or raises QuotaExceeded."""
        await self._db.check_writer(connection)
        now = (await connection.execute(self._locking, {"of_owner": image.owner})).one()
        more_bytes = _bytes_of(image)
        more_jobs = len(image.renditions) or 1
        before = Usage.of(
            images=now.images - 1, renditions=now.jobs - more_jobs, picture_bytes=now.size_bytes - more_bytes
        )
        check_bytes(before.stored_bytes, more_bytes, max_stored_bytes)
        if not now.was_quick:
            await self._db.check_writer(connection)
        await connection.commit()

    def _inserting_if_room(self, parameters: Parameters) -> Select[Any]:
        """Returns the statement of `try_add`, which selects the usage before it, or no row if it can't decide."""
        # Outside `transaction`, the server's default applies. At a higher level, the usage would be from before the
        # wait.
        is_fresh = func.current_setting("transaction_isolation") == "read committed"
        before = select(_USAGE).where(is_fresh, self._was_quick).cte("usage_before")
        has_room = (before.c[name] <= bindparam(f"max_{name}", type_=Numeric()) for name in ("size_bytes", "jobs"))
        added = inserting_all(self._db, parameters, *has_room).cte("added")
        return select(before, exists(added.select()).label("is_added"))


def _bytes_of(image: Image) -> int:
    if not image.has_original:
        return sum(each.result.size_bytes for each in image.renditions if each.result)
    return image.size_bytes + sum(each.expected_bytes for each in image.renditions)
