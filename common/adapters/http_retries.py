"""Repeats requests to a store or an origin, within a budget.

Only for requests that are harmless if they arrive twice.

aiohttp reuses no connection that was idle for 15 seconds, so a NAT has no time to forget one.
"""

import asyncio
import random
from collections.abc import Callable, Collection, Coroutine
from functools import partial
from http import HTTPStatus
from typing import Any

from aiohttp import ClientConnectionError, ClientResponse, ClientSession, ClientSSLError

from common.adapters.hedging import hedge

MAX_RETRIES = 3
BACKOFF_SECONDS = 0.1
JITTER_SECONDS = 0.15
# A retry costs one token. The budget suffices for all open connections to break at once, and five good responses earn a
# token.
MAX_TOKENS = 100.0
TOKENS_PER_RESPONSE = 0.2
# After so many failures in a row, a request gets one retry at most.
OUTAGE_FAILURES = 8


def pause_seconds(retries: int) -> float:
    """Returns the pause before the next retry, after so many.

    The pauses add up to about a second at most.
    """
    return (retries and BACKOFF_SECONDS * 2.0**retries) + random.uniform(0, JITTER_SECONDS)  # noqa: S311 - no secret


class HttpRetries:
    def __init__(
        self, session: ClientSession, busy: Collection[int], hedge_within_seconds: float | None = None
    ) -> None:
        """Takes over the session's retries.

        `busy`: the statuses to retry. `hedge_within_seconds`: the caller's time limit, if reads are to be hedged.
        """
        # aiohttp's own retry has no budget, takes another old connection, and has no public switch.
        session._retry_connection = False
        self._session = session
        self._busy = busy
        self._hedge_within_seconds = hedge_within_seconds
        self._tokens = MAX_TOKENS
        self._failures = 0

    async def request(self, send: Callable[[bool], Coroutine[Any, Any, ClientResponse]]) -> ClientResponse:
        """Returns the last response, or raises the last error.

        `send` is told whether a timeout would be final.
        """
        retries = 0
        was_silent = False
        while True:
            try:
                response = await self._attempt(partial(send, was_silent or not self._may_retry(retries)))
            except (ClientConnectionError, TimeoutError) as error:
                self._failures += 1
                self._drop_idle()
                if was_silent or isinstance(error, ClientSSLError) or not self._spend(retries):
                    raise
                was_silent = isinstance(error, TimeoutError)
            else:
                if response.status not in self._busy:
                    self._tokens = min(MAX_TOKENS, self._tokens + TOKENS_PER_RESPONSE)
                    self._failures = 0
                    return response
                self._failures += 1
                if not self._spend(retries):
                    return response
                response.release()
            await asyncio.sleep(pause_seconds(retries))
            retries += 1

    def reconnect(self) -> bool:
        """Drops the idle connections after a bad one, and returns whether the budget has paid for another request."""
        self._drop_idle()
        return self._spend(0)

    async def _attempt(self, send: Callable[[], Coroutine[Any, Any, ClientResponse]]) -> ClientResponse:
        # On a new connection, silence means that the server is slow.
        if self._hedge_within_seconds is None or not self._idle():
            return await send()
        return await hedge(
            send,
            self._hedge_within_seconds,
            self.reconnect,
            lambda each: each.ok or each.status == HTTPStatus.NOT_FOUND,
            ClientResponse.close,
        )

    def _may_retry(self, retries: int) -> bool:
        return self._tokens >= 1 and retries < (MAX_RETRIES if self._failures < OUTAGE_FAILURES else 1)

    def _spend(self, retries: int) -> bool:
        if is_allowed := self._may_retry(retries):
            self._tokens -= 1
        return is_allowed

    def _drop_idle(self) -> None:
        for transport in self._idle():
            transport.abort()

    def _idle(self) -> list[asyncio.Transport]:
        """Returns the idle connections.

        aiohttp's public interface can only close them together with those in use.
        """
        pools = self._session.connector._conns.values() if self._session.connector else ()
        return [each.transport for pool in pools for each, _ in pool if each.transport and each.is_connected()]
