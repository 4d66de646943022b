"""Send events to webhooks, as Standard Webhooks 1.0 (https://www.standardwebhooks.com).

Every worker does this, and no two send the same delivery at the same time. If a worker dies after it has sent one and
before it has noted that, another worker sends the event again, with the same `webhook-id`.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from uuid import UUID
from weakref import WeakValueDictionary

from standardwebhooks import Webhook as Signer

from common.domain.events.webhook import DISABLE_AFTER, RESPONSE_TIMEOUT_SECONDS, Delivery, Webhook, pause_after
from common.domain.images.image import DEFAULT_MAX_RENDITIONS, Retention
from common.domain.images.rendition import Rendition
from common.errors import AddressRefused, NoResponse, Unavailable
from common.observability.telemetry import WEBHOOK_DELIVERIES, log
from common.ports import Ports
from common.runtime.stop_signals import mark_working
from common.usecases.describe_event import describe_event
from common.usecases.guard_database import sleep_or_stop

# How many deliveries a worker sends at once, and how many of them to the same webhook.
AT_ONCE = 100
OF_ONE_WEBHOOK = 5
# How many of them use the database at the same moment. The others of its connections are for pictures.
READING_AT_ONCE = 3
READING_OF_ONE_OWNER = 2
# To describe an image with a hundred renditions holds up the worker's pictures. So a large event holds its owner's slot
# for longer.
LARGE_BYTES = 8_000
BYTES_PER_SECOND = 250_000
# A call that is refused ends at once. Without a pause, a dead receiver's events would take the time of the worker's
# pictures.
NO_RESPONSE_PAUSE_SECONDS = 2.0
GONE = 410


@dataclass(frozen=True, slots=True, kw_only=True)
class DeliveryPolicy:
    """How a worker delivers webhooks.

    `link_of`, `link_keys`, `max_renditions`: see `describe_event`.
    `hold`: time after which a delivery is sent again because its worker has died.
    """

    link_of: Callable[[Rendition], str]
    link_keys: tuple[bytes, ...] = field(default=(), repr=False)
    retention: Retention = field(default_factory=Retention)
    max_renditions: int = DEFAULT_MAX_RENDITIONS
    hold: timedelta = timedelta(seconds=4 * RESPONSE_TIMEOUT_SECONDS)


class Deliveries:
    """A worker's deliveries.

    Each webhook has senders of its own, which send one event after the other.

    An owner gets another sender while they have fewer than are free. So receivers that are slow or dead delay no other
    owner's.
    """

    def __init__(self, ports: Ports, policy: DeliveryPolicy) -> None:
        self._ports = ports
        self._policy = policy
        self._senders: Counter[UUID] = Counter()
        self._of_owners: Counter[str] = Counter()
        self._reading = asyncio.Semaphore(READING_AT_ONCE)
        self._owner_slots: WeakValueDictionary[str, asyncio.Semaphore] = WeakValueDictionary()

    async def run(self, wakeups: AsyncIterator[None], stop: asyncio.Event) -> None:
        """Looks for due deliveries at each wakeup.

        Once `stop` is set, what is being sent comes to its end.
        """
        async with asyncio.TaskGroup() as tasks:
            async for _ in wakeups:
                try:
                    for webhook in await self._ports.webhooks.due_webhooks():
                        if self._senders[webhook.id] < OF_ONE_WEBHOOK and self._of_owners[webhook.owner] < self._free:
                            self._senders[webhook.id] += 1
                            self._of_owners[webhook.owner] += 1
                            tasks.create_task(self._send_all(webhook, stop))
                except Unavailable as error:
                    log.warning("webhooks postponed", service=error.service, reason=error.reason)

    @property
    def _free(self) -> int:
        return AT_ONCE - self._of_owners.total()

    async def _send_all(self, webhook: Webhook, stop: asyncio.Event) -> None:
        """Sends what is due until nothing is left, or until other owners need the slot."""
        mark_working()
        slots = self._owner_slots.setdefault(webhook.owner, asyncio.Semaphore(READING_OF_ONE_OWNER))
        try:
            while (
                not stop.is_set()
                and await self._send_next(webhook.id, slots, stop)
                and self._of_owners[webhook.owner] <= self._free + 1
            ):
                pass
        except Unavailable as error:
            log.warning("webhook postponed", webhook_id=str(webhook.id), service=error.service, reason=error.reason)
        # an error in this program must not end the worker; the delivery is due again after `hold`
        except Exception:  # noqa: BLE001
            log.exception("webhook not sent", webhook_id=str(webhook.id))
        finally:
            # This removes counts of zero, which would stay for every webhook that ever existed.
            self._senders -= Counter([webhook.id])
            self._of_owners -= Counter([webhook.owner])

    async def _send_next(self, webhook_id: UUID, slots: asyncio.Semaphore, stop: asyncio.Event) -> bool:
        """Returns whether there was anything to send.

        `slots`: the owner's, to use the database.
        """
        async with slots:
            async with self._reading:
                # As it is now: the address may have changed, or its API key may have ended.
                webhook = await self._ports.webhooks.webhook(webhook_id)
                if webhook is None or not webhook.is_active:
                    return False
                delivery = await self._ports.webhooks.take_delivery(webhook_id, self._policy.hold)
                if delivery is None:
                    return False
                policy = self._policy
                body = (
                    await describe_event(
                        self._ports,
                        delivery.event,
                        policy.link_of,
                        policy.retention,
                        policy.link_keys,
                        policy.max_renditions,
                    )
                ).encode()
            if len(body) > LARGE_BYTES:
                await sleep_or_stop(stop, (len(body) - LARGE_BYTES) / BYTES_PER_SECOND)
        try:
            status, headers = await self._ports.web.post(
                webhook.url, _headers(webhook, delivery, body), body, webhook.owner
            )
        except (AddressRefused, NoResponse) as error:
            async with slots, self._reading:
                await self._note_failed(delivery, None, error.detail)
            await sleep_or_stop(stop, NO_RESPONSE_PAUSE_SECONDS)
            return True
        async with slots, self._reading:
            if 200 <= status < 300:
                await self._ports.webhooks.note_delivered(delivery, status)
                WEBHOOK_DELIVERIES.labels("delivered").inc()
            else:
                hint = " Redirects aren't followed." if 300 <= status < 400 else ""
                await self._note_failed(
                    delivery, status, f"The receiver responded with {status}.{hint}", headers.get("retry-after", "")
                )
        return True

    async def _note_failed(self, delivery: Delivery, status: int | None, error: str, retry_after: str = "") -> None:
        pause = None if status == GONE else pause_after(delivery.attempts, retry_after, datetime.now(UTC))
        await self._ports.webhooks.note_failed(delivery, status, error, pause)
        WEBHOOK_DELIVERIES.labels("failed" if pause is None else "retried").inc()
        log.info("webhook not delivered", webhook_id=str(delivery.webhook_id), attempt=delivery.attempts, error=error)
        if status == GONE:
            disabled = await self._ports.webhooks.disable_webhook(
                delivery.webhook_id, "The receiver responded with 410 (Gone)."
            )
        else:
            reason = f"Nothing could be delivered for {DISABLE_AFTER.days} days. The last error: {error}"
            disabled = await self._ports.webhooks.disable_webhook(delivery.webhook_id, reason, DISABLE_AFTER)
        if disabled:
            log.warning("webhook disabled", webhook_id=str(delivery.webhook_id), error=error)


def _headers(webhook: Webhook, delivery: Delivery, body: bytes) -> dict[str, str]:
    message_id = str(delivery.event.id)
    now = datetime.now(UTC)
    return {
        "Content-Type": "application/json",
        "webhook-id": message_id,
        "webhook-timestamp": str(int(now.timestamp())),
        "webhook-signature": Signer(webhook.secret).sign(message_id, now, body),
    }
