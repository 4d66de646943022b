"""Manage webhooks and their deliveries.

Callers manage their own, and an admin also those for everybody.

A webhook belongs to the API key that last made, changed or enabled it, and pauses when that key ends.
"""

import base64
import secrets
from collections.abc import Sequence
from datetime import UTC, datetime
from uuid import UUID

from common.domain.accounts.audit import Action
from common.domain.accounts.principal import Principal
from common.domain.events.event import Event, EventType
from common.domain.events.webhook import EVERYBODY, Delivery, Webhook
from common.domain.ids import uuid7
from common.errors import Forbidden, InvalidParameter, WebhookNotFound
from common.ports import Ports
from common.resources import WEBHOOKS
from common.usecases.record_action import record_action

MAX_WEBHOOKS = 20
SECRET_BYTES = 32


async def list_webhooks(ports: Ports, caller: Principal) -> Sequence[Webhook]:
    """Returns the caller's webhooks, and for an admin also those for everybody."""
    owners = [caller.subject, EVERYBODY] if caller.is_admin else [caller.subject]
    return await ports.webhooks.webhooks_of(owners)


async def find_webhook(ports: Ports, caller: Principal, webhook_id: str) -> Webhook:
    """Returns a webhook that the caller may manage.

    Raises WebhookNotFound, also if it is somebody else's.
    """
    webhook = await ports.webhooks.webhook(_parse_id(webhook_id))
    if webhook is None or not (webhook.owner == caller.subject or (webhook.owner == EVERYBODY and caller.is_admin)):
        raise _not_found()
    return webhook


async def create_webhook(
    ports: Ports, caller: Principal, url: str, types: Sequence[EventType], owner: str | None
) -> Webhook:
    """Creates a webhook that sends events of these types to `url`.

    `owner`: EVERYBODY, or None for the caller.

    Raises Forbidden, and what `WebClient.check` and `add_webhook` do.
    """
    if owner == EVERYBODY:
        _check_admin_key(caller)
    ports.web.check(url)
    webhook = Webhook(
        id=uuid7(),
        owner=EVERYBODY if owner == EVERYBODY else caller.subject,
        url=url,
        types=tuple(types),
        secret=f"whsec_{base64.b64encode(secrets.token_bytes(SECRET_BYTES)).decode()}",
        created_at=datetime.now(UTC),
        created_by=caller.subject,
        key_name=caller.key_name,
        key_hash=caller.key_hash,
    )
    await ports.webhooks.add_webhook(webhook, MAX_WEBHOOKS)
    await record_action(ports, caller.actor, Action.WEBHOOK_ADD, webhook.owner, webhook.id)
    return webhook


async def change_webhook(
    ports: Ports,
    caller: Principal,
    webhook: Webhook,
    *,
    url: str | None,
    types: list[EventType] | None,
    enabled: bool | None,
) -> Webhook:
    """Changes a webhook's address or event types, or whether it is enabled.

    `webhook` comes from `find_webhook`.

    None keeps a field. The webhook passes to the caller, unless they only disable it.

    Raises WebhookNotFound, Forbidden, and what `WebClient.check` does.
    """
    takes_over = url is not None or types is not None or enabled is True
    if takes_over and webhook.owner == EVERYBODY:
        _check_admin_key(caller)
    maker = caller if takes_over else None
    if url is not None:
        ports.web.check(url)
    changed = await ports.webhooks.change_webhook(webhook.id, url=url, types=types, enabled=enabled, maker=maker)
    if changed is not None and changed != webhook:
        await record_action(ports, caller.actor, Action.WEBHOOK_CHANGE, webhook.owner, webhook.id)
    if changed is None:
        raise _not_found()
    return changed


async def delete_webhook(ports: Ports, caller: Principal, webhook_id: str) -> None:
    """Deletes a webhook that the caller may manage.

    Raises WebhookNotFound.
    """
    webhook = await find_webhook(ports, caller, webhook_id)
    if not await ports.webhooks.remove_webhook(webhook.id):
        raise _not_found()
    await record_action(ports, caller.actor, Action.WEBHOOK_DELETE, webhook.owner, webhook.id)


async def list_deliveries(ports: Ports, webhook: Webhook, before: UUID | None, limit: int) -> Sequence[Delivery]:
    """Returns a page of a webhook's deliveries.

    `webhook` comes from `find_webhook`.

    The newest event comes first.
    """
    return await ports.webhooks.deliveries(webhook.id, before, limit)


async def send_test_event(ports: Ports, caller: Principal, webhook_id: str) -> Delivery:
    """Sends a test event to a webhook.

    Raises WebhookNotFound, and InvalidParameter if the webhook is paused or disabled.
    """
    webhook = await _find_active(ports, caller, webhook_id)
    # The event is about no image.
    event = Event(
        id=uuid7(),
        type=EventType.TEST,
        image_id=webhook.id,
        row_id=webhook.id,
        owner=caller.subject,
        created_at=datetime.now(UTC),
    )
    return await ports.webhooks.add_delivery(webhook.id, event)


async def retry_delivery(ports: Ports, caller: Principal, webhook_id: str, event_id: str) -> Delivery:
    """Has an event delivered to a webhook again.

    Raises WebhookNotFound, and InvalidParameter if the webhook is paused or disabled.
    """
    webhook = await _find_active(ports, caller, webhook_id)
    delivery = await ports.webhooks.retry_delivery(webhook.id, _parse_id(event_id))
    if delivery is None:
        raise _not_found()
    return delivery


def _check_admin_key(caller: Principal) -> None:
    """Raises Forbidden unless the caller has an admin's API key.

    The service never learns that a token's person has lost the role, so nothing would end their webhook.
    """
    if not caller.is_admin or caller.key_hash is None:
        raise Forbidden(
            "A webhook for everybody's events needs an admin's API key, which an operator makes with "
            "`image-processor keys add NAME --role admin`. A webhook without owner gets your own events."
        )


async def _find_active(ports: Ports, caller: Principal, webhook_id: str) -> Webhook:
    webhook = await find_webhook(ports, caller, webhook_id)
    if webhook.paused:
        reason = f"the webhook is paused, because the API key {webhook.key_name} was revoked or has expired"
        raise InvalidParameter("enabled", f"{reason}; check its url, and then enable it, with PATCH")
    if not webhook.enabled:
        raise InvalidParameter("enabled", "the webhook is disabled, so nothing is sent; first enable it, with PATCH")
    return webhook


def _parse_id(text: str) -> UUID:
    """Reads the id of a webhook or an event.

    Raises WebhookNotFound if it isn't a UUID.
    """
    try:
        return UUID(text)
    except ValueError:
        raise _not_found() from None


def _not_found() -> WebhookNotFound:
    return WebhookNotFound(f"There is no such webhook or delivery. GET {WEBHOOKS} lists your webhooks.")
