"""Webhooks: addresses to which events are sent, each event's way there, and the port that stores both."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Protocol
from uuid import UUID

from common.domain.image import Event, EventType

# A webhook with this owner gets everybody's events.
EVERYBODY = "*"
# How long to wait after each attempt that failed. After one more, the delivery has failed.
RETRIES = (
    timedelta(seconds=5),
    timedelta(minutes=5),
    timedelta(minutes=30),
    timedelta(hours=2),
    timedelta(hours=5),
    timedelta(hours=10),
    timedelta(hours=14),
    timedelta(hours=20),
    timedelta(hours=24),
)
# A receiver has this long to answer.
ANSWER_SECONDS = 15.0
# A webhook is disabled if nothing has reached its receiver for so long.
PATIENCE = timedelta(days=5)


@dataclass(frozen=True, slots=True, kw_only=True)
class Webhook:
    """`owner`: whose events it gets. `secret` signs what is sent. `disabled_reason`: why the service has disabled it, if it has."""

    id: UUID
    owner: str
    url: str
    types: tuple[EventType, ...]
    secret: str
    created_at: datetime
    enabled: bool = True
    disabled_reason: str | None = None


class DeliveryStatus(StrEnum):
    PENDING = "pending"
    DELIVERED = "delivered"
    FAILED = "failed"


@dataclass(frozen=True, slots=True, kw_only=True)
class Delivery:
    """An event on its way to a webhook. `last_status`: the HTTP status of the last answer. `due_at`: when it is sent next, if it
    is."""

    webhook_id: UUID
    event: Event
    status: DeliveryStatus
    attempts: int
    last_attempt_at: datetime | None
    last_status: int | None
    last_error: str | None
    due_at: datetime | None


class WebhookStore(Protocol):
    """Stores webhooks and deliveries. Each method is one transaction.

    In the transaction that writes an event, the store adds a delivery for each enabled webhook that wants it. While a webhook is
    disabled, its deliveries wait."""

    async def add_webhook(self, webhook: Webhook, most: int) -> None:
        """Raises TooManyWebhooks if its owner has `most` already."""

    async def webhook(self, webhook_id: UUID) -> Webhook | None: ...

    async def webhooks_of(self, owners: Collection[str] | None) -> Sequence[Webhook]:
        """Returns the webhooks of these owners, or with None all, the oldest first."""

    async def change_webhook(
        self, webhook_id: UUID, *, url: str | None = None, types: Sequence[EventType] | None = None, enabled: bool | None = None
    ) -> Webhook | None:
        """Changes what isn't None. Enabling a webhook forgets why it was disabled."""

    async def remove_webhook(self, webhook_id: UUID) -> bool:
        """Returns whether there was one."""

    async def add_delivery(self, webhook_id: UUID, event: Event) -> Delivery:
        """Adds a delivery that is due now."""

    async def deliveries(self, webhook_id: UUID, before: UUID | None, limit: int) -> Sequence[Delivery]:
        """Returns up to `limit` deliveries before that event, the newest first."""

    async def retry_delivery(self, webhook_id: UUID, event_id: UUID) -> Delivery | None:
        """Makes a delivery due now, whatever its status."""

    async def due_webhooks(self) -> Sequence[Webhook]:
        """Returns the enabled webhooks that have deliveries due."""

    async def take_delivery(self, webhook_id: UUID, hold: timedelta) -> Delivery | None:
        """Returns the delivery that has been due for longest, and counts an attempt. In case the caller dies, it is due again after
        `hold`. Concurrent calls get different deliveries."""

    async def note_delivered(self, delivery: Delivery, status: int) -> None:
        """Records that the receiver has the event."""

    async def note_failed(self, delivery: Delivery, status: int | None, error: str, due_in: timedelta | None) -> None:
        """Records a failed attempt. Without `due_in`, it was the last one. Changes nothing if there was another attempt since."""

    async def disable_webhook(self, webhook_id: UUID, reason: str, failing_for: timedelta | None = None) -> bool:
        """Disables a webhook. With `failing_for`, only if all attempts have failed for so long. Returns whether it was enabled."""
