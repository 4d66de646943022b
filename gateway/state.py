"""The endpoints' dependencies: ports and settings, the caller, and the id of the image.

The token is checked first, and then the caller's rate, before anything else in the request is read. Tokens are never logged.
"""

import asyncio
import re
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, aclosing, asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from typing import Annotated
from uuid import UUID

from fastapi import Depends, Path, Request

from common.config.settings import Settings
from common.domain.image import Image, Principal
from common.errors import ImageNotFound, Unauthorized, Unavailable
from common.observability.telemetry import RATE_UNKNOWN, log
from common.ports import Ports
from common.ports.blob_store import Blob
from common.usecases.add_rendition import RenditionPolicy
from common.usecases.fetch_content import Content, first_of, opened_in_parts
from common.usecases.get_image import get_image
from common.usecases.read_events import ToldEvent, read_events
from gateway.answers.events import MAX_STREAMS, EventFeed
from gateway.answers.links import LinkedPictures
from gateway.pauses import Pauses, PausingTurns
from gateway.places import MAX_DOWNLOADS, MAX_LISTS, MAX_SCRAPES, Places, Turns

# If a caller sends thousands of requests at once, those of others are answered in between.
ADMITTED_AT_ONCE = 4
# The same for the database's connections.
READS_AT_ONCE = 4
# The same for the chunks of downloads.
CHUNKS_AT_ONCE = 4
# The same for the object store's threads, while they store or open a file.
TRANSFERS_AT_ONCE = 16
# The same for the threads that parse and write uploads.
FORMS_AT_ONCE = 2
# Each read of a file waits for a busy event loop several times. So a few downloads of each caller read this much at a time.
AHEAD_BYTES = 1024 * 1024
AHEAD_AT_ONCE = 20
# Two accounts and the visitors of their links are four callers. They get all of theirs.
AHEAD_PLACES = 5 * AHEAD_AT_ONCE
# Of what a caller's downloads get, so much may be for one file, link or address. The visitors of one owner's links are one caller,
# and a crowd for one link or from one address must leave room for the others.
SAME_CHUNKS_AT_ONCE = 2
SAME_OPENED_AT_ONCE = 4
SAME_AHEAD_AT_ONCE = 16
# How many renditions of an image a request may keep in memory while it waits. Each can take 9 KiB.
KEPT_RENDITIONS = 2
_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)


class Gateway:
    """What all requests share, as `app.state.gateway`."""

    def __init__(self, settings: Settings, ports: Ports, stopping: asyncio.Event | None = None) -> None:
        """`stopping`: set when the server stops, so that nobody is kept waiting."""
        self.settings = settings
        self.ports = ports
        self.stopping = stopping or asyncio.Event()
        self.uploads = Places(settings.max_concurrent_uploads, "uploads")
        self.downloads = Places(MAX_DOWNLOADS, "downloads")
        self._reading_ahead = Places(AHEAD_PLACES, "downloads", each=AHEAD_AT_ONCE)
        # These never run out, so only `each` limits them. A download takes up to three.
        self._same_ahead = Places(4 * AHEAD_PLACES, "downloads", each=SAME_AHEAD_AT_ONCE)
        self.lists = Places(MAX_LISTS, "lists")
        self.scrapes = Places(MAX_SCRAPES, "requests for metrics")
        self.waits = Places(settings.max_concurrent_waits, "waits")
        self.pauses = Pauses()
        self.admissions = PausingTurns(self.pauses, ADMITTED_AT_ONCE)
        self.bodies = PausingTurns(self.pauses)
        self.inspections = PausingTurns(self.pauses)
        self.queries = PausingTurns(self.pauses)
        self.reads = Turns(READS_AT_ONCE)
        self.large_resources = PausingTurns(self.pauses, READS_AT_ONCE)
        self.renditions = rendition_policy(settings)
        self._chunks = Turns(CHUNKS_AT_ONCE)
        self._same_chunks = Turns(SAME_CHUNKS_AT_ONCE)
        self._same_opened = Turns(SAME_OPENED_AT_ONCE)
        self._transfers = Turns(TRANSFERS_AT_ONCE)
        self._forms = PausingTurns(self.pauses, FORMS_AT_ONCE)
        self.links = LinkedPictures(self)
        self.streams = Places(MAX_STREAMS, "event streams")
        self.events = EventFeed(ports, self.read_events, timedelta(days=settings.event_days), self.pauses, self.stopping)

    async def image(self, caller: Principal, image_id: UUID) -> Image:
        """Returns the image. Raises ImageNotFound, also if the caller may not see it.

        If it has many renditions, `rows` has only the first. All can take half a megabyte, and thousands of requests may wait."""
        image = await self.whole_image(caller, image_id)
        if image.rendition_count <= KEPT_RENDITIONS:
            return image
        return replace(image, names={}, rows=(replace(first_of(image), names={}),))

    async def whole_image(self, caller: Principal, image_id: UUID) -> Image:
        """The same, with all renditions."""
        async with self.reads.of(caller):
            return await get_image(self.ports, caller, image_id)

    async def form_thread(self, caller: Principal, work: Callable[[], None]) -> None:
        """Works on a part of an upload's form in a thread, when it is the caller's turn."""
        async with self._forms.of(caller):
            await self.pauses.in_thread(caller, work)

    def transfer(self, caller: Principal) -> AbstractAsyncContextManager[None]:
        """Returns the caller's turn to store or open a file. Entering it raises Unavailable if the wait is too long."""
        return self._transfers.within(self.settings.service_timeout_seconds, caller)

    @asynccontextmanager
    async def opened(self, caller: Principal, content: Content, part: range | None, *group_names: str) -> AsyncIterator[Blob]:
        """Opens a file for a download. Raises ImageNotFound and Unavailable.

        Downloads that share one of their `group_names` take turns, in the order of the names. By default, the file is the group."""
        groups = [Principal(subject=f"{caller.subject} {name}") for name in group_names or [content.key]]
        async with AsyncExitStack() as opening:
            if self._reading_ahead.has_one_for(caller) and all(map(self._same_ahead.has_one_for, groups)):
                for group in groups:
                    await opening.enter_async_context(self._same_ahead.taken_by(group))
                await opening.enter_async_context(self._reading_ahead.taken_by(caller))
                reading = opened_in_parts(self.ports, content, part, AHEAD_BYTES)
            else:
                reading = opened_in_parts(self.ports, content, part)
            async with AsyncExitStack() as turns:
                for group in groups:
                    await turns.enter_async_context(self._same_opened.within(self.settings.service_timeout_seconds, group))
                await turns.enter_async_context(self.transfer(caller))
                blob = await opening.enter_async_context(reading)
            chunk_turns = [*map(self._same_chunks.of, groups), self._chunks.of(caller)]
            chunks = await opening.enter_async_context(aclosing(self._in_turns(blob.chunks, chunk_turns)))
            yield replace(blob, chunks=chunks)

    async def _in_turns(self, chunks: AsyncIterator[bytes], turns: list[asyncio.Semaphore]) -> AsyncGenerator[bytes, None]:
        """A turn is held while a chunk is read, and not while it is sent."""
        while True:
            async with AsyncExitStack() as held:
                for turn in turns:
                    await held.enter_async_context(turn)
                chunk = await anext(chunks, b"")
            if not chunk:
                return
            yield chunk

    async def read_events(self, caller: Principal, position: UUID) -> list[ToldEvent]:
        """Returns the caller's next events after a position. Raises EventsExpired."""
        settings = self.settings
        keep_for = timedelta(days=settings.event_days)
        return await read_events(self.ports, caller, position, keep_for, lambda row: settings.link(row.image_id, row.processing))


def rendition_policy(settings: Settings) -> RenditionPolicy:
    return RenditionPolicy(
        limits=settings.limits,
        render_seconds=settings.render_seconds,
        most=settings.max_renditions,
        max_stored_bytes=settings.max_stored_bytes,
        stale_after=timedelta(seconds=settings.stale_seconds),
    )


async def gateway_of(request: Request) -> Gateway:
    gateway: Gateway = request.app.state.gateway
    return gateway


async def caller_of(request: Request, gateway: Annotated[Gateway, Depends(gateway_of)]) -> Principal:
    """Returns who sent the request. Reads the access token from the header only (RFC 6750, section 2.1).

    Raises Unauthorized, RateLimited, and Unavailable if the token can't be checked."""
    given = request.headers.getlist("Authorization")
    if len(given) > 1:
        raise Unauthorized("There are several Authorization headers; send one.")
    # Python's strip() without arguments would also remove characters that don't count as spaces in a header.
    scheme, _, token = (given[0] if given else "").strip(" \t").partition(" ")
    token = token.strip(" ")
    if scheme.lower() != "bearer" or not token:
        raise Unauthorized("Send an access token in the header Authorization: Bearer …", token_given=False)
    try:
        principal = await gateway.ports.tokens.verify(token)
    except Unauthorized as error:
        if error.subject:
            # Many clients send their whole body before they read the answer. As a group, they don't wait for strangers.
            request.state.group = Principal(subject=f"expired tokens of {error.subject}")
        raise
    request.state.caller = request.state.group = principal
    await _admit(gateway, principal)
    return principal


async def _admit(gateway: Gateway, principal: Principal) -> None:
    """Raises RateLimited. Admits everybody while the rates can't be looked up."""
    async with gateway.admissions.of(principal):
        if gateway.ports.limiter is None:
            # Some requests wait for nothing else, and would all be answered before others.
            await asyncio.sleep(0)
            return
        try:
            await gateway.ports.limiter.admit(principal.subject)
        except Unavailable as error:
            RATE_UNKNOWN.inc()
            log.debug("rate not looked up", reason=error.reason)


async def image_id_of(image_id: Annotated[str, Path(alias="id", json_schema_extra={"format": "uuid"})]) -> UUID:
    """Reads the id in the path. An id that isn't a UUID can't belong to an image, so this raises ImageNotFound."""
    if not _UUID.fullmatch(image_id):
        raise ImageNotFound
    return UUID(image_id)


InGateway = Annotated[Gateway, Depends(gateway_of)]
Caller = Annotated[Principal, Depends(caller_of)]
ImageId = Annotated[UUID, Depends(image_id_of)]
