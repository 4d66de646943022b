"""The rows of webhooks and deliveries.

A trigger on `events` writes the deliveries.
"""

import json
from collections.abc import Collection, Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, Select, and_, case, delete, func, insert, select, update

from common.adapters.sql.accounts.api_keys import has_key_ended
from common.adapters.sql.columns import Row, first_as
from common.adapters.sql.connections.database import Database
from common.adapters.sql.events.tables import DELIVERIES, KNOWN_EVENTS, WEBHOOKS
from common.adapters.sql.index_order import InIndexOrder
from common.adapters.sql.jobs.scheduler import ONE
from common.domain.accounts.principal import Principal
from common.domain.events.event import Event, EventType
from common.domain.events.webhook import Delivery, DeliveryStatus, Webhook
from common.errors import TooManyWebhooks
from common.ports.store_slots import SlottedStore, changes, reads, searches

_W = WEBHOOKS.c
_D = DELIVERIES.c
_FIELDS = ("id", "owner", "url", "secret", "created_at", "created_by", "key_name", "key_hash", "enabled")
_is_known = _D.type.in_(KNOWN_EVENTS)
# For PostgreSQL's advisory locks: any number that nothing else in the database uses.
_LOCK = 7_240_116


class WebhookStore(SlottedStore):
    """Stores webhooks and deliveries.

    Each method is one transaction.

    In the transaction that writes an event, the store adds a delivery for each enabled webhook that wants it. While a
    webhook is disabled, its deliveries wait.

    A webhook is paused as soon as its API key is removed or expires. It still gets deliveries, which wait.
    """

    def __init__(self, database: Database) -> None:
        self._db = database

    @changes
    async def add_webhook(self, webhook: Webhook, max_webhooks: int) -> None:
        """Stores a new webhook.

        Raises TooManyWebhooks if its owner has `max_webhooks` already.
        """
        async with self._db.transaction() as connection:
            if self._db.is_postgres:  # SQLite has one writer at a time
                await connection.execute(select(func.pg_advisory_xact_lock(_LOCK, func.hashtext(webhook.owner))))
            if (await connection.scalar(select(func.count()).where(_W.owner == webhook.owner)) or 0) >= max_webhooks:
                raise TooManyWebhooks(
                    f"You have {max_webhooks} webhooks, which is the limit. Delete one that you no longer need."
                )
            columns = {name: getattr(webhook, name) for name in _FIELDS}
            await connection.execute(insert(WEBHOOKS).values(columns | {"types": json.dumps(webhook.types)}))

    @reads
    async def webhook(self, webhook_id: UUID) -> Webhook | None:
        found = _select_webhooks(self._db).where(_W.id == webhook_id)
        return first_as(_webhook, (await self._db.execute(found)).mappings())

    @reads
    async def webhooks_of(self, owners: Collection[str] | None) -> Sequence[Webhook]:
        """Returns the webhooks of these owners, or with None all, the oldest first."""
        found = _select_webhooks(self._db).order_by(_W.id)
        if owners is not None:
            found = found.where(_W.owner.in_(owners))
        return [_webhook(row) for row in (await self._db.execute(found)).mappings()]

    @changes
    async def change_webhook(
        self,
        webhook_id: UUID,
        *,
        url: str | None = None,
        types: Sequence[EventType] | None = None,
        enabled: bool | None = None,
        maker: Principal | None = None,
    ) -> Webhook | None:
        """Changes what isn't None.

        Enabling a webhook forgets why it was disabled. With `maker`, the webhook belongs to that caller's API key from
        now on, or to no key if they have a token.
        """
        changes: dict[str, Any] = {
            "url": url,
            "types": None if types is None else json.dumps(types),
            "enabled": enabled,
        }
        changes = {name: value for name, value in changes.items() if value is not None}
        if enabled:
            changes |= {"disabled_reason": None, "failing_since": None}
        if maker is not None:
            changes |= {"created_by": maker.subject, "key_name": maker.key_name, "key_hash": maker.key_hash}
            # The days of a pause must not count as days of failure.
            changes["failing_since"] = None
        if not changes:
            return await self.webhook(webhook_id)
        async with self._db.transaction() as connection:
            await connection.execute(update(WEBHOOKS).where(_W.id == webhook_id).values(changes))
            changed = await connection.execute(_select_webhooks(self._db).where(_W.id == webhook_id))
            return first_as(_webhook, changed.mappings())

    @changes
    async def remove_webhook(self, webhook_id: UUID) -> bool:
        """Removes the webhook, and returns whether there was one.

        Its deliveries, of which there may be very many, stay until they are old.
        """
        removed = delete(WEBHOOKS).where(_W.id == webhook_id).returning(_W.id)
        return (await self._db.execute(removed)).one_or_none() is not None

    @changes
    async def add_delivery(self, webhook_id: UUID, event: Event) -> Delivery:
        """Adds a delivery that is due now."""
        columns = {name: getattr(event, name) for name in ("type", "image_id", "row_id", "owner", "created_at")}
        columns |= {"webhook_id": webhook_id, "event_id": event.id, "due_at": self._db.current_time()}
        added = insert(DELIVERIES).values(columns).returning(DELIVERIES)
        return _delivery((await self._db.execute(added)).mappings().one())

    @searches
    async def deliveries(self, webhook_id: UUID, before: UUID | None, limit: int) -> Sequence[Delivery]:
        """Returns up to `limit` deliveries before that event, the newest first."""
        found = (
            select(DELIVERIES).where(_D.webhook_id == webhook_id, _is_known).order_by(_D.event_id.desc()).limit(limit)
        )
        if before is not None:
            found = found.where(_D.event_id < before)
        return [_delivery(row) for row in (await self._db.execute(found)).mappings()]

    @changes
    async def retry_delivery(self, webhook_id: UUID, event_id: UUID) -> Delivery | None:
        """Makes a delivery due now, whatever its status.

        The end of an attempt that is under way doesn't undo that.
        """
        again = update(DELIVERIES).where(_is(webhook_id, event_id))
        again = again.values(status=DeliveryStatus.PENDING, due_at=self._db.current_time()).returning(DELIVERIES)
        return first_as(_delivery, (await self._db.execute(again)).mappings())

    @searches
    async def due_webhooks(self) -> Sequence[Webhook]:
        """Returns the active webhooks that have deliveries due."""
        return [_webhook(row) for row in (await self._db.execute(select_due_webhooks(self._db))).mappings()]

    @changes
    async def take_delivery(self, webhook_id: UUID, hold: timedelta) -> Delivery | None:
        """Returns the delivery that has been due for longest, and counts an attempt.

        In case the caller dies, it is due again after `hold`. Concurrent calls get different deliveries.
        """
        now = self._db.current_time()
        # A CTE, because PostgreSQL may execute a subquery several times.
        oldest = _first_due(self._db, webhook_id).with_for_update(skip_locked=True).cte("oldest")
        taken = update(DELIVERIES).where(_is(webhook_id, select(oldest.c.event_id).scalar_subquery()))
        taken = taken.values(attempts=_D.attempts + 1, last_attempt_at=now, due_at=self._db.after(hold)).returning(
            DELIVERIES
        )
        return first_as(_delivery, (await self._db.execute(taken)).mappings())

    @changes
    async def note_delivered(self, delivery: Delivery, status: int) -> None:
        """Records that the receiver has the event."""
        done = self._end(delivery, DeliveryStatus.DELIVERED, None) | {"last_status": status, "last_error": None}
        async with self._db.connected() as connection:
            await connection.execute(update(DELIVERIES).where(_is(delivery.webhook_id, delivery.event.id)).values(done))
            was_failing = (_W.id == delivery.webhook_id) & _W.failing_since.is_not(None)
            await connection.execute(update(WEBHOOKS).where(was_failing).values(failing_since=None))

    @changes
    async def note_failed(self, delivery: Delivery, status: int | None, error: str, due_in: timedelta | None) -> None:
        """Records a failed attempt.

        Without `due_in`, it was the last one. Changes nothing if there was another attempt since.
        """
        end = self._end(delivery, DeliveryStatus.FAILED if due_in is None else DeliveryStatus.PENDING, due_in)
        is_latest = (_D.attempts == delivery.attempts) & (_D.status == DeliveryStatus.PENDING)
        failed = update(DELIVERIES).where(_is(delivery.webhook_id, delivery.event.id), is_latest)
        async with self._db.connected() as connection:
            await connection.execute(failed.values({**end, "last_status": status, "last_error": error}))
            begins_to_fail = (_W.id == delivery.webhook_id) & _W.failing_since.is_(None)
            await connection.execute(
                update(WEBHOOKS).where(begins_to_fail).values(failing_since=self._db.current_time())
            )

    def _end(self, delivery: Delivery, status: DeliveryStatus, due_in: timedelta | None) -> dict[str, Any]:
        """Returns the columns that end an attempt.

        They stay as they are if somebody has asked for a retry meanwhile.
        """
        # Only a retry and another attempt move `due_at`. An attempt counts itself, and moves it into the future.
        is_retried = (_D.due_at != delivery.due_at) & (
            (_D.attempts == delivery.attempts) | (_D.due_at <= self._db.current_time())
        )
        return {
            "status": case((is_retried, _D.status), else_=status.value),
            "due_at": case((is_retried, _D.due_at), else_=None if due_in is None else self._db.after(due_in)),
        }

    @changes
    async def disable_webhook(self, webhook_id: UUID, reason: str, failing_for: timedelta | None = None) -> bool:
        """Disables a webhook.

        With `failing_for`, only if all attempts have failed for so long. Returns whether it was enabled.
        """
        disabled = update(WEBHOOKS).where(_W.id == webhook_id, _W.enabled).values(enabled=False, disabled_reason=reason)
        if failing_for is not None:
            disabled = disabled.where(_W.failing_since <= self._db.after(-failing_for))
        return (await self._db.execute(disabled.returning(_W.id))).one_or_none() is not None


def is_active(database: Database) -> ColumnElement[bool]:
    """Returns `Webhook.is_active` as a condition."""
    return _W.enabled & ~_is_paused(database)


def select_due_webhooks(database: Database) -> Select[Any]:
    # With EXISTS, PostgreSQL may read the deliveries of all webhooks, also of deleted ones.
    has_due_delivery = _first_due(database, _W.id).scalar_subquery().is_not(None)
    return _select_webhooks(database).where(is_active(database), has_due_delivery)


def _select_webhooks(database: Database) -> Select[Any]:
    return select(WEBHOOKS, _is_paused(database).label("paused"))


def _is_paused(database: Database) -> ColumnElement[bool]:
    return has_key_ended(_W.key_hash, database.current_time())


def _first_due(database: Database, webhook_id: UUID | ColumnElement[UUID]) -> Select[Any]:
    of_webhook = select(_D.event_id).select_from(InIndexOrder(DELIVERIES)).where(_D.webhook_id == webhook_id)
    return of_webhook.where(_D.due_at <= database.current_time(), _is_known).order_by(_D.due_at).limit(ONE)


def _is(webhook_id: UUID, event_id: Any) -> ColumnElement[bool]:
    return and_(_D.webhook_id == webhook_id, _D.event_id == event_id)


def _webhook(row: Row) -> Webhook:
    names = (*_FIELDS, "disabled_reason", "paused")
    return Webhook(
        **{name: row[name] for name in names},
        types=tuple(each for each in EventType if each in json.loads(row["types"])),
    )


def _delivery(row: Row) -> Delivery:
    names = ("webhook_id", "attempts", "last_attempt_at", "last_status", "last_error", "due_at")
    about = {name: row[name] for name in ("image_id", "row_id", "owner", "created_at")}
    event = Event(
        id=row["event_id"], type=EventType(row["type"]), key_digests=tuple((row["key_digests"] or "").split()), **about
    )
    return Delivery(**{name: row[name] for name in names}, event=event, status=DeliveryStatus(row["status"]))
