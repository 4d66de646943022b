"""The worker's side of a render call."""

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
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
)
from common.domain.sources.variant import Variant
from common.errors import PassedOn, Unavailable
from common.observability.telemetry import log
from common.observability.tracing import span
from common.ports.blob_store import BlobStore, Bucket
from common.ports.render_calls import (
    AnyReply,
    AnyRequest,
    CallPace,
    MeasureRequest,
    RenderedPicture,
    RenderHandler,
    RenderRequest,
    WorkerHealth,
)

# A worker whose processes are busy takes this many more calls, but only from lanes that it isn't serving yet.
SPARE_CALLS = 2
# A busy worker waits this long before it takes a spare call, so that an idle worker can take it first.
SPARE_DELAY_SECONDS = 0.025


class _Call(NamedTuple):
    lane: str
    has_file: bool
    taken_at: float

    def shares(self, pace: CallPace) -> int:
        """Returns how many of a process's `calls_per_process` it counts for.

        It counts for all, if it needs no fetch or turns out slow.
        """
        return (
            pace.calls_per_process if self.has_file or time.monotonic() - self.taken_at > 2 * pace.call_seconds else 1
        )


async def serve_queue(
    queue: CallQueue,
    blobs: BlobStore,
    handle: RenderHandler,
    processes: int,
    stop: asyncio.Event,
    health: WorkerHealth | None = None,
    kind: Callable[[], str] = str,
) -> None:
    """Passes the calls of one queue to `handle` until `stop` is set.

    See `RenderCalls.serve`.
    """
    calls: dict[asyncio.Task[None], _Call] = {}
    pace = CallPace()

    async def handle_and_record(request: AnyRequest) -> AnyReply:
        if isinstance(reply := await handle(request), RenderedPicture):
            pace.record(reply)
        return reply

    stopping = asyncio.create_task(stop.wait())
    arrival = asyncio.create_task(queue.wait())
    try:
        while not stop.is_set():
            calls = {task: call for task, call in calls.items() if not task.done()}
            is_busy = sum(call.shares(pace) for call in calls.values()) >= processes * pace.calls_per_process
            if (
                is_busy
                and (await asyncio.wait(calls, timeout=SPARE_DELAY_SECONDS, return_when=asyncio.FIRST_COMPLETED))[0]
            ):
                continue
            if arrival.done():
                arrival = asyncio.create_task(queue.wait())
            skipped = {call.lane for call in calls.values()} if is_busy else set()
            # Calls that were taken ahead don't use up other lanes' spare calls.
            has_room = len(calls) < processes + SPARE_CALLS or len(skipped) <= SPARE_CALLS
            if (
                has_room
                and not (health and health.defers_to_peers)
                and (taken := await _take(queue, {*skipped, kind()}))
            ):
                has_file = taken.message.find(b"\n") < len(taken.message) - 1
                serving = asyncio.create_task(_serve_call(queue, blobs, handle_and_record, taken, health))
                calls[serving] = _Call(taken.lane, has_file, time.monotonic())
            else:
                # With a free process and an empty queue, the end of a call changes nothing.
                await asyncio.wait(
                    [stopping, arrival, *(calls if is_busy else ())], return_when=asyncio.FIRST_COMPLETED
                )
        await asyncio.gather(*calls)
    finally:
        for task in (stopping, arrival, *calls):
            task.cancel()
        await asyncio.wait([stopping, arrival, *calls])


async def _take(queue: CallQueue, skipped: set[str]) -> Taken | None:
    try:
        return await queue.take(skipped)
    except Unavailable as error:
        log.debug("no render call taken", reason=error.reason)
        return None


async def _serve_call(
    queue: CallQueue, blobs: BlobStore, handle: RenderHandler, taken: Taken, health: WorkerHealth | None
) -> None:
    renewing = asyncio.create_task(_renew(queue, taken.call_id, health))
    replying = asyncio.create_task(
        _render_and_reply(queue, blobs, handle, taken, health), context=(context := copy_context())
    )
    try:
        await asyncio.wait([renewing, replying], return_when=asyncio.FIRST_COMPLETED)
        # A silent store would hold the call for longer than its visitor waits.
        if replying.cancel():
            await queue.release(taken.call_id, taken.tried_by)
        else:
            replying.result()
    except Unavailable as error:
        # If the queue itself has failed, the lease ends and the gateway sends the request again.
        context.run(log.warning, "render call not served", service=error.service, reason=error.reason)
    except Exception:  # noqa: BLE001 - one call's fault must not end the others
        context.run(log.exception, "render call failed")
    finally:
        renewing.cancel()
        replying.cancel()
        await asyncio.wait([replying])


async def _render_and_reply(
    queue: CallQueue, blobs: BlobStore, handle: RenderHandler, taken: Taken, health: WorkerHealth | None
) -> None:
    message, file = decode(taken.message)
    if not isinstance(message, RenderMessage | MeasureMessage):
        await queue.reply(
            taken.call_id, encode(Outage(service="workers", reason="a render call has an unreadable request"))
        )
        return
    bind_contextvars(request_id=message.request_id)
    request = _request_in(message, file, taken.tried_by)
    with span("render call", "consumer", message.traceparent):
        try:
            result = await handle(request)
            reply: Message
            if not isinstance(result, RenderedPicture):
                reply = result
            else:
                reply = PictureMessage(
                    rendered=result.rendered,
                    made_at=result.made_at,
                    seconds=result.seconds,
                    cpu_seconds=result.cpu_seconds,
                )
                if (content := result.content) and isinstance(request, RenderRequest):
                    if (
                        queue.carries_files
                        and len(content) <= MAX_FILE_BYTES
                        and await _has_replied(queue, taken, reply, content)
                    ):
                        return
                    whole = content + Variant.of(request.large_key, result.rendered, result.made_at).trailer
                    await blobs.put(
                        Bucket.PROCESSED, request.large_key, whole, result.rendered.content_type, durable=False
                    )
        except PassedOn as error:
            await queue.release(taken.call_id, error.tried_by)
            return
        except Unavailable as error:
            if health and await health.should_release(error):
                await queue.release(taken.call_id, taken.tried_by)
                return
            reply = Outage(service=error.service, reason=error.reason)
        await queue.reply(taken.call_id, encode(reply))


def _request_in(message: RenderMessage | MeasureMessage, file: bytes, tried_by: str) -> AnyRequest:
    if isinstance(message, MeasureMessage):
        return MeasureRequest(
            lane=message.account, original=message.original or file, page=message.page, tried_by=tried_by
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


async def _has_replied(queue: CallQueue, taken: Taken, picture: PictureMessage, content: bytes) -> bool:
    with suppress(Unavailable):
        return await queue.reply(taken.call_id, encode(picture, content))
    return False


async def _renew(queue: CallQueue, call_id: UUID, health: WorkerHealth | None) -> None:
    """Renews the lease until the worker defers to its peers."""
    while not (health and health.defers_to_peers):
        await asyncio.sleep(LEASE_SECONDS / 4)
        with suppress(Unavailable):
            await queue.renew(call_id)
