"""The route that says what became final or was deleted: as pages for those who poll, or as a stream.

https://html.spec.whatwg.org/multipage/server-sent-events.html describes streams.
"""

import asyncio
import time
from collections.abc import Callable, Coroutine, Mapping
from contextlib import AsyncExitStack
from functools import partial
from typing import Annotated, Any
from uuid import UUID

from fastapi import APIRouter, Query, Request, Response
from pydantic import BaseModel
from starlette.types import Receive, Scope, Send

from common.domain.accounts.principal import Principal
from common.domain.events.event import ALL_TYPES, DEFAULT_TYPES, EventType
from common.errors import EventsExpired, InvalidParameter, Unavailable
from common.observability.telemetry import EVENT_STREAMS, EVENTS_SENT
from common.usecases.describe_event import EventResource
from gateway.auth import CallerOrReader, bearer_of
from gateway.events.read_events import LONGEST_PAUSE_SECONDS, EventFeed, is_set_within, watch_api_key
from gateway.http.negotiation import EVENT_STREAM, wants_stream
from gateway.http.streaming import disconnected
from gateway.problems import DOCUMENTED
from gateway.responses.reading import NOT_CACHED, add_read
from gateway.state import InGateway

EVENTS = "/api/v1/events"
LAST_SEEN = "Last-Event-ID"
RESPONSES: dict[int | str, dict[str, Any]] = {
    200: {"description": "A stream without end, or a page", "content": {EVENT_STREAM: {"schema": {"type": "string"}}}}
}
After = Annotated[
    str | None,
    Query(
        description="`id` of the last event that you have, or `next` of a page", json_schema_extra={"format": "uuid"}
    ),
]
Types = Annotated[
    list[str] | None,
    Query(description=f"which events, separated by commas: {', '.join(ALL_TYPES)}; default: all but image.invalidated"),
]
# Keeps proxies from closing a quiet stream.
HEARTBEAT_SECONDS = 15.0
# What a stream holds of a page of its own while its client doesn't read.
PIECE_BYTES = 64 * 1024


class EventPage(BaseModel):
    """`next` is the position to go on from, even if there are no new events."""

    items: list[EventResource]
    next: UUID


def events_router() -> APIRouter:
    router = APIRouter(tags=["Events"], responses=DOCUMENTED)
    last_seen = {"name": LAST_SEEN, "in": "header", "schema": {"type": "string"}, "description": "as `after`"}
    add_read(
        router,
        EVENTS,
        read_events,
        response_model=EventPage,
        responses=RESPONSES,
        openapi_extra={"parameters": [last_seen]},
    )
    return router


async def read_events(
    caller: CallerOrReader, gateway: InGateway, request: Request, after: After = None, types: Types = None
) -> Response:
    """What became final or was deleted since the position, or from now on. Your images; \
with the role `admin`, everybody's.

    With `Accept: application/json`, a page of the events that there are now."""
    as_stream = wants_stream(request.headers)
    wanted = _types(types)
    async with AsyncExitStack() as opening:
        if as_stream:
            await opening.enter_async_context(gateway.limits.streams.slot(caller.payer))
        async with gateway.limits.reads.slot(caller.payer):
            position, events = await gateway.events.first_page(
                caller, _position(request.headers.get(LAST_SEEN) or after), wanted
            )
        if as_stream and request.method == "GET":
            headers = NOT_CACHED | {"X-Accel-Buffering": "no"}
            revoked = partial(watch_api_key, gateway.ports, bearer_of(request)) if caller.key_name else None
            return EventStream(gateway.events, caller, position, wanted, opening.pop_all(), headers, revoked)
    if as_stream:
        return Response(headers=NOT_CACHED, media_type=EVENT_STREAM)
    last = events[-1].id if events else position
    content = f'{{"items":[{",".join(event.text for event in events)}],"next":"{last}"}}'
    return Response(content, headers=NOT_CACHED, media_type="application/json")


def _position(text: str | None) -> UUID | None:
    """Parses a position in the feed, if one is given.

    Raises InvalidParameter.
    """
    if text is None:
        return None
    try:
        return UUID(text)
    except ValueError:
        raise InvalidParameter("after", "must be the id of an event, or next of a page") from None


def _types(lists: list[str] | None) -> frozenset[EventType]:
    """Reads the event types from lists that are separated by commas.

    Raises InvalidParameter.
    """
    if lists is None:
        return frozenset(DEFAULT_TYPES)
    names = {name.strip() for each in lists for name in each.split(",")}
    if not names <= set(ALL_TYPES):
        raise InvalidParameter("types", f"must be one or more of {', '.join(ALL_TYPES)}, separated by commas")
    return frozenset(map(EventType, names))


class EventStream(Response):
    """Sends the caller's events after a position.

    It goes on until the client disconnects, the token or key ends, or the gateway stops.
    """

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
        """Prepares the stream.

        `opening` is closed at the end.

        `revoked` returns when the caller's API key has stopped working.
        """
        super().__init__(headers=headers, media_type=EVENT_STREAM)
        del self.headers["Content-Length"]
        self._feed = feed
        self._caller = caller
        self._position = position
        self._opening = opening
        self._types = types
        self._revoked = revoked

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        started = time.perf_counter()
        with EVENT_STREAMS.track_inprogress():
            try:
                await send({"type": "http.response.start", "status": self.status_code, "headers": self.raw_headers})
                # A reader that loses the connection before its first event goes on from here. Without data, this is no
                # event.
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
