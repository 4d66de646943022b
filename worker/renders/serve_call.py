"""Render one picture for a gateway that waits.

This is the worker's side of `RenderCalls`.
"""

import asyncio
import time
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from common.domain.images.image import RawObject
from common.domain.images.rendition import Failure, FailureCode
from common.domain.jobs.report import Tally
from common.domain.processings.processing import parse
from common.domain.sources.variant import SMALL_BYTES, Variant
from common.errors import BlobNotFound, InvalidProcessing, RenderFailed, RenderInterrupted, TryLater, Unavailable
from common.observability.telemetry import IN_PROGRESS, PROCESSED, log, stage
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.render_calls import MEASURE_SECONDS, AnyReply, AnyRequest, CallPace, MeasureRequest, RenderedPicture
from common.ports.renderer import Measured, Renderer, ResultBuffer
from common.runtime.cpu_meter import cpu_meter
from common.runtime.stop_signals import mark_working
from common.usecases.fetch_file import MarkFiles, NewPath, fetch_file, full_disk_is_an_outage, temporary_paths
from worker.renders.original_size import with_original_size
from worker.renders.pass_on import kind_of, passing_on
from worker.renders.render_slots import RenderSlots


class RequestRenderer:
    """Renders or measures what gateways request, in this worker's render processes."""

    def __init__(self, ports: Ports, renderer: Renderer, slots: RenderSlots, marks: MarkFiles, tally: Tally) -> None:
        self._tally = tally
        self._ports = ports
        self._renderer = renderer
        self._slots = slots
        self._marks = marks
        # More requests start than can render, so the next ones fetch their files. The others take no memory yet.
        self._started = RenderSlots(2 * slots.count)
        self._pace = CallPace()

    def kind(self) -> str:
        return kind_of(self._renderer.abilities())

    async def render(self, request: AnyRequest) -> AnyReply:
        """Returns the picture, the file's measurements, or the reason for a failure, each with what it cost.

        Raises Unavailable if the failure isn't the picture's fault.
        """
        mark_working()
        with cpu_meter() as spent:
            reply = await self._reply(request)
        return replace(reply, cpu_seconds=sum(spent)) if spent else reply

    async def _reply(self, request: AnyRequest) -> AnyReply:
        try:
            async with (
                passing_on(self._ports, self._renderer, request.tried_by, can_wait=False),
                self._started.slot(request.lane),
            ):
                with IN_PROGRESS.track_inprogress(), full_disk_is_an_outage(), temporary_paths() as new_path:
                    try:
                        picture = await self._attempt(request, new_path)
                    except RenderInterrupted:  # something else may have killed the render process
                        picture = await self._attempt(request, new_path)
                if isinstance(picture, RenderedPicture):
                    self._pace.record(picture)
                    self._started.count = (self._pace.calls_per_process + 1) * self._slots.count
        except RenderFailed as error:
            failure = error.failure
        except BlobNotFound:
            failure = Failure(
                code=FailureCode.SOURCE_MISSING, detail="The uploaded file is gone from the store. Upload it again."
            )
        except InvalidProcessing as error:
            raise Unavailable("workers", f"a worker doesn't know a step: {error.detail}") from error
        except TryLater:
            raise
        except Exception as error:
            log.error("render ended by an error in the program", exc_info=error)
            raise Unavailable("workers", f"an error in the program: {type(error).__name__}") from error
        else:
            if isinstance(picture, RenderedPicture):
                PROCESSED.labels("completed").inc()
                self._tally.variants += 1
            return picture
        if isinstance(request, MeasureRequest):  # the upload is refused, so no picture has failed
            return failure
        PROCESSED.labels(failure.code).inc()
        log.warning("picture failed", code=failure.code, detail=failure.detail)
        return failure

    async def _attempt(self, request: AnyRequest, new_path: NewPath) -> RenderedPicture | Measured:
        ports = self._ports
        original = request.original
        began = time.monotonic()
        fetch_seconds = None
        if isinstance(original, RawObject):
            with stage("fetch"):
                original = await fetch_file(ports, original, new_path)
            fetch_seconds = time.monotonic() - began
        if isinstance(request, MeasureRequest):
            async with self._slots.slot(request.lane):
                return await self._renderer.measure(
                    original, request.lane.owner, MEASURE_SECONDS, request.page, request.original_size
                )
        steps = parse(request.processing)
        options = await with_original_size(ports, request, original)
        target = ResultBuffer(new_path)
        marks = [await self._marks.fetch(ports, each, new_path) for each in request.marks]
        async with self._slots.slot(request.lane):
            began = time.monotonic()
            with stage("render"):
                rendered = await self._renderer.render(
                    original, target, steps, request.lane.owner, marks, options=options
                )
        made_at = datetime.now(UTC)
        content = target.content
        seconds = time.monotonic() - began
        if isinstance(content, bytes) and len(content) <= SMALL_BYTES:
            return RenderedPicture(
                rendered=rendered, made_at=made_at, content=content, seconds=seconds, fetch_seconds=fetch_seconds
            )
        trailer = Variant.of(request.large_key, rendered, made_at).trailer
        with stage("put"):
            whole = (
                content + trailer
                if isinstance(content, bytes)
                else await asyncio.to_thread(_appended, content, trailer)
            )
            await ports.blobs.put(Bucket.PROCESSED, request.large_key, whole, rendered.content_type, durable=False)
        return RenderedPicture(
            rendered=rendered, made_at=made_at, content=None, seconds=seconds, fetch_seconds=fetch_seconds
        )


def _appended(path: Path, more: bytes) -> Path:
    with path.open("ab") as file:
        file.write(more)
    return path
