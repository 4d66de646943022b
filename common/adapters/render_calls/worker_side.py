"""The worker's side of render calls: takes them from a queue, renders them, and replies.

A call is a gateway's request for one picture. The worker renews the call's lease until it has replied. It *releases* a
call that another worker should take. A picture travels with its reply if the queue has room, or else through the store.

A worker takes calls until it is *busy*: it has enough to occupy its render processes, counting the time that originals
take to fetch. It then takes only a few *spare* calls, from lanes (accounts) that it isn't serving yet. So one account's
slow pictures don't hold up the others.
"""

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from dataclasses import dataclass
from typing import NamedTuple
from uuid import UUID

from structlog.contextvars import bind_contextvars

from common.adapters.render_calls.queue import (
    LEASE_SECONDS,
    MAX_FILE_BYTES,
    CallQueue,
    MeasureMessage,
    Message,
    Outage,
    PictureMessage,
    RenderMessage,
    Taken,
    decode,
    encode,
    file_size_in,
)
from common.domain.sources.variant import Variant
from common.errors import PassedOn, Unavailable
from common.observability.telemetry import log
from common.observability.tracing import span
from common.ports.blob_store import BlobStore, Bucket
from common.ports.render_calls import (
    AnyRequest,
    CallPace,
    MeasureRequest,
    RenderedPicture,
    RenderHandler,
    RenderRequest,
    WorkerHealth,
)

SPARE_CALLS = 2
# A busy worker waits this long before it takes a spare call, so that an idle worker can take it first.
SPARE_DELAY_SECONDS = 0.025


class _Call(NamedTuple):
    lane: str
    has_file: bool
    taken_at: float

    def weight(self, pace: CallPace) -> int:
        """Returns 1 for a usual call. One that needs no fetch, or turns out slow, counts for a whole process."""
        is_slow = time.monotonic() - self.taken_at > 2 * pace.call_seconds
        return pace.calls_per_process if self.has_file or is_slow else 1


async def serve_queue(
    queue: CallQueue,
    blobs: BlobStore,
    handle: RenderHandler,
    processes: int,
    stop: asyncio.Event,
    health: WorkerHealth | None = None,
    kind: Callable[[], str] = str,
) -> None:
    """Passes the queue's calls to `handle` until `stop` is set, and then finishes those that it has taken.

    `kind` names what this worker can render. It leaves calls that a worker of the same kind has passed on.
    """
    pace = CallPace()
    server = _CallServer(queue, blobs, handle, health, pace)
    calls: dict[asyncio.Task[None], _Call] = {}
    stopping = asyncio.create_task(stop.wait())
    arrival = asyncio.create_task(queue.wait())
    try:
        while not stop.is_set():
            calls = {task: call for task, call in calls.items() if not task.done()}
            is_busy = sum(call.weight(pace) for call in calls.values()) >= processes * pace.calls_per_process
            if is_busy:
                ended, _ = await asyncio.wait(calls, timeout=SPARE_DELAY_SECONDS, return_when=asyncio.FIRST_COMPLETED)
                if ended:
                    continue
            if arrival.done():
                arrival = asyncio.create_task(queue.wait())

            skipped_lanes = {call.lane for call in calls.values()} if is_busy else set()
            # Many calls of few lanes, taken ahead of their fetches, don't use up other lanes' spare calls.
            has_room = len(calls) < processes + SPARE_CALLS or len(skipped_lanes) <= SPARE_CALLS
            may_take = has_room and not server.defers_to_peers
            taken = await server.take(skipped_lanes, kind()) if may_take else None
            if taken:
                serving = asyncio.create_task(server.serve(taken))
                calls[serving] = _Call(taken.lane, file_size_in(taken.message) > 0, time.monotonic())
            else:
                # The end of a call matters only to a busy worker. Another has just found the queue empty.
                events = [stopping, arrival, *calls] if is_busy else [stopping, arrival]
                await asyncio.wait(events, return_when=asyncio.FIRST_COMPLETED)
        await asyncio.gather(*calls)
    finally:
        for task in (stopping, arrival, *calls):
            task.cancel()
        await asyncio.wait([stopping, arrival, *calls])


@dataclass(frozen=True, slots=True)
class _CallServer:
    """Sees single calls through, from `take` to their reply or release."""

    queue: CallQueue
    blobs: BlobStore
    handle: RenderHandler
    health: WorkerHealth | None
    pace: CallPace

    @property
    def defers_to_peers(self) -> bool:
        """Whether this worker is unwell, and leaves all calls to others."""
        return self.health is not None and self.health.defers_to_peers

    async def take(self, skipped_lanes: set[str], own_kind: str) -> Taken | None:
        try:
            return await self.queue.take({*skipped_lanes, own_kind})
        except Unavailable as error:
            log.debug("no render call taken", reason=error.reason)
            return None

    async def serve(self, taken: Taken) -> None:
        """Renders and replies while it renews the lease. Logs errors, and raises none."""
        context = copy_context()  # gets the request's id, for the log lines below
        renewing = asyncio.create_task(self._renew_until_deferring(taken.call_id))
        replying = asyncio.create_task(self._render_and_reply(taken), context=context)
        try:
            await asyncio.wait([renewing, replying], return_when=asyncio.FIRST_COMPLETED)
            if replying.done():
                replying.result()
            else:
                # The worker now defers to its peers. A silent store could hold the call for longer than anybody waits.
                replying.cancel()
                await self.queue.release(taken.call_id, taken.tried_by)
        except Unavailable as error:
            # If the queue itself has failed, the lease ends and the gateway sends the request again.
            context.run(log.warning, "render call not served", service=error.service, reason=error.reason)
        except Exception:  # noqa: BLE001 - one call's fault must not end the others
            context.run(log.exception, "render call failed")
        finally:
            renewing.cancel()
            replying.cancel()
            await asyncio.wait([replying])

    async def _renew_until_deferring(self, call_id: UUID) -> None:
        while not self.defers_to_peers:
            await asyncio.sleep(LEASE_SECONDS / 4)
            with suppress(Unavailable):
                await self.queue.renew(call_id)

    async def _render_and_reply(self, taken: Taken) -> None:
        message, file = decode(taken.message)
        if not isinstance(message, RenderMessage | MeasureMessage):
            await self._reply(taken, Outage(service="workers", reason="a render call has an unreadable request"))
            return
        bind_contextvars(request_id=message.request_id)
        request = _request_in(message, file, taken.tried_by)
        with span("render call", "consumer", message.traceparent):
            try:
                reply = await self._render(taken, request)
            except PassedOn as error:
                await self.queue.release(taken.call_id, error.tried_by)
                return
            except Unavailable as error:
                if self.health and await self.health.should_release(error):
                    await self.queue.release(taken.call_id, taken.tried_by)
                    return
                reply = Outage(service=error.service, reason=error.reason)
            if reply is not None:
                await self._reply(taken, reply)

    async def _render(self, taken: Taken, request: AnyRequest) -> Message | None:
        """Renders, and delivers the picture. Returns the reply to send, or None if it has gone with the picture."""
        result = await self.handle(request)
        if not isinstance(result, RenderedPicture):
            return result
        self.pace.record(result)
        reply = PictureMessage(
            rendered=result.rendered, made_at=result.made_at, seconds=result.seconds, cpu_seconds=result.cpu_seconds
        )
        if not result.content or not isinstance(request, RenderRequest):
            return reply  # `handle` has stored a large picture itself.
        if self.queue.carries_files and len(result.content) <= MAX_FILE_BYTES:
            with suppress(Unavailable):
                if await self._reply(taken, reply, result.content):
                    return None
        stored = result.content + Variant.of(request.large_key, result.rendered, result.made_at).trailer
        await self.blobs.put(Bucket.PROCESSED, request.large_key, stored, result.rendered.content_type, durable=False)
        return reply

    async def _reply(self, taken: Taken, message: Message, file: bytes = b"") -> bool:
        """Returns False if the queue has no room for the file."""
        return await self.queue.reply(taken.call_id, encode(message, file))


def _request_in(message: RenderMessage | MeasureMessage, file: bytes, tried_by: str) -> AnyRequest:
    if isinstance(message, MeasureMessage):
        return MeasureRequest(
            lane=message.account,
            original=message.original or file,
            page=message.page,
            original_size=message.original_size,
            tried_by=tried_by,
        )
    return RenderRequest(
        lane=message.account,
        original=message.original or file,
        processing=message.processing,
        large_key=message.large_key,
        marks=message.marks,
        options=message.options,
        tried_by=tried_by,
    )
