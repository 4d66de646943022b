"""Opens a session with RabbitMQ: a connection to one node, with a channel.

What it guarantees:

- `open_session` returns a session whose exchanges and queues exist, or fails and leaves nothing open.
- A silent node delays the attempt on the next one by half a second only.
- Inside `translated()`, every failure of the connection is raised as Unavailable.

A lost session isn't restored: its user opens another one. aio-pika's robust connections reconnect by themselves, but
they make a publisher wait for as long as the broker is unavailable, and an upload must not wait that long.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from functools import partial

import aiormq
from aio_pika import Connection, Message
from aio_pika.abc import AbstractChannel
from aio_pika.exceptions import CONNECTION_EXCEPTIONS
from aiormq.exceptions import AuthenticationError, ChannelAccessRefused, InvalidFrameError, ProbableAuthenticationError
from yarl import URL

from common.adapters import addresses
from common.adapters.rabbitmq.broker_address import BrokerAddress
from common.adapters.rabbitmq.lenient_decoding import accept_any_properties
from common.adapters.rabbitmq.topology import declare
from common.domain.diagnosis import Diagnosis
from common.errors import Unavailable
from common.observability.telemetry import log

# The longest that a caller waits for a connection to close.
CLOSE_SECONDS = 5.0
# A node or a queue that takes longer to respond to a check counts as lost.
CHECK_SECONDS = 5.0
# If a login takes longer, the next address is tried at the same time.
LOGIN_SECONDS = 0.5


async def open_session(broker: BrokerAddress, name: str, time_limit_seconds: float) -> Session:
    """Connects to a node, then declares or checks the exchanges and queues.

    RabbitMQ's console lists the connection under `name`. Raises Unavailable or WrongConfiguration.
    """
    accept_any_properties()
    deadline = asyncio.get_running_loop().time() + time_limit_seconds
    with translated():
        async with asyncio.timeout_at(deadline):
            node = await _Connector(broker, name).connect()

    try:
        with translated():
            async with asyncio.timeout_at(deadline):
                await declare(node.connection, passive=not broker.declares)
                channel = await node.connection.channel(on_return_raises=True)
    except BaseException:
        broker.try_last(node.url, node.ip)
        await _close(node.connection)
        raise

    # Only now is the node known to work: one that is cut off from its cluster may still accept a login.
    broker.try_first(node.url, node.ip)
    # A session is usually closed because it has failed, so the next one should prefer another node.
    return Session(node.connection, channel, on_close=lambda: broker.try_last(node.url, node.ip))


class Session:
    """An open connection to one node, with its channel for messages."""

    def __init__(self, connection: Connection, channel: AbstractChannel, on_close: Callable[[], None]) -> None:
        self._on_close = on_close
        self._connection = connection
        self.channel = channel
        self._inspection_channel: aiormq.abc.AbstractChannel | None = None
        self._inspection_lock = asyncio.Lock()
        self._unreadable_queues: set[str] = set()

    async def publish(self, exchange: str, routing_key: str, message: Message) -> None:
        """Publishes a mandatory message, and waits for the broker's confirmation.

        The broker returns a mandatory message that no queue takes, instead of discarding it.

        This calls aiormq, the library underneath aio-pika, because aio-pika's `Exchange.publish` would first wait for
        the socket, under a lock that all publishers share.
        """
        channel = await self.channel.get_underlay_channel()
        await channel.basic_publish(  # type: ignore[call-arg]  # the abstract class lacks `wait`
            message.body,
            exchange=exchange,
            routing_key=routing_key,
            properties=message.properties,
            mandatory=True,
            wait=False,
        )

    @property
    def is_open(self) -> bool:
        return self._connection.connected.is_set() and not self.channel.is_closed

    async def is_blocked(self) -> bool:
        """Returns whether the broker has said that it takes no messages now, because its memory or disk runs low.

        aio-pika's `ready` waits while that is so. A timeout of zero turns the wait into an immediate result.
        """
        if self._connection.transport is None:
            return False
        try:
            async with asyncio.timeout(0):
                await self._connection.transport.ready()
        except TimeoutError:
            return True
        return False

    async def depths(self, queues: Sequence[str]) -> list[int]:
        """Returns the number of messages in each queue."""
        async with self._inspect() as channel:
            return [await _count_messages(channel, name) for name in queues]

    async def check(self, queues: Sequence[str]) -> None:
        """Checks that the node responds, and that each queue can be used. Raises Unavailable."""
        name = None
        try:
            with translated():
                async with asyncio.timeout(CHECK_SECONDS):
                    for name in queues:
                        await self._check_queue(name)
        except Unavailable as error:
            reason = f"{name} can't be used: are its nodes running? ({error.reason:.200})"
            raise Unavailable("queue", reason, diagnosis=Diagnosis.QUEUE_WITHOUT_NODES) from error

    async def close(self) -> None:
        self._on_close()
        await _close(self._connection)

    async def _check_queue(self, name: str) -> None:
        """Checks that a queue has a leader.

        RabbitMQ describes a quorum queue without a leader as empty, and tells its consumers nothing. So this asks an
        empty queue for a message, which only succeeds while most of the queue's nodes are running.
        """
        try:
            async with self._inspect() as channel:
                depth = await _count_messages(channel, name)
                if depth > 0 or name in self._unreadable_queues:
                    return

                message = await channel.basic_get(name)
                if message.delivery_tag:  # a message has arrived since the count
                    await channel.basic_nack(message.delivery_tag, requeue=True)
        except ChannelAccessRefused:
            # This user may only publish. Don't ask again, because each refusal closes the channel.
            self._unreadable_queues.add(name)

    @asynccontextmanager
    async def _inspect(self) -> AsyncIterator[aiormq.abc.AbstractChannel]:
        """Yields the channel for inspecting queues, to one caller at a time.

        It isn't the channel for messages, because the broker closes a channel that asks for a missing queue. It comes
        from aiormq, because aio-pika keeps every closed channel in memory for as long as its connection.
        """
        async with self._inspection_lock:
            channel = self._inspection_channel
            self._inspection_channel = None
            if channel is None or channel.is_closed:
                message_channel = await self.channel.get_underlay_channel()
                channel = await message_channel.connection.channel(publisher_confirms=False)

            try:
                yield channel
            except BaseException:
                # A late response would reach the next caller, or leave a message unacknowledged on this channel.
                await channel.close()
                raise
            self._inspection_channel = channel


async def _count_messages(channel: aiormq.abc.AbstractChannel, queue: str) -> int:
    description = await channel.queue_declare(queue, passive=True)
    return description.message_count or 0


@dataclass(frozen=True, slots=True)
class _ConnectedNode:
    url: URL
    ip: str
    connection: Connection


class _Connector:
    """Connects to the first node that accepts the login.

    A broker may have several nodes, and a node several IP addresses. `addresses.race` starts an attempt on each, one
    after another, and returns the first that succeeds.
    """

    def __init__(self, broker: BrokerAddress, connection_name: str) -> None:
        self._broker = broker
        self._connection_name = connection_name

    async def connect(self) -> _ConnectedNode:
        urls = sorted(self._broker.urls, key=self._broker.rank)
        return await addresses.race(urls, self._try_node, _close_unused, head_start_seconds=LOGIN_SECONDS)

    async def _try_node(self, url: URL) -> _ConnectedNode:
        ips = await addresses.look_up(url.host or "", url.port or 0)
        ips = sorted(ips, key=self._broker.rank)
        try_address = partial(self._try_address, url)
        return await addresses.race(ips, try_address, _close_unused, head_start_seconds=LOGIN_SECONDS)

    async def _try_address(self, url: URL, ip: str) -> _ConnectedNode:
        """Logs in. Repeats a refused login once if a secret manager has written new credentials meanwhile."""
        login = self._broker.logins[url]
        return await login.attempt(lambda: self._log_in(url, ip), _is_refused_login)

    async def _log_in(self, url: URL, ip: str) -> _ConnectedNode:
        """Connects and logs in. Raises OSError if the address can't be reached, and otherwise Unavailable.

        `addresses.race` tells them apart: if all nodes fail, it reports a wrong password rather than a network error.
        """
        connection = self._build_connection(url, ip)
        with translated():
            try:
                await connection.connect()
                return _ConnectedNode(url, ip, connection)
            except BaseException as error:
                # Otherwise the garbage collector would close it, perhaps in a thread without an event loop.
                await connection.close()
                cause = error.__cause__
                is_network_error = isinstance(error, OSError)
                if not (is_network_error and isinstance(cause, OSError)):
                    raise
        raise cause  # outside the block, so that it stays an OSError

    def _build_connection(self, url: URL, ip: str) -> Connection:
        target = url.with_host(ip)
        renewed_credentials = self._broker.logins[url].renewed
        if renewed_credentials:
            user, password = renewed_credentials
            target = target.with_user(user).with_password(password)

        connection = Connection(target, client_properties={"connection_name": self._connection_name})
        if url.scheme == "amqps":
            # The certificate names the host, not its IP address.
            connection.kwargs["server_hostname"] = url.host
        return connection


def _is_refused_login(error: Exception) -> bool:
    return isinstance(error.__cause__, AuthenticationError | ProbableAuthenticationError)


def _close_unused(node: _ConnectedNode) -> asyncio.Task[None]:
    """Closes a connection in the background, because another attempt was faster."""
    return asyncio.create_task(_close(node.connection))


async def _close(connection: Connection) -> None:
    """Closes a connection, and waits up to CLOSE_SECONDS for that.

    After that time the closing goes on in the background. It must not be cancelled halfway, or it would never end.
    """

    async def close() -> None:
        try:
            with translated():
                await connection.close()
        except Unavailable as error:
            log.debug("connection closed with an error", reason=error.reason)

    await asyncio.wait([asyncio.create_task(close())], timeout=CLOSE_SECONDS)


@contextmanager
def translated() -> Iterator[None]:
    """Translates the errors of aio-pika inside the `with` block into Unavailable."""
    try:
        yield
    except TimeoutError as error:
        raise Unavailable("queue", "no response before the timeout") from error
    except InvalidFrameError as error:
        # aiormq raises this, without the broker's reason, if the broker refuses the virtual host.
        reason = "the broker refused the connection: is the virtual host wrong?"
        raise Unavailable("queue", reason, diagnosis=Diagnosis.WRONG_VIRTUAL_HOST) from error
    except CONNECTION_EXCEPTIONS as error:
        raise Unavailable("queue", f"{type(error).__name__}: {error}") from error
    except asyncio.CancelledError:
        # When a connection closes, aiormq cancels the calls that wait on it. That is an outage, unless this task itself
        # is being cancelled.
        task = asyncio.current_task()
        if task is None or task.cancelling():
            raise
        raise Unavailable("queue", "the connection was closed") from None
    except Exception as error:
        # If the connection closed without an error, aiormq raises a bare Exception instead.
        if type(error) is not Exception:
            raise
        raise Unavailable("queue", "the connection was closed") from None
