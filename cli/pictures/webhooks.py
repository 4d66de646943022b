"""`image-processor webhooks`: lists webhooks and their deliveries, sends events again, and disables webhooks.

A delivery is the sending of one event to one webhook. A webhook is disabled if it has been turned off, as by
`disable`. It is paused if the API key that made it was revoked or has expired.
"""

from typing import TYPE_CHECKING, Annotated
from uuid import UUID

import typer

from cli.help import Commands
from cli.installation import DATA, quiet_settings, run_with_ports
from cli.messages import RequestFailed, counted, printable

if TYPE_CHECKING:
    from common.domain.events.webhook import Webhook
    from common.ports import Ports

PAGE_SIZE = 500

app = Commands("Look after webhooks, to which events are sent.")

WEBHOOK = Annotated[UUID, typer.Argument(metavar="ID", help="the webhook")]


@app.command("list")
def list_(
    owner: Annotated[str | None, typer.Option(metavar="ACCOUNT", help="only this account's webhooks")] = None,
    data: DATA = None,
) -> None:
    """List webhooks, the oldest first.

    It shows the id, owner, URL, maker and state. The maker is the API key or account that last made, changed or \
enabled the webhook."""

    async def read(ports: Ports) -> None:
        for webhook in await ports.webhooks.webhooks_of(None if owner is None else [owner]):
            line = (
                f"{webhook.id}  {webhook.owner}  {webhook.url}  {_describe_maker(webhook)}  {_describe_state(webhook)}"
            )
            typer.echo(printable(line).rstrip())

    run_with_ports(quiet_settings(data), read, only_reads=True)


@app.command()
def deliveries(
    webhook_id: WEBHOOK,
    limit: Annotated[
        int, typer.Option(min=1, max=PAGE_SIZE, metavar="N", help=f"list at most this many, up to {PAGE_SIZE}")
    ] = 20,
    data: DATA = None,
) -> None:
    """List a webhook's deliveries, the newest event first."""

    async def read(ports: Ports) -> None:
        await _require_webhook(ports, webhook_id)
        for delivery in await ports.webhooks.deliveries(webhook_id, None, limit):
            when = f"{delivery.event.created_at:%Y-%m-%d %H:%M:%SZ}"
            result = f"{delivery.status:<9}  {delivery.attempts:>2}  {delivery.last_error or ''}"
            typer.echo(printable(f"{delivery.event.id}  {when}  {delivery.event.type:<20}  {result}").rstrip())

    run_with_ports(quiet_settings(data), read, only_reads=True)


@app.command()
def retry(
    webhook_id: WEBHOOK,
    event_ids: Annotated[
        list[UUID] | None,
        typer.Argument(metavar="[EVENT]...", help="the events to send; default: all pending and failed ones"),
    ] = None,
    data: DATA = None,
) -> None:
    """Send events to a webhook now, and enable it."""

    async def send(ports: Ports) -> int:
        webhook = await _require_webhook(ports, webhook_id)
        if webhook.paused:
            # The key may have been revoked because it was stolen, so the URL may be the thief's.
            raise RequestFailed(
                f"The webhook is paused, because the API key {webhook.key_name} was revoked or has expired. "
                f"If you trust {printable(webhook.url)}, send PATCH /api/v1/webhooks/{webhook_id} "
                'with {"enabled": true} and a key that works.'
            )
        events_to_send = event_ids or await _undelivered_event_ids(ports, webhook_id)
        retried_count = 0
        for event_id in events_to_send:
            if await ports.webhooks.retry_delivery(webhook_id, event_id):
                retried_count += 1
        await ports.webhooks.change_webhook(webhook_id, enabled=True)
        return retried_count

    count = run_with_ports(quiet_settings(data), send)
    typer.echo(f"{counted(count, 'event')} will be sent again.")


@app.command()
def disable(webhook_id: WEBHOOK, data: DATA = None) -> None:
    """Stop sending to a webhook.

    Its owner sees that an operator has disabled it, and can enable it again."""

    async def stop(ports: Ports) -> None:
        await _require_webhook(ports, webhook_id)
        await ports.webhooks.disable_webhook(webhook_id, "An operator has disabled it.")

    run_with_ports(quiet_settings(data), stop)
    typer.echo("The webhook is disabled.")


def _describe_maker(webhook: Webhook) -> str:
    """Returns who last made, changed or enabled the webhook, as `key:NAME` or `account:ID`."""
    if webhook.key_name is not None:
        return f"key:{webhook.key_name}"
    return "unknown" if webhook.created_by is None else f"account:{webhook.created_by}"


def _describe_state(webhook: Webhook) -> str:
    if not webhook.enabled:
        return f"disabled  {webhook.disabled_reason or ''}"
    return "paused  Its API key was revoked or has expired." if webhook.paused else "enabled"


async def _require_webhook(ports: Ports, webhook_id: UUID) -> Webhook:
    """Returns the webhook. Raises RequestFailed if there is none with this id."""
    webhook = await ports.webhooks.webhook(webhook_id)
    if webhook is None:
        raise RequestFailed(f"There is no webhook {webhook_id}. `image-processor webhooks list` shows all.")
    return webhook


async def _undelivered_event_ids(ports: Ports, webhook_id: UUID) -> list[UUID]:
    from common.domain.events.webhook import DeliveryStatus

    event_ids: list[UUID] = []
    before: UUID | None = None
    while page := await ports.webhooks.deliveries(webhook_id, before, PAGE_SIZE):
        event_ids += [delivery.event.id for delivery in page if delivery.status is not DeliveryStatus.DELIVERED]
        before = page[-1].event.id
    return event_ids
