"""The job queue on Kafka.

A message whose publishing failed may still have reached its topic.
"""

import asyncio
from collections.abc import AsyncGenerator

from aiokafka.errors import TopicAuthorizationFailedError, UnknownTopicOrPartitionError

from common.adapters.broker_messages import counted, headers_of
from common.adapters.kafka.cluster import PARTITIONS, Cluster
from common.adapters.kafka.connection import Connection
from common.adapters.kafka.consumer import Member
from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage, encode
from common.ports.broker import Delivery

RESULTS = ((UnknownTopicOrPartitionError, "unroutable"), (TopicAuthorizationFailedError, "refused"))


class KafkaQueue:
    """A JobQueue, a JobSource and a QueueGauge."""

    advice = (
        "Is Kafka running, and can its advertised addresses be reached from here? Are KAFKA_BROKERS, KAFKA_TLS, "
        "the account and "
        "its rights as docs/operations/brokers.md says?"
    )

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._connection = Connection(cluster)
        self._members: set[Member] = set()

    async def publish(self, job: JobMessage, priority: Priority) -> None:
        with counted(*RESULTS):
            await self._connection.send(priority, encode(job), list(headers_of(job).items()))

    async def depths(self) -> dict[str, int]:
        depths = dict.fromkeys(PARTITIONS, 0)
        for partition, offsets in (await self._connection.waiting()).items():
            depths[self._cluster.queue_of(partition.topic)] += len(offsets)
        return depths

    async def check(self) -> None:
        await self._connection.check()

    @property
    def is_receiving(self) -> bool:
        return any(member.is_receiving for member in self._members)

    async def deliveries(self, capacity: int) -> AsyncGenerator[Delivery]:
        """Joins the consumer group, and yields its messages.

        Raises WrongConfiguration if topics are missing and can't be created.
        """
        member = Member(self._cluster, self._connection)
        self._members.add(member)
        running = asyncio.create_task(member.run())
        running.add_done_callback(lambda _: member.changed.set())
        try:
            while not running.done():
                if (delivery := member.take()) is not None:
                    yield delivery
                else:
                    member.changed.clear()
                    await member.changed.wait()
            running.result()
        finally:
            self._members.discard(member)
            running.cancel()
            await asyncio.wait([running])

    async def close(self) -> None:
        await self._connection.close()
