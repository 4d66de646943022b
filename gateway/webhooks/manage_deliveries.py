"""List a webhook's deliveries, add a test, or repeat one."""

from collections.abc import Sequence
from datetime import UTC, datetime
from uuid import UUID

from common.domain.event import Event, EventType
from common.domain.ids import uuid7
from common.domain.principal import Principal
from common.domain.webhook import Delivery, Webhook
from common.errors import InvalidParameter
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from gateway.webhooks.manage_webhooks import find_webhook, parse_id, webhook_not_found


async def list_deliveries(
    ports: Ports, limits: WorkLimits, caller: Principal, webhook: Webhook, before: UUID | None, limit: int
) -> Sequence[Delivery]:
    """`webhook` comes from `find_webhook`. The newest event comes first."""
    async with limits.searches.slot(caller.subject):
        return await ports.webhooks.deliveries(webhook.id, before, limit)


async def send_test_event(ports: Ports, limits: WorkLimits, caller: Principal, webhook_id: str) -> Delivery:
    """Raises WebhookNotFound, and InvalidParameter if the webhook is disabled."""
    webhook = await _find_enabled(ports, limits, caller, webhook_id)
    # The event is about no image.
    event = Event(
        id=uuid7(), type=EventType.TEST, image_id=webhook.id, row_id=webhook.id, owner=caller.subject, created_at=datetime.now(UTC)
    )
    async with limits.changes.slot(caller.subject):
        return await ports.webhooks.add_delivery(webhook.id, event)


async def retry_delivery(ports: Ports, limits: WorkLimits, caller: Principal, webhook_id: str, event_id: str) -> Delivery:
    """Raises WebhookNotFound, and InvalidParameter if the webhook is disabled."""
    webhook = await _find_enabled(ports, limits, caller, webhook_id)
    async with limits.changes.slot(caller.subject):
        delivery = await ports.webhooks.retry_delivery(webhook.id, parse_id(event_id))
    if delivery is None:
        raise webhook_not_found()
    return delivery


async def _find_enabled(ports: Ports, limits: WorkLimits, caller: Principal, webhook_id: str) -> Webhook:
    webhook = await find_webhook(ports, limits, caller, webhook_id)
    if not webhook.enabled:
        raise InvalidParameter("enabled", "the webhook is disabled, so nothing is sent; first enable it, with PATCH")
    return webhook
