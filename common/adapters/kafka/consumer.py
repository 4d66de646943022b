"""Receives messages as a member of the consumer group.

A message's offset is committed when the worker takes it, not when its job is done. So jobs end in any order, and the
group's lag is what waits. If the worker dies, the row's `due_at` brings the image back. Fetching goes on while pictures
are rendered, so a long render doesn't end the membership.

Kafka gives a partition to one member, however busy that is. So an idle worker also borrows: it reads what has waited in
the partitions of others, and commits nothing. The message's owner later finds the image done.
"""

import asyncio
import random
from collections import deque
from collections.abc import Collection
from contextlib import suppress

from aiokafka import AIOKafkaConsumer, ConsumerRebalanceListener, ConsumerRecord, TopicPartition
from aiokafka.errors import CommitFailedError

from common.adapters.broker_messages import DEAD, REQUEST_ID, PriorityBuffer, text_of
from common.adapters.kafka.cluster import CLOSE_SECONDS, Cluster, translated
from common.adapters.kafka.connection import Connection
from common.domain.images.image import Priority
from common.domain.jobs.message import TRACEPARENT
from common.errors import Unavailable
from common.observability.telemetry import log

RECONNECT_SECONDS = 3.0
COMMIT_SECONDS = 0.5
# A message is borrowed if it waits at two polls in a row. Its owner must have had the time to commit it.
POLL_SECONDS = 1.0
# A priority's partitions are paused while the worker holds so many of its messages.
MAX_FETCHED = 500
FETCHING = {"enable_auto_commit": False, "auto_offset_reset": "earliest", "max_partition_fetch_bytes": 16 * 1024}
# The broker responds to a join request when all members have joined, or their sessions have ended.
MEMBERSHIP = {"session_timeout_ms": 10_000, "heartbeat_interval_ms": 1_000, "request_timeout_ms": 15_000}


class KafkaDelivery:
    """A message that Kafka has delivered.

    `connection` is None for a borrowed message, which stays in its partition whether it is acknowledged or not.
    """

    def __init__(self, record: ConsumerRecord, priority: Priority, connection: Connection | None) -> None:
        self.body: bytes = record.value or b""
        self.request_id = text_of(dict(record.headers), REQUEST_ID)
        self.traceparent = text_of(dict(record.headers), TRACEPARENT)
        self.priority = priority
        self._headers = record.headers
        self._connection = connection

    async def ack(self) -> None:
        return

    async def requeue(self) -> None:
        await self._copy_to(self.priority)

    async def reject(self) -> None:
        await self._copy_to(DEAD)

    async def _copy_to(self, queue: str) -> None:
        try:
            if self._connection is not None:
                await self._connection.send(queue, self.body, self._headers)
        except Unavailable as error:
            log.warning("message dropped", queue=queue, reason=error.reason)


class Member(ConsumerRebalanceListener):  # type: ignore[misc]  # aiokafka ships no types
    """`run` fetches messages, and `take` hands them to the worker."""

    def __init__(self, cluster: Cluster, connection: Connection) -> None:
        self._cluster = cluster
        self._connection = connection
        self._consumer: AIOKafkaConsumer
        self._assigned: Collection[TopicPartition] = ()
        self._fetched: PriorityBuffer[ConsumerRecord] = PriorityBuffer()
        self._borrowed: deque[ConsumerRecord] = deque()
        self._uncommitted: dict[TopicPartition, int] = {}
        self._has_capacity = False
        self.is_receiving = False
        self.changed = asyncio.Event()

    def take(self) -> KafkaDelivery | None:
        """Returns None if there is no message.

        `changed` is set when there may be one.
        """
        self._has_capacity = False
        if (record := self._fetched.take()) is not None:
            self._uncommitted[TopicPartition(record.topic, record.partition)] = record.offset + 1
            return KafkaDelivery(record, self._priority_of(record.topic), self._connection)
        if self._borrowed:
            record = self._borrowed.popleft()
            return KafkaDelivery(record, self._priority_of(record.topic), None)
        self._has_capacity = True
        return None

    async def run(self) -> None:
        """Stays in the group until it is cancelled, and joins again after an outage.

        Raises WrongConfiguration.
        """
        while True:
            try:
                await self._connection.check()
                with translated():
                    await self._take_part()
            except Unavailable as error:
                # A random pause, so that not all workers come back at the same moment when a broker restarts.
                pause = RECONNECT_SECONDS * random.uniform(0.5, 1)  # noqa: S311 - not for security
                log.warning("queue lost, connecting again", reason=error.reason, after_seconds=round(pause, 1))
                await asyncio.sleep(pause)

    def on_partitions_assigned(self, assigned: Collection[TopicPartition]) -> None:
        self._assigned = assigned
        self.is_receiving = True

    async def on_partitions_revoked(self, revoked: Collection[TopicPartition]) -> None:
        self._assigned = ()
        self._fetched.drain()
        # Without this commit, the next owner only gets some messages a second time.
        with suppress(Unavailable), translated():
            await self._commit(CLOSE_SECONDS)
        self._uncommitted.clear()

    async def _take_part(self) -> None:
        async with self._cluster.client(
            AIOKafkaConsumer, group_id=self._cluster.group_id, **FETCHING, **MEMBERSHIP
        ) as consumer:
            self._consumer = consumer
            consumer.subscribe([self._cluster.topic_of(priority) for priority in Priority], listener=self)
            tasks = [
                asyncio.create_task(work())
                for work in (self._keep_fetching, self._keep_committing, self._keep_borrowing)
            ]
            try:
                ended, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                ended.pop().result()
            finally:
                self.is_receiving = False
                for task in tasks:
                    task.cancel()
                await asyncio.gather(*tasks, return_exceptions=True)
                await self.on_partitions_revoked(self._assigned)

    async def _keep_fetching(self) -> None:
        while True:
            for partition, records in (await self._consumer.getmany(timeout_ms=500)).items():
                for record in records:
                    self._fetched.put(self._priority_of(partition.topic), record)
                self.changed.set()
            held = self._fetched.lengths()
            full = {
                each for each in self._consumer.assignment() if held[self._cluster.queue_of(each.topic)] >= MAX_FETCHED
            }
            self._consumer.pause(*full)
            self._consumer.resume(*self._consumer.paused() - full)

    async def _keep_committing(self) -> None:
        while True:
            await asyncio.sleep(COMMIT_SECONDS)
            # It fails while the group shares out the partitions again.
            with suppress(CommitFailedError):
                await self._commit(self._cluster.time_limit_seconds)

    async def _commit(self, time_limit_seconds: float) -> None:
        if offsets := dict(self._uncommitted):
            async with asyncio.timeout(time_limit_seconds):
                await self._consumer.commit(offsets)
            self._uncommitted = dict(self._uncommitted.items() - offsets.items())

    async def _keep_borrowing(self) -> None:
        """Also notices an outage, about which aiokafka's consumer says nothing."""
        before: dict[TopicPartition, range] = {}
        read_to: dict[TopicPartition, int] = {}
        while True:
            await asyncio.sleep(POLL_SECONDS)
            if not self._has_capacity:
                continue
            now = await self._connection.waiting()
            overdue = {
                each: offsets
                for each in now.keys() & before.keys()
                if each not in self._assigned and self._cluster.queue_of(each.topic) != DEAD
                if (offsets := range(max(now[each].start, read_to.get(each, 0)), before[each].stop))
            }
            before = now
            if overdue:
                read_to |= await self._borrow(overdue)

    async def _borrow(self, ranges: dict[TopicPartition, range]) -> dict[TopicPartition, int]:
        """Reads the first of these offsets.

        Returns where to go on in each partition.
        """
        read_to = {}
        async with self._cluster.client(AIOKafkaConsumer, **FETCHING) as reader:
            reader.assign(list(ranges))
            for partition, offsets in ranges.items():
                reader.seek(partition, offsets.start)
            for partition, records in (
                await reader.getmany(timeout_ms=self._cluster.time_limit_seconds * 1000)
            ).items():
                self._borrowed.extend(record for record in records if record.offset in ranges[partition])
                read_to[partition] = min(records[-1].offset + 1, ranges[partition].stop)
                self.changed.set()
        return read_to

    def _priority_of(self, topic: str) -> Priority:
        return Priority(self._cluster.queue_of(topic))
