"""The client of Redis that the cache, the notifier and the rate limiter share."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

from redis.asyncio import Connection, Redis
from redis.asyncio.sentinel import MasterNotFoundError
from redis.exceptions import MasterDownError, NoScriptError, ReadOnlyError, RedisError, ResponseError

from common.adapters.redis.cluster_mode import CLUSTER_MODE, shows_cluster_mode
from common.adapters.redis.connections import RedisServers, SentinelError
from common.domain.diagnosis import Diagnosis
from common.errors import Unavailable

SERVICE = "cache"
# A command waits this many iterations of the event loop for others. On an idle loop, an iteration takes microseconds.
BATCH_ITERATIONS = 2
# How long no command is sent after Redis could not be reached.
PAUSE_SECONDS = 1.0
# OSError includes TimeoutError. uvloop raises RuntimeError when something is written to a connection that was closed a
# moment ago.
CONNECTION_ERRORS = (RedisError, OSError, RuntimeError)
# Running these twice is harmless. A script may count, or take something from a queue.
REPEATABLE = {"EXISTS", "GET", "GETRANGE", "SET", "PUBLISH", "XADD", "XGROUP CREATE"}
# A command's words, and the options for parsing its response.
Command = tuple[tuple[Any, ...], dict[str, Any]]


class RedisClient(Redis):
    """A client that raises Unavailable for every failure.

    A round trip may take `timeout_seconds`.

    The first failure may concern only the old connections. So they are replaced, and REPEATABLE commands are sent once
    more, with half the time.

    After any other failure it raises at once for a while, so that requests don't each wait for a Redis that is
    unavailable.

    A failover turns the primary into a replica, and leaves its connections open. So when a server responds as a
    replica, the client closes all connections. New ones look up the address again. It does the same when the sentinels
    name another primary.
    """

    def __init__(
        self, url: str, timeout_seconds: float, ca_file: Path | None = None, *, service: str = SERVICE
    ) -> None:
        """Connects with the first command.

        Raises WrongConfiguration. `ca_file`: see common/runtime/connections.py. `service`:
        the role that errors name.
        """
        super().__init__(connection_pool=RedisServers(url, ca_file).primary(self._drop_connections))
        self._service = service
        self._timeout_seconds = timeout_seconds
        # On the event loop's clock; 0 while Redis responds.
        self._paused_until = 0.0
        self._unsent: list[Command] = []
        self._round_trip: asyncio.Task[list[Any]]
        # Stays checked out between round trips: the pool's locks and counters cost as much CPU time as a round trip.
        self._cached: Connection | None = None
        # The connections that have responded since the last failure, and those that must connect again before their
        # next use.
        self._working: set[Connection] = set()
        self._stale: set[Connection] = set()
        self._ended_by_failover: set[asyncio.Timeout] = set()
        self._is_closed = False

    async def aclose(self, close_connection_pool: bool | None = None) -> None:
        """Closes the connections. A round trip that outlives its callers closes its own when it ends."""
        self._is_closed = True
        await super().aclose(close_connection_pool)

    @asynccontextmanager
    async def until_failover(self) -> AsyncIterator[None]:
        """Ends the block with TimeoutError when the client notices a failover.

        A subscription gets no error that would tell it.
        """
        async with asyncio.timeout(None) as limit:
            self._ended_by_failover.add(limit)
            try:
                yield
            finally:
                self._ended_by_failover.discard(limit)

    async def execute_command(self, *command: Any, **options: Any) -> Any:
        """Sends a command together with others that come at about the same time.

        Most of what a command costs a busy gateway is the round trip, which these share.
        """
        if asyncio.get_running_loop().time() < self._paused_until:
            raise Unavailable(self._service, "Redis failed a moment ago")
        if not self._unsent:
            self._round_trip = asyncio.create_task(self._send())
        position = len(self._unsent)
        self._unsent.append((command, options))
        # If one caller is cancelled, the commands of the others go on.
        response = (await asyncio.shield(self._round_trip))[position]
        if isinstance(response, NoScriptError):
            # The SDK handles this one: it loads the script.
            raise response
        if isinstance(response, Exception):
            raise _outage(self._service, response) from response
        return response

    async def _send(self) -> list[Any]:
        """Returns the response to each command, or the exception that it ended with."""
        for _ in range(BATCH_ITERATIONS):
            await asyncio.sleep(0)
        commands = self._unsent
        self._unsent = []
        now = asyncio.get_running_loop().time
        if self._paused_until:
            # The pause is over, and these commands find out whether Redis is back. Others don't wait for that.
            self._paused_until = now() + self._timeout_seconds
        return await self._attempt(commands, self._timeout_seconds, may_repeat=bool(self._working))

    async def _attempt(self, commands: list[Command], seconds: float, *, may_repeat: bool = False) -> list[Any]:
        now = asyncio.get_running_loop().time
        try:
            async with asyncio.timeout(seconds):
                responses = await self._exchange(commands)
        except CONNECTION_ERRORS as error:
            self._stale |= self._working
            self._working.clear()
            if may_repeat and not self._paused_until:
                again = [(words, options) for words, options in commands if words[0] in REPEATABLE]
                repeated = iter(await self._attempt(again, seconds / 2) if again else [])
                return [next(repeated) if words[0] in REPEATABLE else error for words, _ in commands]
            self._paused_until = now() + PAUSE_SECONDS
            return [error] * len(commands)
        if any(isinstance(response, ReadOnlyError | MasterDownError) for response in responses):
            # The address may lead to the replica for a while yet. Without the pause, each write would connect anew.
            self._paused_until = now() + PAUSE_SECONDS
            await self._drop_connections()
        else:
            self._paused_until = 0.0
        return responses

    async def _exchange(self, commands: list[Command]) -> list[Any]:
        """Sends the commands in one write.

        Returns the response to each, or the error that the server responded with.
        """
        cached = self._cached
        self._cached = None
        # the SDK's gap
        connection = cached or await self.connection_pool.get_connection()  # type: ignore[no-untyped-call]
        responses = []
        try:
            if connection in self._stale:
                self._stale.remove(connection)
                await connection.disconnect(nowait=True)
            if cached or not connection.is_connected:
                await self.connection_pool.ensure_connection(connection)
            await connection.send_packed_command(connection.pack_commands([command for command, _ in commands]))
            for command, options in commands:
                try:
                    responses.append(await self.parse_response(connection, command[0], **options))
                except ResponseError as error:
                    responses.append(error)
        except BaseException:
            self._working.discard(connection)
            self._stale.discard(connection)
            # The next commands must not get responses that are still on their way.
            try:
                await connection.disconnect(nowait=True)
            finally:
                await self.connection_pool.release(connection)
            raise
        if self._is_closed:
            await connection.disconnect(nowait=True)
        self._working.add(connection)
        if self._cached is None and not connection.should_reconnect():
            self._cached = connection
        else:
            await self.connection_pool.release(connection)
        return responses

    async def _drop_connections(self) -> None:
        """A connection that is in use closes when its round trip ends."""
        while self._ended_by_failover:
            self._ended_by_failover.pop().reschedule(0)
        # the SDK's gap
        await self.connection_pool.update_active_connections_for_reconnect()  # type: ignore[no-untyped-call]
        with suppress(*CONNECTION_ERRORS):
            async with asyncio.timeout(self._timeout_seconds):
                cached = self._cached
                self._cached = None
                if cached:
                    await self.connection_pool.release(cached)
                await self.connection_pool.disconnect(inuse_connections=False)


def _outage(service: str, error: Exception) -> Unavailable:
    if shows_cluster_mode(error):
        return Unavailable(service, CLUSTER_MODE, diagnosis=Diagnosis.REDIS_CLUSTER)
    reason = f"{type(error).__name__}: {str(error) or 'no response in time'}"
    cause = error.__cause__ or error  # the SDK wraps the errors of a connect
    if isinstance(cause, MasterNotFoundError):
        return Unavailable(service, reason, diagnosis=Diagnosis.NO_PRIMARY)
    return Unavailable(service, reason, diagnosis=cause.diagnosis if isinstance(cause, SentinelError) else None)
