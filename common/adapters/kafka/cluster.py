"""Kafka's address and topics, how aiokafka's clients start and stop, and the translation of its errors.

There is a topic for each priority, and one for messages that nobody can read. A topic that exists is never changed.
"""

import asyncio
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from ssl import SSLContext, SSLError
from typing import Any

from aiokafka import AIOKafkaConsumer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.conn import collect_hosts, create_conn
from aiokafka.errors import (
    KafkaConnectionError,
    KafkaError,
    SaslAuthenticationFailed,
    TopicAlreadyExistsError,
    for_code,
)
from aiokafka.protocol.metadata import MetadataRequest

from common.adapters.broker_messages import DEAD
from common.domain.diagnosis import Diagnosis
from common.domain.images.image import Priority
from common.errors import Unavailable, WrongConfiguration
from common.observability.telemetry import log
from common.runtime.logins import Login

CLOSE_SECONDS = 2.0
# A NAT may forget a connection after two idle minutes, and aiokafka has no keepalive. Event Hubs recommends the
# metadata's age.
IDLE_LIMITS = {"connections_max_idle_ms": 100_000, "metadata_max_age_ms": 180_000}
# How a TLS alert begins (RFC 8446, section 5.1). aiokafka takes it for the first two of a response size's four bytes.
TLS_ALERT = 0x1503
# Six are shared evenly by one, two, three or six workers.
PARTITIONS = {str(priority): 6 for priority in Priority} | {DEAD: 1}
# If a backlog outlasts its messages, workers refill the topic. A compacted topic would refuse messages, which have no
# key.
CONFIGURATION = {"retention.ms": str(24 * 60 * 60 * 1000), "cleanup.policy": "delete"}
DEFAULT_REPLICATION = -1


@dataclass(frozen=True)
class SaslCredentials:
    """What logs in to Kafka with SASL.

    `mechanism`: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.
    """

    username: str
    password: str = field(repr=False)
    mechanism: str

    @cached_property
    def login(self) -> Login:
        return Login(self.username, self.password)


@dataclass(frozen=True, slots=True, kw_only=True)
class Cluster:
    """The settings for using a Kafka cluster.

    `brokers`: each as HOST:PORT.
    `topic`: how the topics' names begin.
    """

    brokers: Sequence[str]
    topic: str
    group_id: str
    time_limit_seconds: float
    tls: SSLContext | None = None
    credentials: SaslCredentials | None = None

    def topic_of(self, queue: str) -> str:
        return f"{self.topic}.{queue}"

    def queue_of(self, topic: str) -> str:
        return topic.removeprefix(f"{self.topic}.")

    @asynccontextmanager
    async def client(self, kind: Any, **options: Any) -> AsyncIterator[Any]:
        """Starts a producer, a consumer or an admin client, and stops it at the end."""
        client = kind(bootstrap_servers=list(self.brokers), **self._options() | IDLE_LIMITS | options)
        try:
            try:
                await client.start()
            except KafkaConnectionError:
                await self._raise_the_reason()
                raise
            yield client
        except SaslAuthenticationFailed:
            if self.credentials:
                self.credentials.login.renew()  # for the next client
            raise
        finally:
            # The stop goes on in its task: one that is cancelled halfway leaves connections open.
            await asyncio.wait([asyncio.create_task(_stop(client))], timeout=CLOSE_SECONDS)

    async def _raise_the_reason(self) -> None:
        """aiokafka only logs why it can't start, such as a wrong password or certificate.

        A single connection raises it.
        """
        host, port, _ = collect_hosts(list(self.brokers))[0]
        connection = None
        try:
            connection = await create_conn(host, port, **self._options())
            await connection.send(MetadataRequest([]))
        except ConnectionResetError as error:
            if self.tls is None:
                raise
            reason = f"{host}:{port} closed the connection during the TLS handshake"
            raise Unavailable("queue", reason, diagnosis=Diagnosis.KAFKA_LACKS_TLS) from error
        except KafkaConnectionError as error:
            cause = error.__cause__
            if isinstance(cause, SSLError):
                raise Unavailable("queue", f"{host}:{port}: {cause}") from error
            if isinstance(cause, asyncio.IncompleteReadError) and (cause.expected or 0) >> 16 == TLS_ALERT:
                reason = f"Kafka at {host}:{port} responds in TLS"
                raise Unavailable("queue", reason, diagnosis=Diagnosis.KAFKA_NEEDS_TLS) from error
            if connection is not None and self.credentials is None:
                reason = f"Kafka at {host}:{port} closed the connection after a request without SASL"
                raise Unavailable("queue", reason, diagnosis=Diagnosis.KAFKA_NEEDS_SASL) from error
            raise
        finally:
            if connection is not None:
                connection.close()

    def _options(self) -> dict[str, Any]:
        protocol = "PLAINTEXT" if self.tls is None else "SSL"
        options = {
            "client_id": "image-processor",
            # Half, so that there is time to ask a second broker if the first one is silent.
            "request_timeout_ms": int(self.time_limit_seconds * 1000 / min(2, len(self.brokers))),
            "security_protocol": protocol,
            "ssl_context": self.tls,
        }
        if self.credentials is None:
            return options
        renewed = self.credentials.login.renewed
        return options | {
            "security_protocol": f"SASL_{protocol}",
            "sasl_mechanism": self.credentials.mechanism,
            "sasl_plain_username": self.credentials.username,
            "sasl_plain_password": renewed[1] if renewed else self.credentials.password,
        }


async def _stop(client: Any) -> None:
    try:
        with translated():
            await (client.close() if isinstance(client, AIOKafkaAdminClient) else client.stop())
    except Unavailable as error:
        log.debug("connection closed with an error", reason=error.reason)
        if isinstance(client, AIOKafkaConsumer):
            # A consumer that was waiting to fetch again fails before it closes its connections. Nothing public closes
            # them then.
            await client._client.close()


@contextmanager
def translated() -> Iterator[None]:
    """Translates the errors of aiokafka inside the `with` block into Unavailable."""
    try:
        yield
    except TimeoutError as error:
        raise Unavailable("queue", "no response before the timeout") from error
    # uvloop raises RuntimeError when something is written to a connection that was closed a moment ago.
    except (KafkaError, OSError, RuntimeError) as error:
        raise Unavailable(
            "queue", str(error) if isinstance(error, KafkaError) else f"{type(error).__name__}: {error}"
        ) from error
    except asyncio.CancelledError:
        # aiokafka passes on the cancellation of its own tasks. That is an outage, unless somebody cancelled this very
        # task.
        task = asyncio.current_task()
        if task is None or task.cancelling():
            raise
        raise Unavailable("queue", "the connection was closed") from None


async def create_missing(admin: AIOKafkaAdminClient, cluster: Cluster) -> None:
    """Creates the topics that don't exist.

    Raises WrongConfiguration if Kafka doesn't allow it.
    """
    # Asking for a topic by its name would make some clusters create it, with a single partition.
    existing = await admin.list_topics()
    missing = [
        NewTopic(
            cluster.topic_of(queue), count, DEFAULT_REPLICATION, replica_assignments={}, topic_configs=CONFIGURATION
        )
        for queue, count in PARTITIONS.items()
        if cluster.topic_of(queue) not in existing
    ]
    if not missing:
        return
    results = (await admin.create_topics(missing)).topic_errors
    refused = {
        name: for_code(code)(*why) for name, code, *why in results if code not in (0, TopicAlreadyExistsError.errno)
    }
    for error in refused.values():
        if error.retriable:
            raise error
        raise WrongConfiguration(
            "KAFKA_TOPIC",
            f"Kafka refuses to create {', '.join(sorted(refused))} ({error}). "
            "Create these topics, and allow this account to read and write them",
        )


async def partitions_of(admin: AIOKafkaAdminClient, cluster: Cluster) -> list[TopicPartition]:
    """Returns the partitions of all topics.

    Raises aiokafka's error if a topic is missing.
    """
    topics = await admin.describe_topics([cluster.topic_of(queue) for queue in PARTITIONS])
    for topic in topics:
        if topic["error_code"]:
            raise for_code(topic["error_code"])(topic["topic"])
    return [TopicPartition(topic["topic"], each["partition"]) for topic in topics for each in topic["partitions"]]
