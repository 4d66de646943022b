"""The gateway's side of render calls: sends a request for one picture to a worker, and waits for the reply.

A request goes into a queue as a *call*. The queue is Redis. If Redis fails, it is a table, until a probe finds that
Redis works again. A small original travels with its call through Redis. Any other goes through the store, under the
key of a direct upload that has no ticket, so that the sweep removes what a crash leaves.

A worker renews its call's lease while it renders. If the lease ends, the call is *overdue*, and the request is sent
again as a new call. The first worker may only be slow, so the first reply to either call counts.

A worker may *pass on* a call that it can't render. The request's `if_passed_on` then decides whether the call stays
queued for other workers, or is withdrawn and sent again later.
"""

import asyncio
import hashlib
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import Context
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple, overload
from uuid import UUID, uuid4

from structlog.contextvars import get_contextvars

from common.adapters.redis.render_queue import RedisCallQueue
from common.adapters.render_calls import queue as messages
from common.adapters.render_calls.queue import (
    FILE_BUDGET_BYTES,
    MAX_FILE_BYTES,
    CallQueue,
    MeasureMessage,
    NoReply,
    Outage,
    PictureMessage,
    RenderMessage,
)
from common.adapters.render_calls.worker_side import serve_queue
from common.adapters.sql.jobs.render_queue import SqlCallQueue
from common.domain.accounts.ticket import INCOMING
from common.domain.images.image import RawObject
from common.domain.images.rendition import Failure
from common.domain.jobs.job import Lane
from common.errors import Unavailable
from common.observability.telemetry import log
from common.observability.tracing import traceparent
from common.ports.blob_store import BlobStore, Bucket
from common.ports.render_calls import (
    AnyReply,
    AnyRequest,
    MeasureReply,
    MeasureRequest,
    PassedCallPolicy,
    RenderedPicture,
    RenderHandler,
    RenderReply,
    RenderRequest,
    WorkerHealth,
)
from common.ports.renderer import Measured

# If two workers die during the same request, the request may be the cause.
ATTEMPTS = 2
PROBE_SECONDS = 1.0
REPORT_SECONDS = 1.0
# A report counts for this long, so the requests of a gateway that has died drop out.
REPORT_VALID_SECONDS = 10.0

Reply = AnyReply | Outage
Overdue = list[asyncio.Task[Reply | None]]
"""A task for each of a request's overdue calls, which waits for its reply."""
_STILL_OPEN = (NoReply.WAITING, NoReply.PASSED_ON)


class _Withdrawn(NamedTuple):
    """Says that a call was passed on, and that its policy has taken it out of the queue."""

    policy: PassedCallPolicy


class RemoteRenderCalls:
    """Sends render calls to workers in other processes. A request waits `timeout_seconds` for its reply.

    The `_send` methods return None if they got no reply and the request should be sent again.
    """

    def __init__(self, redis: RedisCallQueue, table: SqlCallQueue, blobs: BlobStore, timeout_seconds: float) -> None:
        self._redis = redis
        self._table = table
        self._blobs = blobs
        self._timeout_seconds = timeout_seconds
        self._file_budget_bytes = FILE_BUDGET_BYTES
        self._probing: asyncio.Task[None] | None = None
        self._cleanups: set[asyncio.Task[None]] = set()
        self._process_id = uuid4()
        self._queued = 0
        # Runs while requests are queued.
        self._reporting: asyncio.Task[None] | None = None

    @property
    def _is_redis_down(self) -> bool:
        return self._probing is not None

    async def close(self) -> None:
        loops = [task for task in (self._probing, self._reporting) if task]
        for task in loops:
            task.cancel()
        await asyncio.gather(*self._cleanups, *loops, return_exceptions=True)
        await self._redis.close()

    @overload
    async def call(self, request: RenderRequest) -> RenderReply: ...
    @overload
    async def call(self, request: MeasureRequest) -> MeasureReply: ...
    async def call(self, request: AnyRequest) -> AnyReply:
        """Returns a worker's reply. Raises Unavailable if the worker has, or if none replies in time."""
        key = f"{INCOMING}{uuid4()}"
        stored: RawObject | None = None
        overdue: Overdue = []
        try:
            async with asyncio.timeout(self._timeout_seconds):
                reply = await self._send_with_file(request, overdue)
                # A second attempt uses the store too, because the overdue call's file still takes room in Redis.
                if reply is None and not isinstance(request.original, RawObject):
                    stored = await asyncio.to_thread(_describe, key, request.original)
                    await self._blobs.put(Bucket.RAW, key, request.original, "application/octet-stream", durable=False)
                    request = replace(request, original=stored)
                while reply is None and len(overdue) < ATTEMPTS:
                    if self._is_redis_down:
                        reply = await self._send_through(self._table, request, overdue)
                    else:
                        reply = await self._send_through_redis(request, overdue)
                if reply is None:
                    reply = await _first_reply(overdue)
        except TimeoutError:
            raise Unavailable("workers", f"no reply to a render call in {self._timeout_seconds:g} s") from None
        finally:
            for task in overdue:
                task.cancel()
            if stored:
                self._clean_up(self._blobs.delete(Bucket.RAW, key))
        if isinstance(reply, Outage):
            raise Unavailable(reply.service, reply.reason)
        return reply

    async def serve(
        self,
        handle: RenderHandler,
        processes: int,
        stop: asyncio.Event,
        health: WorkerHealth | None = None,
        kind: Callable[[], str] = str,
    ) -> None:
        queues = (self._redis, self._table)
        await asyncio.gather(
            *(serve_queue(queue, self._blobs, handle, processes, stop, health, kind) for queue in queues)
        )

    def report_queued(self, count: int) -> None:
        """Notes how many requests wait in this process before they may `call`, for every process's `waiting`."""
        self._queued = count
        if count and (self._reporting is None or self._reporting.done()):
            self._reporting = asyncio.create_task(self._report(), context=Context())

    async def _report(self) -> None:
        """Writes the number until it is zero. A queue that empties within REPORT_SECONDS costs no query."""
        reported = 0
        while self._queued or reported:
            await asyncio.sleep(REPORT_SECONDS)
            if self._queued or reported:
                reported = self._queued
                with suppress(Unavailable):
                    await self._table.report_queued(self._process_id, reported, REPORT_VALID_SECONDS)

    async def waiting(self) -> int:
        count = await self._table.count()
        with suppress(Unavailable):
            count += await self._redis.count()
        return count

    async def _send_with_file(self, request: AnyRequest, overdue: Overdue) -> Reply | None:
        """Sends the request and its original through Redis, if the original isn't stored yet and fits the budget."""
        file = request.original
        if isinstance(file, RawObject) or self._is_redis_down:
            return None
        size_bytes = len(file) if isinstance(file, bytes) else file.stat().st_size
        if size_bytes > min(MAX_FILE_BYTES, self._file_budget_bytes):
            return None
        self._file_budget_bytes -= size_bytes
        try:
            content = file if isinstance(file, bytes) else await asyncio.to_thread(file.read_bytes)
            return await self._send_through_redis(request, overdue, content)
        finally:
            if overdue:  # The file stays in Redis for as long as its call does.
                overdue[0].add_done_callback(lambda _: self._refund(size_bytes))
            else:
                self._refund(size_bytes)

    def _refund(self, size_bytes: int) -> None:
        self._file_budget_bytes += size_bytes

    async def _send_through_redis(self, request: AnyRequest, overdue: Overdue, file: bytes = b"") -> Reply | None:
        """If Redis fails, switches all requests to the table."""
        if self._is_redis_down:
            return None
        try:
            return await self._send_through(self._redis, request, overdue, file)
        except Unavailable as error:
            if self._probing is None:
                self._probing = asyncio.create_task(self._probe_redis(error.reason), context=Context())
            return None

    async def _probe_redis(self, reason: str) -> None:
        log.warning("Redis carries no render calls, so they go through the database, which is slower", reason=reason)
        while True:
            await asyncio.sleep(PROBE_SECONDS)
            with suppress(Unavailable):
                if await self._redis.has_workers():
                    break
        self._probing = None
        log.info("render calls go through Redis again")

    async def _send_through(
        self, queue: CallQueue, request: AnyRequest, overdue: Overdue, file: bytes = b""
    ) -> Reply | None:
        """Sends the request again each time that it is withdrawn. Raises Unavailable only if the queue has failed."""
        while True:
            reply = await self._send_once(queue, request, overdue, file)
            if not isinstance(reply, _Withdrawn):
                return reply
            try:
                await reply.policy.wait_to_resend()
            except Unavailable as error:
                return Outage(service=error.service, reason=error.reason)

    async def _send_once(
        self, queue: CallQueue, request: AnyRequest, overdue: Overdue, file: bytes
    ) -> Reply | _Withdrawn | None:
        """Adds one call, and returns its reply or that of an overdue call. If its lease ends, adds it to `overdue`."""
        policy = request.if_passed_on
        lane = _name_in_queue(request.lane)
        call_id = uuid4()
        reply: bytes | NoReply = NoReply.WAITING
        try:
            await queue.add(call_id, lane, messages.encode(_message_of(request), file), self._timeout_seconds)
            while reply in _STILL_OPEN:
                for task in overdue:
                    if task.done() and task.result():
                        return task.result()
                reply = await queue.collect(call_id)
                if reply is NoReply.PASSED_ON and policy and not await policy.may_stay():
                    return _Withdrawn(policy)
        finally:
            if reply in _STILL_OPEN:
                self._clean_up(queue.remove(call_id))
        if isinstance(reply, bytes):
            return _reply_in(reply)
        log.warning("a worker was lost during a render call, or is very slow")
        waiting = asyncio.create_task(_late_reply(queue, call_id))
        waiting.add_done_callback(lambda _: self._clean_up(queue.remove(call_id)))
        overdue.append(waiting)
        return None

    def _clean_up(self, removal: Coroutine[Any, Any, None]) -> None:
        """Runs the removal in the background. If it fails, the call expires, or the sweep removes the file."""

        async def remove() -> None:
            with suppress(Unavailable):
                await removal

        task = asyncio.create_task(remove())
        self._cleanups.add(task)
        task.add_done_callback(self._cleanups.discard)


async def _late_reply(queue: CallQueue, call_id: UUID) -> Reply | None:
    """Waits for the reply to an overdue call. Returns None if the queue fails."""
    with suppress(Unavailable):
        while True:
            reply = await queue.collect(call_id)
            if isinstance(reply, bytes):
                return _reply_in(reply)
    return None


async def _first_reply(overdue: Overdue) -> Reply:
    for each in asyncio.as_completed(overdue):
        if reply := await each:
            return reply
    return Outage(service="workers", reason=f"{ATTEMPTS} workers were lost during one render call")


def _describe(key: str, file: bytes | Path) -> RawObject:
    if isinstance(file, bytes):
        return RawObject(key, len(file), hashlib.sha256(file).hexdigest())
    with file.open("rb") as opened:
        sha256 = hashlib.file_digest(opened, "sha256").hexdigest()
        return RawObject(key, opened.tell(), sha256)


def _name_in_queue(lane: Lane) -> str:
    # Releases that run side by side must hash the same text, or a lane would get two shares.
    text = f"Account(owner={lane.owner!r}, is_linked={lane.is_linked}, is_unsigned={lane.is_unsigned})"
    return hashlib.blake2b(text.encode(), digest_size=8).hexdigest()


def _message_of(request: AnyRequest) -> RenderMessage | MeasureMessage:
    original = request.original if isinstance(request.original, RawObject) else None
    request_id = get_contextvars().get("request_id")
    if isinstance(request, MeasureRequest):
        return MeasureMessage(
            asks="measure",
            account=request.lane,
            original=original,
            page=request.page,
            original_size=request.original_size,
            request_id=request_id,
            traceparent=traceparent(),
        )
    return RenderMessage(
        account=request.lane,
        original=original,
        processing=request.processing,
        large_key=request.large_key,
        marks=request.marks,
        options=request.options,
        request_id=request_id,
        traceparent=traceparent(),
    )


def _reply_in(data: bytes) -> Reply:
    reply, content = messages.decode(data)
    if isinstance(reply, Measured | Failure | Outage):
        return reply
    if isinstance(reply, PictureMessage) and len(content) in (0, reply.rendered.size_bytes):
        return RenderedPicture(
            rendered=reply.rendered,
            made_at=reply.made_at,
            content=content or None,
            seconds=reply.seconds,
            cpu_seconds=reply.cpu_seconds,
        )
    return Outage(service="workers", reason="a render call has an unreadable reply")
