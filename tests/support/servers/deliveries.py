"""Sending and receiving messages through any broker's adapter."""

import asyncio
from contextlib import aclosing, asynccontextmanager
from uuid import uuid4

from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage, decode
from common.errors import Unavailable
from tests.support.polling import eventually


def a_job():
    return JobMessage(job_id=uuid4(), request_id=f"request-{uuid4()}")


def job_of(delivery):
    return decode(delivery.body, delivery.request_id)


async def take(deliveries):
    async with asyncio.timeout(30):
        return await anext(deliveries)


async def send(queue, priority=Priority.NORMAL, count=1):
    jobs = [a_job() for _ in range(count)]
    await asyncio.gather(*(queue.publish(job, priority) for job in jobs))
    return jobs


async def until(condition, what, seconds=30):
    async def holds():
        return condition()

    await eventually(holds, what, seconds)


async def until_depths(queue, **counts):
    async def holds():
        return await queue.depths() == dict.fromkeys(("high", "normal", "low", "dead"), 0) | counts

    await eventually(holds, f"the depths to be {counts}")


@asynccontextmanager
async def consuming(queue):
    """Acknowledges all that arrives.

    Yields the list of the jobs, which grows.
    """
    arrived = []

    async def consume():
        async with aclosing(queue.deliveries(3)) as deliveries:
            async for delivery in deliveries:
                await delivery.ack()
                arrived.append(job_of(delivery))

    task = asyncio.create_task(consume())
    try:
        await until(lambda: queue.is_receiving or task.done(), "the consumer to begin")
        yield arrived
    finally:
        task.cancel()
        await asyncio.wait([task])
        assert task.cancelled(), task.exception()


async def until_one_gets_through(queue, arrived):
    """Sends a message again and again, as the dispatcher does."""
    job = a_job()

    async def has_arrived():
        try:
            await queue.publish(job, Priority.NORMAL)
        except Unavailable:
            return False
        return job in arrived

    await eventually(has_arrived, "a message to get through", 60)
