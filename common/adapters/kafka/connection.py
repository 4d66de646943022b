"""Sends messages and looks up offsets, each within a time limit.

This connects on first use, and again after any failure, because Kafka may come back without its topics. Once an outage
is known, callers wait for a second at most.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient
from aiokafka.errors import BrokerResponseError, KafkaError

from common.adapters.kafka.cluster import Cluster, create_missing, partitions_of, translated
from common.errors import Unavailable, WrongConfiguration
from common.observability.telemetry import log

# The shortest time from one failed connect to the next, and the longest that anybody waits for it.
RETRY_SECONDS = 1.0
POLL_SECONDS = 0.1


@dataclass(frozen=True, slots=True)
class _Clients:
    """The Kafka clients of one connection.

    `offsets` is in no group and reads nothing.
    Setting `dropped` closes them all.
    """

    admin: AIOKafkaAdminClient
    producer: AIOKafkaProducer
    offsets: AIOKafkaConsumer
    dropped: asyncio.Event = field(default_factory=asyncio.Event)


class Connection:
    """Every method raises Unavailable if Kafka can't be used."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._clients: _Clients | None = None
        self._connecting: asyncio.Future[None] | None = None
        self._holders: set[asyncio.Task[None]] = set()
        self._error: Unavailable | WrongConfiguration | None = None
        self._next_connect_at = 0.0

    async def send(self, queue: str, body: bytes, headers: Sequence[tuple[str, bytes]]) -> None:
        """Sends to a random partition, and returns when the partition's replicas have the message."""
        async with self._ready() as clients:
            await clients.producer.send_and_wait(self._cluster.topic_of(queue), body, headers=list(headers))

    async def check(self) -> None:
        """Checks that the cluster responds and has the topics.

        Raises WrongConfiguration if topics are missing and can't be created.
        """
        try:
            async with self._ready() as clients:
                await partitions_of(clients.admin, self._cluster)
        except Unavailable:
            if isinstance(self._error, WrongConfiguration):
                raise self._error.with_traceback(None) from None
            raise

    async def waiting(self) -> dict[TopicPartition, range]:
        """Returns the offsets that no worker has taken, for each partition."""
        async with self._ready() as clients:
            partitions = await partitions_of(clients.admin, self._cluster)
            committed = await self._committed(clients.admin)
            first = await clients.offsets.beginning_offsets(partitions)
            end = await clients.offsets.end_offsets(partitions)
        # If its offset is outside of the partition, the group begins with the first message.
        valid = {each: committed[each] for each in partitions if first[each] <= committed.get(each, -1) <= end[each]}
        return {each: range(valid.get(each, first[each]), end[each]) for each in partitions}

    async def close(self) -> None:
        if self._clients is not None:
            self._drop(self._clients)
        # A connect that is under way must not hold up a program that stops.
        if self._connecting is not None:
            for holder in self._holders:
                holder.cancel()
        if self._holders:
            await asyncio.wait(self._holders)

    async def _committed(self, admin: AIOKafkaAdminClient) -> dict[TopicPartition, int]:
        while True:
            try:
                offsets = await admin.list_consumer_group_offsets(self._cluster.group_id)
                return {partition: each.offset for partition, each in offsets.items()}
            except KafkaError as error:
                await _pause_if_passing(error)

    @asynccontextmanager
    async def _ready(self) -> AsyncIterator[_Clients]:
        clients = await self._connected()
        try:
            with translated():
                async with asyncio.timeout(self._cluster.time_limit_seconds):
                    yield clients
        except Unavailable as error:
            if self._clients is clients:
                self._error = error
                self._drop(clients)
            raise

    def _drop(self, clients: _Clients) -> None:
        self._clients = None
        clients.dropped.set()

    async def _connected(self) -> _Clients:
        """All callers wait for the same connect, which goes on when one of them gives up."""
        loop = asyncio.get_running_loop()
        if self._clients is None and self._connecting is None and loop.time() >= self._next_connect_at:
            self._connecting = loop.create_future()
            holder = asyncio.create_task(self._hold(self._connecting))
            self._holders.add(holder)
            holder.add_done_callback(self._holders.discard)
        if self._connecting is not None:
            await asyncio.wait(
                [self._connecting], timeout=RETRY_SECONDS if self._error else self._cluster.time_limit_seconds
            )
        if self._clients is None:
            error = self._error or Unavailable("queue", "no response before the timeout")
            if isinstance(error, Unavailable):
                raise Unavailable("queue", error.reason, diagnosis=error.diagnosis)
            raise Unavailable("queue", error.detail)
        return self._clients

    async def _hold(self, connecting: asyncio.Future[None]) -> None:
        """Connects, and keeps the clients open until they are dropped."""
        try:
            with translated():
                async with self._opened() as clients:
                    self._clients = clients
                    self._error = None
                    self._connecting = None
                    connecting.set_result(None)
                    await clients.dropped.wait()
        except (Unavailable, WrongConfiguration) as error:
            if isinstance(error, WrongConfiguration):
                log.error("the queue can't be used", reason=error.detail)
            self._error = error
        finally:
            if not connecting.done():
                self._connecting, self._next_connect_at = None, asyncio.get_running_loop().time() + RETRY_SECONDS
                connecting.set_result(None)

    @asynccontextmanager
    async def _opened(self) -> AsyncIterator[_Clients]:
        cluster = self._cluster
        # Connecting takes many round trips. Callers don't wait for so long.
        async with (
            asyncio.timeout(5 * cluster.time_limit_seconds) as limit,
            cluster.client(AIOKafkaAdminClient) as admin,
            cluster.client(AIOKafkaProducer, acks="all") as producer,
            cluster.client(AIOKafkaConsumer) as offsets,
        ):
            await create_missing(admin, cluster)
            while True:
                try:
                    await partitions_of(admin, cluster)
                    break
                except KafkaError as error:
                    await _pause_if_passing(error)
            limit.reschedule(None)
            yield _Clients(admin, producer, offsets)


async def _pause_if_passing(error: KafkaError) -> None:
    """A new topic, and the first group of a cluster, take a moment until every broker knows them.

    Raises other errors.
    """
    if not (isinstance(error, BrokerResponseError) and error.retriable):
        raise error
    await asyncio.sleep(POLL_SECONDS)
