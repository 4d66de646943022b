"""Removes messages from RabbitMQ's dead-letter queue. Messages that aren't selected stay in it."""

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, Protocol
from uuid import UUID

from common.adapters.rabbitmq.broker_address import BrokerAddress
from common.adapters.rabbitmq.connection import open_session, translated
from common.adapters.rabbitmq.topology import DEAD_QUEUE
from common.domain.jobs.message import decode
from common.errors import UnreadableMessage


class Selector(Protocol):
    def __call__(self, image_id: UUID | None, reason: str, age: timedelta | None, /) -> bool:
        """Returns whether to remove a message. The id and the age are None if the message doesn't state them."""


async def purge_dead(
    broker: BrokerAddress, is_selected: Selector, limit: int | None, time_limit_seconds: float, *, dry_run: bool
) -> list[str]:
    """Removes up to `limit` selected messages, and returns the reason why each had failed.

    Raises Unavailable.
    """
    session = await open_session(broker, "image-processor purge", time_limit_seconds)
    reasons: list[str] = []
    try:
        with translated():
            queue = await session.channel.get_queue(DEAD_QUEUE, ensure=False)
            while len(reasons) != limit:
                message = await queue.get(fail=False, timeout=time_limit_seconds)
                if message is None:
                    break

                reason = _read_reason(message.headers)
                if is_selected(_read_image_id(message.body), reason, _read_age(message.headers)):
                    reasons.append(reason)
                    if not dry_run:
                        await message.ack()

            # The broker doesn't confirm acknowledgements. Its response to a later request shows that it has read them.
            await queue.get(fail=False, timeout=time_limit_seconds)
    finally:
        # The broker now requeues every message that wasn't acknowledged.
        await session.close()
    return reasons


def _read_image_id(body: bytes) -> UUID | None:
    try:
        return decode(body, None).job_id
    except UnreadableMessage:
        return None


def _read_reason(headers: Mapping[str, Any]) -> str:
    """Reads the reason from our header, or else from the one that RabbitMQ gives a rejected message."""
    return str(headers.get("x-failure-code") or headers.get("x-first-death-reason") or "unknown")


def _read_age(headers: Mapping[str, Any]) -> timedelta | None:
    """Reads the age from our header, or else from the one that RabbitMQ gives a rejected message."""
    try:
        failed_at = headers.get("x-failed-at") or headers["x-death"][0]["time"]
        return datetime.now(UTC) - datetime.fromisoformat(str(failed_at))
    except (LookupError, TypeError, ValueError):
        # Another program may have written anything into the headers.
        return None
