"""The exchanges and queues, and how they are declared.

They are the same on RabbitMQ 3.10 and 4.x.

    images (direct) ── high, normal, low ──▶ images.high, images.normal, images.low
    images.dlx (fanout) ── any routing key ──▶ images.dead

Declaring is safe to repeat, and never changes a queue that exists. `rabbitmq/definitions.json` says the same, for
operators who don't let programs declare anything.
"""

from typing import Any

from aio_pika import Connection, ExchangeType
from aiormq.exceptions import ChannelAccessRefused, ChannelNotFoundEntity, ChannelPreconditionFailed

from common.domain.images.image import Priority
from common.errors import WrongConfiguration

JOBS = "images"
DEAD_LETTERS = "images.dlx"
DEAD_QUEUE = "images.dead"

# Only a safety net: the row counts the attempts of an image. Before RabbitMQ 4.3 a requeued message counts as well, and
# while the database is unavailable every worker requeues about one a second.
DELIVERY_LIMIT = 1_000
# Looking at a message in the console counts as a delivery. Without a limit RabbitMQ 4 drops the message after 20, and
# 3.10 doesn't know -1 for "no limit".
DEAD_DELIVERY_LIMIT = 1_000_000

QUEUE_ARGUMENTS: dict[str, Any] = {
    "x-queue-type": "quorum",
    "x-delivery-limit": DELIVERY_LIMIT,
    "x-dead-letter-exchange": DEAD_LETTERS,
    "x-dead-letter-strategy": "at-least-once",
    "x-overflow": "reject-publish",  # without it the broker silently falls back to at-most-once
}
DEAD_QUEUE_ARGUMENTS: dict[str, Any] = {"x-queue-type": "quorum", "x-delivery-limit": DEAD_DELIVERY_LIMIT}


def queue_name(priority: Priority) -> str:
    return f"{JOBS}.{priority}"


async def declare(connection: Connection, *, passive: bool) -> None:
    """Declares the dead-letter exchange first, so that a rejected message always has somewhere to go.

    With `passive`, this only checks that the exchanges and queues exist; their arguments and bindings can't be read.

    Uses a channel of its own, because a refusal closes it. Raises WrongConfiguration, and aio-pika's errors in an
    outage.
    """
    try:
        async with connection.channel() as channel:
            dead_letters = await channel.declare_exchange(
                DEAD_LETTERS, ExchangeType.FANOUT, durable=True, passive=passive
            )
            dead_queue = await channel.declare_queue(
                DEAD_QUEUE, durable=True, arguments=DEAD_QUEUE_ARGUMENTS, passive=passive
            )
            if not passive:
                await dead_queue.bind(dead_letters, "")
            jobs = await channel.declare_exchange(JOBS, ExchangeType.DIRECT, durable=True, passive=passive)
            for priority in Priority:
                name = queue_name(priority)
                queue = await channel.declare_queue(name, durable=True, arguments=QUEUE_ARGUMENTS, passive=passive)
                if not passive:
                    await queue.bind(jobs, priority)
    except (ChannelAccessRefused, ChannelNotFoundEntity, ChannelPreconditionFailed) as error:
        # NOT_FOUND is also the reply for a queue whose node is down, or which another program is declaring at this
        # moment.
        if isinstance(error, ChannelNotFoundEntity) and not (passive and "NOT_FOUND - no " in str(error)):
            raise
        raise WrongConfiguration(
            "RABBITMQ_URL",
            f"the broker refuses an exchange or queue: {error}. Delete it if it has other arguments, "
            "or import rabbitmq/definitions.json and set RABBITMQ_DECLARE=false",
        ) from None
