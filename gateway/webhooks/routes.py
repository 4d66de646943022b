"""Webhooks: addresses to which the service sends the caller's events."""

from datetime import datetime
from typing import Annotated, Literal, Self
from uuid import UUID

from fastapi import APIRouter, Path, Request, Response
from pydantic import AfterValidator, BaseModel, ConfigDict, Field, StrictBool

from common.domain.events.event import ALL_TYPES, DEFAULT_TYPES, EventType
from common.domain.events.webhook import Delivery, DeliveryStatus, Webhook
from common.resources import WEBHOOKS
from gateway.auth import Caller
from gateway.http.json_bodies import describes_json, json_body
from gateway.http.negotiation import require_json
from gateway.problems import DOCUMENTED
from gateway.requests.cursors import cursor_of, position_in
from gateway.requests.parameters import Cursor, Limit
from gateway.responses.reading import NOT_CACHED, add_read, json_response
from gateway.state import InGateway
from gateway.webhooks import manage_webhooks

WEBHOOK = f"{WEBHOOKS}/{{id}}"
TYPES: list[EventType] = list(ALL_TYPES)

WebhookId = Annotated[str, Path(alias="id", json_schema_extra={"format": "uuid"})]
EventId = Annotated[str, Path(json_schema_extra={"format": "uuid"})]


def _each_once(types: list[EventType]) -> list[EventType]:
    if EventType.TEST in types or not types:
        raise ValueError(f"must be one or more of {', '.join(TYPES)}")
    return list(dict.fromkeys(types))


Types = Annotated[list[EventType], AfterValidator(_each_once), Field(json_schema_extra={"items": {"enum": TYPES}})]


class WebhookRequest(BaseModel):
    model_config = ConfigDict(extra="forbid")

    url: str = Field(description="begins with https://, and its host is public")
    types: Types = Field(list(DEFAULT_TYPES), description="which events to send; default: all but image.invalidated")
    owner: Literal["*"] | None = Field(
        None, description="* sends everybody's events, which needs an admin's API key; default: yours"
    )


class WebhookChanges(BaseModel):
    """What is left out stays as it is."""

    model_config = ConfigDict(extra="forbid")

    url: str | None = None
    types: Types | None = None
    enabled: StrictBool | None = None


class WebhookResource(BaseModel):
    """A webhook. `disabled_reason` is null unless the service has disabled it. \
`created_by` is the account that last made, changed or enabled it, and `key_name` the API key, if they are known. \
It is `paused` once that key is revoked or expires."""

    id: UUID
    owner: str
    url: str
    types: list[EventType]
    enabled: bool
    disabled_reason: str | None
    created_at: datetime
    created_by: str | None
    key_name: str | None
    paused: bool

    @classmethod
    def of(cls, webhook: Webhook) -> Self:
        return cls.model_validate(webhook, from_attributes=True)


class NewWebhook(WebhookResource):
    """`secret` verifies what the webhook sends. No other response has it."""

    secret: str


class WebhookList(BaseModel):
    items: list[WebhookResource]


class DeliveryResource(BaseModel):
    """`last_status`: the status of the receiver's response to the last attempt; null if there was none."""

    event_id: UUID
    type: EventType
    status: DeliveryStatus
    attempts: int
    last_attempt_at: datetime | None
    last_status: int | None
    last_error: str | None
    next_attempt_at: datetime | None

    @classmethod
    def of(cls, delivery: Delivery) -> DeliveryResource:
        same = {
            name: getattr(delivery, name)
            for name in ("status", "attempts", "last_attempt_at", "last_status", "last_error")
        }
        return cls(event_id=delivery.event.id, type=delivery.event.type, next_attempt_at=delivery.due_at, **same)


class DeliveryPage(BaseModel):
    """`next_cursor` is null at the end."""

    items: list[DeliveryResource]
    next_cursor: str | None


def webhooks_router() -> APIRouter:
    router = APIRouter(tags=["Webhooks"], responses=DOCUMENTED)
    router.post(WEBHOOKS, status_code=201, response_model=NewWebhook, openapi_extra=describes_json(WebhookRequest))(
        create_webhook
    )
    add_read(router, WEBHOOKS, list_webhooks, response_model=WebhookList)
    add_read(router, WEBHOOK, read_webhook, response_model=WebhookResource)
    router.patch(WEBHOOK, response_model=WebhookResource, openapi_extra=describes_json(WebhookChanges))(change_webhook)
    router.delete(WEBHOOK, status_code=204, response_class=Response)(delete_webhook)
    router.post(f"{WEBHOOK}/test", status_code=202, response_model=DeliveryResource)(send_test_event)
    add_read(router, f"{WEBHOOK}/deliveries", read_deliveries, response_model=DeliveryPage)
    router.post(f"{WEBHOOK}/deliveries/{{event_id}}/retry", status_code=202, response_model=DeliveryResource)(
        retry_delivery
    )
    return router


async def create_webhook(caller: Caller, gateway: InGateway, request: Request) -> Response:
    """Have events sent to an address. The response has the secret that verifies them, and no later one does."""
    body = await json_body(request, WebhookRequest)
    async with gateway.limits.changes.slot(caller.payer):
        webhook = await manage_webhooks.create_webhook(gateway.ports, caller, body.url, body.types, body.owner)
    return _response(NewWebhook.of(webhook), 201, Location=f"{WEBHOOKS}/{webhook.id}")


async def list_webhooks(caller: Caller, gateway: InGateway, request: Request) -> Response:
    """Your webhooks, the oldest first; with the role `admin`, also those that get everybody's events."""
    require_json(request.headers)
    with gateway.limits.paid_by(caller.payer):
        found = await manage_webhooks.list_webhooks(gateway.ports, caller)
    return _response(WebhookList(items=[WebhookResource.of(webhook) for webhook in found]))


async def read_webhook(caller: Caller, gateway: InGateway, webhook_id: WebhookId, request: Request) -> Response:
    """One webhook. If the service has disabled it, `disabled_reason` says why."""
    require_json(request.headers)
    with gateway.limits.paid_by(caller.payer):
        webhook = await manage_webhooks.find_webhook(gateway.ports, caller, webhook_id)
    return _response(WebhookResource.of(webhook))


async def change_webhook(caller: Caller, gateway: InGateway, webhook_id: WebhookId, request: Request) -> Response:
    """Change the address or the events, disable a webhook, or enable it again. \
Then it also gets what has waited for it. Unless you only disable it, it now belongs to your API key, \
or with a token to no key."""
    with gateway.limits.paid_by(caller.payer):
        webhook = await manage_webhooks.find_webhook(gateway.ports, caller, webhook_id)
    body = await json_body(request, WebhookChanges)
    async with gateway.limits.changes.slot(caller.payer):
        changed = await manage_webhooks.change_webhook(
            gateway.ports, caller, webhook, url=body.url, types=body.types, enabled=body.enabled
        )
    return _response(WebhookResource.of(changed))


async def delete_webhook(caller: Caller, gateway: InGateway, webhook_id: WebhookId) -> Response:
    """Delete a webhook. Nothing more is sent to it."""
    async with gateway.limits.changes.slot(caller.payer):
        await manage_webhooks.delete_webhook(gateway.ports, caller, webhook_id)
    return Response(status_code=204)


async def send_test_event(caller: Caller, gateway: InGateway, webhook_id: WebhookId) -> Response:
    """Send an event of the type `test`. Its delivery says how that went."""
    with gateway.limits.paid_by(caller.payer):
        delivery = await manage_webhooks.send_test_event(gateway.ports, caller, webhook_id)
    return _response(DeliveryResource.of(delivery), 202)


async def read_deliveries(
    caller: Caller,
    gateway: InGateway,
    webhook_id: WebhookId,
    request: Request,
    limit: Limit = 20,
    cursor: Cursor = None,
) -> Response:
    """What was sent to a webhook or will be, the newest event first."""
    require_json(request.headers)
    with gateway.limits.paid_by(caller.payer):
        webhook = await manage_webhooks.find_webhook(gateway.ports, caller, webhook_id)
    before = None if cursor is None else position_in(cursor, str(webhook.id))
    with gateway.limits.paid_by(caller.payer):
        found = await manage_webhooks.list_deliveries(gateway.ports, webhook, before, limit)
    following = cursor_of(found[-1].event.id, str(webhook.id)) if len(found) == limit else None
    return _response(DeliveryPage(items=[DeliveryResource.of(each) for each in found], next_cursor=following))


async def retry_delivery(caller: Caller, gateway: InGateway, webhook_id: WebhookId, event_id: EventId) -> Response:
    """Send an event again, whether the receiver has it or not."""
    with gateway.limits.paid_by(caller.payer):
        delivery = await manage_webhooks.retry_delivery(gateway.ports, caller, webhook_id, event_id)
    return _response(DeliveryResource.of(delivery), 202)


def _response(content: BaseModel, status: int = 200, **headers: str) -> Response:
    return json_response(content, NOT_CACHED | headers, status)
