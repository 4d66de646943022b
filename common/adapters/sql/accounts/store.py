"""Lists accounts, and removes their rows."""

import json
from collections.abc import Sequence
from datetime import datetime, timedelta

from sqlalchemy import ColumnElement, Table, bindparam, delete, exists, func, or_, select, tuple_, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.accounts.api_keys import has_key_ended
from common.adapters.sql.accounts.audit_erasure import erase_entries, is_in_trail
from common.adapters.sql.accounts.tables import API_KEYS, ERASURES, NAMES, QUOTAS, RECENT_ERASURES, TICKETS
from common.adapters.sql.accounts.tickets import SELECT_TICKETS, to_ticket
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.erasure_check import name_digest
from common.adapters.sql.events.tables import DELIVERIES, EVENTS, WEBHOOKS
from common.adapters.sql.events.webhooks import is_active
from common.adapters.sql.images.locks import LOCKING_TAKEDOWNS
from common.adapters.sql.images.rows import mark_many_deleted
from common.adapters.sql.images.tables import DELETIONS, HIDDEN_FILES, IMAGES, IS_HELD, KEYS, TRASHED_FILES
from common.adapters.sql.jobs.tables import BACKLOG_COUNTS
from common.domain.accounts.ticket import Ticket
from common.domain.events.event import EventType
from common.domain.images.deletion import DeletedImage
from common.domain.images.hidden_files import ERASED_OWNER
from common.errors import OnHold
from common.ports.store_slots import SlottedStore, changes, reads, searches

_C = IMAGES.c
_D = DELIVERIES.c
_W = WEBHOOKS.c
_TELLS_OF_DELETION = _D.type.in_([EventType.IMAGE_DELETED, EventType.IMAGE_INVALIDATED])
# Millions may wait for a dead receiver, too many for one transaction. The rest stop when the webhook goes.
_MAX_CANCELLED_DELIVERIES = 20_000
_LATE_ENTRIES_AT_ONCE = 1000
# The rows of these tables may outlast their account, because removing them would make a file public. They get these
# values, after which they hold only ids and digests.
_ANONYMOUS: dict[Table, dict[str, str | None]] = {
    HIDDEN_FILES: {"owner": ERASED_OWNER, "key": None, "reason": None},
    TRASHED_FILES: {"owner": ERASED_OWNER},
}


class AccountStore(SlottedStore):
    """Accounts as a whole. An account has no row of its own: it is the owner that other rows name.

    The methods that take a `limit` and an account find nothing unless that account is being erased.

    So a worker that is late can't delete what the account has stored after its erasure.
    """

    def __init__(self, database: Database) -> None:
        self._db = database
        self._erasures = database.prepared(select(ERASURES))

    @searches
    async def accounts(self, after: str | None, limit: int, beginning: str = "") -> Sequence[str]:
        """Returns up to `limit` accounts that have images, also in the trash, in the database's order of texts."""
        # A query for each account skips its other rows in the index. DISTINCT would read them all.
        first = select(_C.owner).where(~_C.deleted).order_by(_C.owner).limit(1)
        if beginning:
            first = first.where(_C.owner >= beginning, func.substr(_C.owner, 1, len(beginning)) == beginning)
        found: list[str] = []
        async with self._db.scanning() as connection:
            while len(found) < limit and (after := await connection.scalar(first.where(_C.owner > (after or "")))):
                found.append(after)
        return found

    @searches
    async def has_data(self, account: str) -> bool:
        """Whether anything of the account is stored.

        That is a name, image, ticket, webhook, API key, quota, audit entry or any event but `image.deleted`.
        """
        records = _records_of(account)
        conditions = [
            _C.owner == account,
            DELETIONS.c.owner == account,
            TICKETS.c.owner == account,
            *(records[each] for each in (API_KEYS, NAMES, QUOTAS, WEBHOOKS, EVENTS)),
            *(table.c.owner == account for table in _ANONYMOUS),
        ]
        return await self._is_true(or_(*(exists().where(each) for each in conditions), is_in_trail(account)))

    @changes
    async def begin_erasure(self, account: str) -> None:
        """Records the erasure unless it is under way, and removes the account's API keys, in one transaction.

        The webhooks for everybody that it has created become its own, so they get no more events of others.

        Raises OnHold if one of its images is held, and then changes nothing.
        """
        new = self._db.insert(ERASURES).values(account=account, began_at=self._db.current_time())
        async with self._db.transaction() as connection:
            await self._check_no_hold(connection, account)
            await connection.execute(new.on_conflict_do_nothing(index_elements=[ERASURES.c.account]))
            # Its webhooks must outlive its keys, to tell of the deletions. Paused ones stay paused.
            is_paused = has_key_ended(_W.key_hash, self._db.current_time())
            await connection.execute(update(WEBHOOKS).where(_W.created_by == account, ~is_paused).values(key_hash=None))
            await connection.execute(delete(API_KEYS).where(API_KEYS.c.account == account))
            await _narrow_webhooks(connection, account)

    @reads
    async def erasures(self) -> dict[str, datetime]:
        """Returns the accounts that are being erased, and since when by the store's clock."""
        return {row["account"]: row["began_at"] for row in await self._db.rows(self._erasures, {})}

    @changes
    async def mark_images_deleted(self, account: str, limit: int, due_in: timedelta) -> list[DeletedImage]:
        """Does what `ImageStore.mark_deleted` does for up to `limit` images.

        Skips locked ones.
        """
        # A range, so that only the owner's index has this order. With `=`, PostgreSQL may read all older images of
        # others.
        is_owned = _C.owner.between(account, account) if self._db.is_postgres else _C.owner == account
        owned = select(_C.id).where(is_owned, ~_C.deleted, _is_erasing(account))
        async with self._db.transaction() as connection:
            locked = await connection.scalars(
                owned.order_by(_C.owner, _C.id).limit(limit).with_for_update(key_share=True, skip_locked=True)
            )
            return await mark_many_deleted(self._db, connection, locked.all(), due_in)

    @searches
    async def has_jobs(self, account: str) -> bool:
        """Whether an image or an unfinished deletion is left."""
        return await self._is_true(exists().where(_C.owner == account) | exists().where(DELETIONS.c.owner == account))

    @searches
    async def has_untried_deletions(self, account: str) -> bool:
        """Whether an enabled webhook of the account still awaits its first attempt at announcing a removal.

        Those events are `image.deleted` and `image.invalidated`.
        """
        is_untried = _D.due_at.is_not(None) & (_D.attempts == 0) & _TELLS_OF_DELETION & (_D.owner == account)
        is_receiver = (_W.owner == account) & is_active(self._db)
        return await self._is_true(exists().where(is_receiver, _D.webhook_id == _W.id, is_untried))

    @searches
    async def tickets_of(self, account: str, limit: int) -> Sequence[Ticket]:
        """Returns up to `limit` tickets and direct uploads."""
        rows = await self._db.scan(SELECT_TICKETS.where(TICKETS.c.owner == account, _is_erasing(account)).limit(limit))
        return [to_ticket(row) for row in rows.mappings()]

    @changes
    async def remove_tickets(self, tickets: Sequence[Ticket]) -> None:
        await self._db.execute(delete(TICKETS).where(TICKETS.c.id.in_([ticket.id for ticket in tickets])))

    @changes
    async def remove_records(self, account: str, limit: int) -> int:
        """Removes and counts up to `limit` rows of a kind.

        The kinds are API or idempotency keys, names, quotas, webhooks, deliveries and events.

        The names are the account's own, and those last seen with it.
        The events `image.deleted` stay. So do the deliveries that tell other webhooks of a deletion, and hold only ids.
        Audit entries about the account go too. Those that it made elsewhere get an `erased_actor`, and also count.
        So do an admin's takedowns and the paths' closed files, which stay without any name.
        """
        async with self._db.transaction() as connection:
            if await connection.scalar(select(_is_erasing(account))) and (
                count := await erase_entries(connection, account, limit)
            ):
                return count
        for table, condition in _records_of(account).items():
            # The search may read many rows, so it doesn't hold SQLite's write lock.
            found = await self._db.scan(select(*table.primary_key).where(condition, _is_erasing(account)).limit(limit))
            if rows := [dict(row) for row in found.mappings()]:
                removing = delete(table).where(*(column == bindparam(column.name) for column in table.primary_key))
                async with self._db.transaction() as connection:
                    await connection.execute(removing, rows)
                return len(rows)
        return await self._anonymize(account, limit)

    async def _anonymize(self, account: str, limit: int) -> int:
        for table, values in _ANONYMOUS.items():
            owned = select(*table.primary_key).where(table.c.owner == account, _is_erasing(account)).limit(limit)
            changing = update(table).where(tuple_(*table.primary_key).in_(owned.correlate(None))).values(values)
            if count := (await self._db.execute(changing)).rowcount:
                return count
        return 0

    @changes
    async def wipe_free_space(self) -> None:
        """Makes removed rows unreadable in the files of a database that this program keeps itself.

        Writers wait meanwhile.
        """
        await self._db.rewrite_files()

    @changes
    async def end_erasure(self, account: str, began_at: datetime) -> None:
        """Ends the erasure that began at that time.

        A digest of the name and the time stay, for `check_writer`.

        It also erases the audit entries that have arrived since `remove_records`.
        """
        ending = delete(ERASURES).where(ERASURES.c.account == account, ERASURES.c.began_at == began_at)
        async with self._db.transaction() as connection:
            if (await connection.execute(ending)).rowcount:
                # Admins and the members of shared libraries may have acted since `remove_records`.
                while await erase_entries(connection, account, _LATE_ENTRIES_AT_ONCE):
                    pass
                await self._remember(connection, account)

    @reads
    async def check_writer(self) -> None:
        """Checks that the running request hasn't overlapped its account's erasure, or raises AccountErasing.

        Every write to the database does this by itself. Call it for a write to another service.
        """
        await self._db.check_writer()

    @changes
    async def forget_erasures(self, keep_for: timedelta) -> None:
        """Removes the digests of the erasures that ended longer ago."""
        await self._db.execute(delete(RECENT_ERASURES).where(RECENT_ERASURES.c.erased_at <= self._db.after(-keep_for)))

    async def _check_no_hold(self, connection: AsyncConnection, account: str) -> None:
        if self._db.is_postgres:
            await connection.execute(LOCKING_TAKEDOWNS)
        if count := await connection.scalar(select(func.count()).where(IS_HELD, _C.owner == account)):
            raise OnHold(
                f"This account has images on hold ({count}), so nothing was erased. "
                "List them with hold=true, also in the trash, and end their holds first."
            )

    async def _remember(self, connection: AsyncConnection, account: str) -> None:
        now = {"erased_at": self._db.current_time()}
        new = self._db.insert(RECENT_ERASURES).values(name_digest=name_digest(account), **now)
        await connection.execute(new.on_conflict_do_update(index_elements=[RECENT_ERASURES.c.name_digest], set_=now))

    async def _is_true(self, condition: ColumnElement[bool]) -> bool:
        return bool((await self._db.scan(select(condition))).scalar_one())


async def _narrow_webhooks(connection: AsyncConnection, account: str) -> None:
    """Turns the account's webhooks for everybody into its own, and cancels their deliveries of others' events."""
    narrowing = update(WEBHOOKS).where(_W.created_by == account, _W.owner != account).values(owner=account)
    if narrowed := (await connection.scalars(narrowing.returning(_W.id))).all():
        key = _D.webhook_id, _D.event_id
        waiting = select(*key).where(_D.webhook_id.in_(narrowed), _D.due_at.is_not(None), _D.owner != account)
        await connection.execute(delete(DELIVERIES).where(tuple_(*key).in_(waiting.limit(_MAX_CANCELLED_DELIVERIES))))


def _is_erasing(account: str) -> ColumnElement[bool]:
    return exists().where(ERASURES.c.account == account)


def _records_of(account: str) -> dict[Table, ColumnElement[bool]]:
    """Returns which rows `remove_records` removes, in its order.

    Triggers remove an image's tags and folders.
    """
    is_for_others = _D.webhook_id.in_(select(_W.id).where(_W.owner != account))
    has_only_ids = _TELLS_OF_DELETION & (func.coalesce(_D.key_digests, "") == "")
    return {
        API_KEYS: API_KEYS.c.account == account,
        NAMES: (NAMES.c.subject == account) | (NAMES.c.account == account),
        QUOTAS: QUOTAS.c.account == account,
        KEYS: KEYS.c.owner == account,
        HIDDEN_FILES: (HIDDEN_FILES.c.owner == account) & ~HIDDEN_FILES.c.binds_all,
        WEBHOOKS: (_W.owner == account) | (_W.created_by == account),
        DELIVERIES: (_D.owner == account) & ~(is_for_others & has_only_ids),
        EVENTS: (EVENTS.c.owner == account) & (EVENTS.c.type != EventType.IMAGE_DELETED),
        BACKLOG_COUNTS: BACKLOG_COUNTS.c.job_groups.contains(json.dumps(account, ensure_ascii=False), autoescape=True),
    }
