"""Event streams (https://html.spec.whatwg.org/multipage/server-sent-events.html)."""

import asyncio
import time
from collections.abc import Callable, Coroutine, Mapping
from contextlib import AsyncExitStack
from uuid import UUID

from fastapi import Response
from starlette.types import Receive, Scope, Send

from common.domain.event import EventType
from common.domain.principal import Principal
from common.errors import EventsExpired, Unavailable
from common.observability.telemetry import EVENT_STREAMS, EVENTS_SENT
from gateway.events.follow_events import LONGEST_PAUSE_SECONDS, EventFeed, is_set_within
from gateway.http.negotiation import EVENT_STREAM
from gateway.http.streaming import disconnected

# Keeps proxies from closing a quiet stream.
HEARTBEAT_SECONDS = 15.0
# What a stream holds of a page of its own while its client doesn't read.
PIECE_BYTES = 64 * 1024


class EventStream(Response):
    """Sends the caller's events after a position, until the client disconnects, the token or key ends, or the gateway stops."""

    def __init__(
        self,
        feed: EventFeed,
        caller: Principal,
        position: UUID,
        types: frozenset[EventType],
        opening: AsyncExitStack,
        headers: Mapping[str, str],
        revoked: Callable[[], Coroutine[None, None, None]] | None = None,
    ) -> None:
        """`opening` is closed at the end. `revoked` returns when the caller's API key has stopped working."""
        super().__init__(headers=headers, media_type=EVENT_STREAM)
        del self.headers["Content-Length"]
        self._feed, self._caller, self._position, self._opening = feed, caller, position, opening
        self._types, self._revoked = types, revoked

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        started = time.perf_counter()
        with EVENT_STREAMS.track_inprogress():
            try:
                await send({"type": "http.response.start", "status": self.status_code, "headers": self.raw_headers})
                # A reader that loses the connection before its first event goes on from here. Without data, this is no event.
                await _send_pieces(send, f"id: {self._position}\n\n".encode())
                await self._send_events(receive, send)
                await send({"type": "http.response.body", "body": b""})
            finally:
                # Metrics of response times leave this out.
                scope["state"]["waited_seconds"] = time.perf_counter() - started
                await self._opening.aclose()

    async def _send_events(self, receive: Receive, send: Send) -> None:
        ends = [asyncio.create_task(disconnected(receive)), asyncio.create_task(self._feed.stopping.wait())]
        if self._revoked:
            ends.append(asyncio.create_task(self._revoked()))
        try:
            with self._feed.following(self._caller) as woken:
                for end in ends:
                    end.add_done_callback(lambda _: woken.set())
                woken.set()
                while not any(end.done() for end in ends) and (left := self._caller.expires_at - time.time()) > 0:
                    if await is_set_within(woken, min(left, HEARTBEAT_SECONDS)):
                        woken.clear()
                        await _send_pieces(send, await self._next(woken))
                    else:
                        await _send_pieces(send, b":\n\n")
        except EventsExpired:
            return  # The client gets the error when it reconnects with this position.
        finally:
            for end in ends:
                end.cancel()
            await asyncio.wait(ends)

    async def _next(self, woken: asyncio.Event) -> bytes:
        try:
            page = await self._feed.after(self._caller, self._position, self._types)
        except Unavailable:
            asyncio.get_running_loop().call_later(LONGEST_PAUSE_SECONDS, woken.set)
            return b""
        if page is None:
            return b""
        if page.count > 1:
            # The page may have been full. One event alone never fills it.
            woken.set()
        self._position = page.last
        EVENTS_SENT.inc(page.count)
        return page.text


async def _send_pieces(send: Send, text: bytes) -> None:
    for start in range(0, len(text), PIECE_BYTES):
        await send({"type": "http.response.body", "body": text[start : start + PIECE_BYTES], "more_body": True})
        # Neither reading a shared page nor sending has to wait, so other tasks might never run.
        await asyncio.sleep(0)
