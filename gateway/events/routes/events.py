"""The route that says what became final or was deleted: as a stream, or as pages for those who poll."""

from contextlib import AsyncExitStack
from functools import partial
from typing import Annotated, Any
from uuid import UUID

from fastapi import APIRouter, Query, Request, Response
from pydantic import BaseModel

from common.domain.event import ALL_TYPES, DEFAULT_TYPES, EventType
from common.errors import InvalidParameter
from common.usecases.describe_event import EventResource
from gateway.auth import CallerOrReader, bearer_of
from gateway.events.follow_events import watch_api_key
from gateway.events.read_events import visible_owner
from gateway.events.routes.stream import EventStream
from gateway.http.negotiation import EVENT_STREAM, wants_stream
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
    Query(description="`id` of the last event that you have, or `next` of a page", json_schema_extra={"format": "uuid"}),
]
Types = Annotated[
    list[str] | None,
    Query(description=f"which events, separated by commas: {', '.join(ALL_TYPES)}; default: all but image.invalidated"),
]


class EventPage(BaseModel):
    """`next` is the position to go on from, even if there are no new events."""

    items: list[EventResource]
    next: UUID


def events_router() -> APIRouter:
    router = APIRouter(tags=["Events"], responses=DOCUMENTED)
    last_seen = {"name": LAST_SEEN, "in": "header", "schema": {"type": "string"}, "description": "as `after`"}
    add_read(router, EVENTS, read_events, response_model=EventPage, responses=RESPONSES, openapi_extra={"parameters": [last_seen]})
    return router


async def read_events(
    caller: CallerOrReader, gateway: InGateway, request: Request, after: After = None, types: Types = None
) -> Response:
    """What became final or was deleted since the position, or from now on. The caller's images; with the role `admin`, everybody's.

    With `Accept: application/json`, a page of the events that there are now."""
    as_stream, wanted = wants_stream(request.headers), _types(types)
    async with AsyncExitStack() as opening:
        if as_stream:
            await opening.enter_async_context(gateway.limits.streams.slot(caller.subject))
        async with gateway.limits.reads.slot(caller.subject):
            given = _position(request.headers.get(LAST_SEEN) or after)
            position = given or await gateway.ports.events.latest_event(visible_owner(caller), wanted)
            # Read before a stream starts, too: afterwards, the response can't report that the position has expired.
            events = await gateway.read_events(caller, position, wanted) if given else []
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
    """Raises InvalidParameter."""
    if text is None:
        return None
    try:
        return UUID(text)
    except ValueError:
        raise InvalidParameter("after", "must be the id of an event, or next of a page") from None


def _types(lists: list[str] | None) -> frozenset[EventType]:
    """Reads the event types from lists that are separated by commas. Raises InvalidParameter."""
    if lists is None:
        return frozenset(DEFAULT_TYPES)
    names = {name.strip() for each in lists for name in each.split(",")}
    if not names <= set(ALL_TYPES):
        raise InvalidParameter("types", f"must be one or more of {', '.join(ALL_TYPES)}, separated by commas")
    return frozenset(map(EventType, names))
