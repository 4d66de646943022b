"""A connection to RabbitMQ with one channel, and the translation of aio-pika's errors.

A lost connection isn't restored; its user opens another one. aio-pika's robust connections reconnect by themselves, but
then a publisher waits without a limit while the broker is unavailable, and an upload must not.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import aiormq
from aio_pika import Connection, Message
from aio_pika.abc import AbstractChannel
from aio_pika.connection import make_url
from aio_pika.exceptions import CONNECTION_EXCEPTIONS
from aiormq.exceptions import AuthenticationError, ChannelAccessRefused, InvalidFrameError, ProbableAuthenticationError
from yarl import URL

from common.adapters import addresses
from common.adapters.rabbitmq.lenient_decoding import accept_any_properties
from common.adapters.rabbitmq.topology import declare
from common.domain.diagnosis import Diagnosis
from common.errors import Unavailable, WrongConfiguration
from common.observability.telemetry import log
from common.runtime.amqp_urls import node_urls
from common.runtime.logins import Account, Login, account_in

# Without a response the client closes the connection after 3 * (this + 1) seconds, and the broker after two heartbeats.
HEARTBEAT_SECONDS = 5
CLOSE_SECONDS = 5.0
# A node or a queue that takes longer to respond to a check counts as lost.
CHECK_SECONDS = 5.0
# If a login takes longer, the next address is tried beside it.
LOGIN_SECONDS = 0.5
# The parameters of a URL that name the trusted certificates.
CERTIFICATE_PARAMETERS = {"cafile", "capath", "cadata"}
# The SDK ignores all parameters but these.
TLS_PARAMETERS = CERTIFICATE_PARAMETERS | {"certfile", "keyfile", "no_verify_ssl"}
OTHER_PARAMETERS = {"auth", "heartbeat"}
# The SDK would pass these to the event loop, and uvloop refuses them.
ADDRESS_PARAMETERS = {"happy_eyeballs_delay", "interleave"}


@dataclass(frozen=True, slots=True)
class BrokerAddress:
    """Where the broker is, and which node to try first.

    `urls`: one for each node. `declares`: whether this program declares the exchanges and queues, or an operator has.
    """

    urls: list[URL]
    logins: dict[URL, Login]
    declares: bool = True
    _ranks: dict[URL | str, float] = field(default_factory=dict)

    def rank(self, url_or_ip: URL | str) -> float:
        """Sorts the node that worked last to the front, and the one that failed last to the end.

        A node that is cut off from its cluster may accept connections, so connecting alone doesn't earn it the first
        place.
        """
        return self._ranks.get(url_or_ip, 0)

    def record(self, url: URL, ip: str, *, works: bool) -> None:
        self._ranks[url] = self._ranks[ip] = -time.monotonic() if works else time.monotonic()


def broker_at(text: str, ca_file: Path | None = None, *, declares: bool = True) -> BrokerAddress:
    """Reads the broker's URL.

    `ca_file`: see common/runtime/connections.py. Raises WrongConfiguration.
    """
    urls = [_node_at(each, ca_file) for each in node_urls(text)]
    return BrokerAddress(
        urls, {url: Login(text, parse=partial(_account_of, node)) for node, url in enumerate(urls)}, declares
    )


def _account_of(node: int, text: str) -> Account:
    """Each node may have its own account.

    If the text has fewer nodes by now, the last one's counts.
    """
    urls = node_urls(text)
    return account_in(urls[min(node, len(urls) - 1)])


def _refuses_login(error: Exception) -> bool:
    return isinstance(error.__cause__, AuthenticationError | ProbableAuthenticationError)


def _node_at(text: str, ca_file: Path | None) -> URL:
    try:
        url = make_url(text, heartbeat=HEARTBEAT_SECONDS)
    except ValueError as error:
        raise WrongConfiguration("RABBITMQ_URL", f"is not a URL: {error}") from None
    if not url.host:
        raise WrongConfiguration("RABBITMQ_URL", "names no host")
    for name, value in URL(text).query.items():
        if value and (reason := _why_ignored(name, value, url.scheme)):
            log.warning("a parameter of RABBITMQ_URL has no effect", parameter=name, reason=reason)
    if url.scheme == "amqps" and ca_file is not None and not CERTIFICATE_PARAMETERS & url.query.keys():
        url = url.update_query(cafile=str(ca_file))
    return url.without_query_params(*ADDRESS_PARAMETERS)


def _why_ignored(parameter: str, value: str, scheme: str) -> str | None:
    if parameter == "heartbeat" and value != str(HEARTBEAT_SECONDS):
        return f"it is always {HEARTBEAT_SECONDS} seconds, so that workers soon notice a silent broker"
    if parameter in ADDRESS_PARAMETERS:
        return "all addresses of a name are always tried"
    if parameter in TLS_PARAMETERS:
        return None if scheme == "amqps" else "it needs amqps://"
    return None if parameter in OTHER_PARAMETERS else "it isn't supported"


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
        # aiormq cancels what waits on a connection that closes. That is an outage, unless somebody cancelled this very
        # task.
        task = asyncio.current_task()
        if task is None or task.cancelling():
            raise
        raise Unavailable("queue", "the connection was closed") from None
    except Exception as error:
        # If the connection closed without an error, aiormq raises a bare Exception instead.
        if type(error) is not Exception:
            raise
        raise Unavailable("queue", "the connection was closed") from None


class Session:
    """An open connection and its channel."""

    def __init__(self, connection: Connection, channel: AbstractChannel, on_close: Callable[[], None]) -> None:
        self._on_close = on_close
        self._connection = connection
        self.channel = channel
        self._question_channel: aiormq.abc.AbstractChannel | None = None
        self._question_lock = asyncio.Lock()
        self._unreadable: set[str] = set()

    @property
    def is_open(self) -> bool:
        return self._connection.connected.is_set() and not self.channel.is_closed

    async def is_blocked(self) -> bool:
        """Returns whether the broker has said that it takes no messages now, because its memory or disk runs low.

        Doesn't wait.
        """
        if self._connection.transport is None:
            return False
        try:
            async with asyncio.timeout(0):
                await self._connection.transport.ready()
        except TimeoutError:
            return True
        return False

    async def publish(self, exchange: str, routing_key: str, message: Message) -> None:
        """Publishes a mandatory message, and waits for the broker's confirmation.

        aio-pika's `Exchange.publish` would first wait for the socket, under a lock that all publishers share.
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

    async def depths(self, queues: Sequence[str]) -> list[int]:
        """Returns the number of messages in each queue."""
        async with self._asking() as channel:
            return [(await channel.queue_declare(name, passive=True)).message_count or 0 for name in queues]

    async def check(self, queues: Sequence[str]) -> None:
        """Checks that the node responds, and that each queue can be used.

        Raises Unavailable.

        RabbitMQ describes a quorum queue without a leader as empty, and tells its consumers nothing. So this asks each
        empty queue for a message, which only succeeds with most of its members.
        """
        suspect = None
        try:
            with translated():
                async with asyncio.timeout(CHECK_SECONDS):
                    for suspect in queues:
                        await self._check_queue(suspect)
        except Unavailable as error:
            reason = f"{suspect} can't be used: are its nodes running? ({error.reason:.200})"
            raise Unavailable("queue", reason, diagnosis=Diagnosis.QUEUE_WITHOUT_NODES) from error

    async def _check_queue(self, name: str) -> None:
        try:
            async with self._asking() as channel:
                if (await channel.queue_declare(name, passive=True)).message_count or name in self._unreadable:
                    return
                if tag := (await channel.basic_get(name)).delivery_tag:
                    await channel.basic_nack(tag, requeue=True)
        except ChannelAccessRefused:  # this account only publishes, and each refusal closes the channel
            self._unreadable.add(name)

    @asynccontextmanager
    async def _asking(self) -> AsyncIterator[aiormq.abc.AbstractChannel]:
        """Lends the channel for questions about queues.

        It is a second one, because asking for a missing queue closes it.

        It is aiormq's own, because aio-pika keeps every closed channel in memory for as long as its connection.
        """
        async with self._question_lock:
            channel = self._question_channel
            self._question_channel = None
            if channel is None or channel.is_closed:
                connection = (await self.channel.get_underlay_channel()).connection
                channel = await connection.channel(publisher_confirms=False)
            try:
                yield channel
            except BaseException:
                await channel.close()  # a late response would reach the next question, or hold a message back
                raise
            self._question_channel = channel

    async def close(self) -> None:
        self._on_close()
        await _close(self._connection)


async def open_session(broker: BrokerAddress, name: str, time_limit_seconds: float) -> Session:
    """Connects, then declares or checks the exchanges and queues.

    RabbitMQ's console shows `name`.

    Leaves nothing open if it fails. Raises Unavailable or WrongConfiguration.
    """
    accept_any_properties()
    deadline = asyncio.get_running_loop().time() + time_limit_seconds
    with translated():
        async with asyncio.timeout_at(deadline):
            url, ip, connection = await _connect_to_any(broker, name)
    try_others_first = partial(broker.record, url, ip, works=False)
    try:
        with translated():
            async with asyncio.timeout_at(deadline):
                await declare(connection, passive=not broker.declares)
                channel = await connection.channel(on_return_raises=True)
    except BaseException:
        try_others_first()
        await _close(connection)
        raise
    broker.record(url, ip, works=True)
    return Session(connection, channel, try_others_first)


async def _connect_to_any(broker: BrokerAddress, name: str) -> tuple[URL, str, Connection]:
    """Returns the first connection on which the login succeeds, with its node's URL and address."""

    async def try_address(url: URL, ip: str) -> tuple[URL, str, Connection]:
        return await broker.logins[url].attempt(partial(log_in, url, ip), _refuses_login)

    async def log_in(url: URL, ip: str) -> tuple[URL, str, Connection]:
        target = url.with_host(ip)
        if account := broker.logins[url].renewed:
            target = target.with_user(account[0]).with_password(account[1])
        connection = Connection(target, client_properties={"connection_name": name})
        if url.scheme == "amqps":
            connection.kwargs["server_hostname"] = url.host
        with translated():
            try:
                await connection.connect()
                return url, ip, connection
            except BaseException as error:
                # otherwise its finalizer tries that, perhaps in a thread without an event loop
                await connection.close()
                if not (isinstance(error, OSError) and isinstance(cause := error.__cause__, OSError)):
                    raise
        # Left untranslated, so that `race` rather reports another node's refusal, such as of the password.
        raise cause

    def discard(late: tuple[URL, str, Connection]) -> object:
        return asyncio.create_task(_close(late[2]))

    async def try_node(url: URL) -> tuple[URL, str, Connection]:
        ips = await addresses.look_up(url.host or "", url.port or 0)
        return await addresses.race(
            sorted(ips, key=broker.rank), partial(try_address, url), discard, head_start_seconds=LOGIN_SECONDS
        )

    return await addresses.race(
        sorted(broker.urls, key=broker.rank), try_node, discard, head_start_seconds=LOGIN_SECONDS
    )


async def _close(connection: Connection) -> None:
    """Waits for a limited time.

    The close itself goes on in a task: one that is cancelled halfway never ends.
    """

    async def close() -> None:
        try:
            with translated():
                await connection.close()
        except Unavailable as error:
            log.debug("connection closed with an error", reason=error.reason)

    await asyncio.wait([asyncio.create_task(close())], timeout=CLOSE_SECONDS)
