"""Finds a variant: in memory, in the store, or by one call to a worker.

A *variant* is a picture that a source's URL shows (see common/domain/sources/variant.py). A new variant is stored in
the background, while the visitor already gets it.

Concurrent requests share each read and each render. A render runs to its end even if all its clients leave, so that
the next request finds the picture.
"""

import asyncio
import time
from collections.abc import Collection
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field, replace
from typing import NamedTuple
from uuid import UUID

from common.domain.accounts.payer import Party, Payer
from common.domain.images.rendition import Failure, FailureCode
from common.domain.jobs.turn_cost import FETCHED_BYTES_PER_SECOND
from common.domain.processings.cost import render_seconds
from common.domain.processings.processing import Processing
from common.domain.processings.render_options import DEFAULT_OPTIONS, RenderOptions
from common.domain.sources.variant import Variant, VariantId
from common.domain.visibility.viewers import Viewed
from common.errors import InvalidProcessing, OriginalDeleted, RenderFailed, Unavailable
from common.formats import Format
from common.observability.telemetry import SOURCE_HANDOVERS, SOURCE_RENDER_SECONDS, log, stage
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.render_calls import RenderedPicture
from common.ports.status_cache import CACHED_SECONDS
from common.ports.work_limits import Client, WorkLimits
from common.runtime.cache import Cache
from common.runtime.coalescer import Coalescer
from gateway.client_wait import LONGEST_WAIT_SECONDS, WaitingClient, waiting_client
from gateway.images.add_rendition import RenditionPolicy
from gateway.images.call_worker import Render, WorkerCall, render_on_worker
from gateway.images.new_files import NewFile
from gateway.sources.editions import edition_of
from gateway.sources.eviction import SourceStorage
from gateway.sources.file_facts import FileFacts
from gateway.sources.pace_lookups import note_lookup, wait_to_look_up
from gateway.sources.read_variant import is_still_stored, read_rendition, read_variant
from gateway.sources.unsigned_budget import Visitor, VisitorBill

CACHE_BYTES = 32 * 1024 * 1024
# What a variant takes in memory besides its picture.
OVERHEAD_BYTES = 4096
# While this many pictures wait to be stored, further small pictures are only kept in memory.
MAX_PENDING_STORES = 128
# How long a gateway that stops waits for its pictures to be stored.
FLUSH_SECONDS = 2.0
# The size of an SVG or a PDF says little about its cost. So an unsigned render is stopped once its CPU time
# exceeds the base plus the factor times the estimated time.
VECTOR_BASE_CPU_SECONDS = 2.0
VECTOR_CPU_FACTOR = 4


@dataclass(frozen=True, slots=True)
class VariantRequest:
    """The variant that a request needs. Requests share a read or a render if these objects are equal.

    Attributes:
        steps: The canonical processing.
        operators_marks: The watermarks that the operator has configured. They may belong to another owner.
        is_new_image: The image was added while this request ran, so the store has no variant of it.
        for_placeholder: The variant only serves to obtain a mean colour and a ThumbHash. No URL shows its picture.
        options: What the URL and the settings decide about the render. An option that changes the variant's bytes
            belongs into `key_prefix`.
        file: The image's file, if this request has just fetched it.
        edition: Renames the variants that an earlier release rendered wrongly (see editions.py).
    """

    upload: Viewed = field(compare=False)
    steps: Processing = field(compare=False)
    visitor: Visitor
    operators_marks: frozenset[UUID] = frozenset()
    is_new_image: bool = field(default=False, compare=False)
    for_placeholder: bool = False
    options: RenderOptions = DEFAULT_OPTIONS
    file: NewFile | None = field(default=None, compare=False)
    edition: int = field(init=False)
    id: VariantId = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "edition", edition_of(self.upload, self.options.optimizations))
        object.__setattr__(self, "id", VariantId.of(self.upload.id, self.key_prefix + self.steps.canonical))

    @property
    def key_prefix(self) -> str:
        """The text that is hashed together with the processing to give the variant's name.

        It keeps apart variants that have the same processing but different bytes. It is empty if the processing alone
        decides the bytes. The wording is part of the names of stored variants, so it must never change.
        """
        prefix = f"edition {self.edition} of " if self.edition else ""
        if self.for_placeholder:
            return f"{prefix}placeholder of "
        if self.options.keeps_credit:
            prefix += "credited "
        if self.options.optimizations:
            prefix += f"leeway {self.options.optimizations.value} for "
        return prefix


class _TimedVariant(NamedTuple):
    """A new variant, and how long the worker took for it."""

    variant: Variant
    seconds: float


class Variants:
    """Finds variants, makes the missing ones, and caches them in memory."""

    def __init__(
        self, ports: Ports, limits: WorkLimits, facts: FileFacts, policy: RenditionPolicy, stopping: asyncio.Event
    ) -> None:
        self._ports = ports
        self._limits = limits
        self._policy = policy
        self._stopping = stopping
        self._memory: Cache[VariantId, Variant] = Cache(CACHE_BYTES, CACHED_SECONDS, _bytes_in_memory)
        self._facts = facts
        self._reads = Coalescer(self._read, queues=[limits.variant_lookups])
        self._renders = Coalescer(self._render, queues=[limits.renders, limits.passed_calls])
        self._store_tasks: set[asyncio.Task[None]] = set()
        self.storage = SourceStorage(ports, policy.max_renditions)

    async def find_best(self, client: Client, choices: list[VariantRequest]) -> Variant:
        """Returns the first variant that is stored or can be made.

        Raises what `find` does.
        """
        for request in choices[:-1]:
            # Without a watermark or the original, this variant can't be rendered, but a later choice may be stored.
            with suppress(InvalidProcessing, OriginalDeleted):
                return await self.find(client, request)
        return await self.find(client, choices[-1])

    async def find(self, client: Client, request: VariantRequest) -> Variant:
        """Returns the variant, and makes it if it isn't stored.

        Raises RenderFailed, InvalidProcessing, RateLimited, what `located_original` does, and Unavailable on a timeout.
        """
        variant = self._memory.get(request.id)
        if variant and variant.body:
            return variant
        async with waiting_client(client, self._stopping, LONGEST_WAIT_SECONDS) as waiting:
            if not request.is_new_image:
                variant = await waiting.wait_for(self._reads, request)
                if variant:
                    return variant
            return await self._wait_for_render(client, waiting, request)

    async def _wait_for_render(self, client: Client, waiting: WaitingClient, request: VariantRequest) -> Variant:
        """Starts or joins the variant's render, and records how long the client has waited for queue and worker."""
        began = time.perf_counter()
        try:
            async with self._limits.waits.slot(request.visitor.payer):
                rendered = await waiting.wait_for(self._renders, request)
        except BaseException:
            client.timings.add("queue", time.perf_counter() - began)
            raise
        waited_seconds = time.perf_counter() - began
        # A request that joins a running render waits for less than the render's whole time.
        rendering_seconds = min(waited_seconds, rendered.seconds)
        client.timings.add("queue", waited_seconds - rendering_seconds)
        client.timings.add("render", rendering_seconds)
        return rendered.variant

    def forget(self, image_ids: Collection[UUID]) -> None:
        """Drops these images' pictures from memory."""
        for variant_id in [each for each in self._memory if each.image_id in image_ids]:
            self._memory.discard(variant_id)

    async def flush(self) -> None:
        """Waits briefly for the pictures that are being stored, and writes the bookkeeping."""
        if self._store_tasks:
            await asyncio.wait(self._store_tasks, timeout=FLUSH_SECONDS)
        await self.storage.flush()

    # Reading

    async def _read(self, request: VariantRequest) -> Variant | None:
        """Returns the stored variant, or else a rendition with the same processing, or else None."""
        limits = self._limits
        visitor = request.visitor
        # Only lookups of unknown variants are paced, so that a flood of new URLs doesn't delay the popular pictures.
        if self._memory.get_stale(request.id) is None:
            await wait_to_look_up(limits.variant_lookups, visitor, limits.transfers, limits.reads)
        try:
            async with limits.transfers.slot(visitor.payer):
                cached = await self._confirm_cached(request.id)
                if cached:
                    return cached
                variant = await read_variant(self._ports, request.id.key)
        except Unavailable:
            # While the store is down, an expired picture from memory is better than an error.
            stale = self._memory.get_stale(request.id)
            if stale and stale.body:
                return stale
            raise
        note_lookup(limits, visitor, is_stored=variant is not None)

        if variant is None:
            variant = await self._find_rendition(request)
        elif request.for_placeholder and not variant.placeholder:
            return None  # the stored trailer lacks the placeholder, so the variant must be rendered again
        else:
            self.storage.count_variant(visitor.source, request.id, variant, is_new=False)
        if variant:
            self._memory.put(request.id, variant)
        return variant

    async def _confirm_cached(self, variant_id: VariantId) -> Variant | None:
        """Returns the variant from memory, if its picture can still be sent."""
        variant = self._memory.get(variant_id)
        if variant is None:
            return None
        # A large picture is sent from the store, where any gateway may have evicted it.
        if variant.body or await is_still_stored(self._ports, variant):
            return variant
        self._memory.discard(variant_id)
        return None

    async def _find_rendition(self, request: VariantRequest) -> Variant | None:
        """Returns the picture of the image's rendition with the same processing, if there is one."""
        if request.key_prefix:
            return None  # the variant's bytes may differ from those of a rendition with the same processing
        if request.upload.content_type == Format.SVG:
            return None  # a stored rendition of an SVG may be drawn wrongly, or still have its metadata
        with self._limits.paid_by(request.visitor.payer):
            rendition = await self._ports.renditions.rendition(request.upload.id, request.steps.canonical)
            if rendition is None:
                return None
            return await read_rendition(self._ports, rendition)

    # Rendering

    async def _render(self, request: VariantRequest) -> _TimedVariant:
        """Has a worker make the variant, caches it, and begins to store it. Raises what `find` does."""
        cached = self._memory.get(request.id)
        if cached:
            return _TimedVariant(cached, seconds=0)  # another render has just ended
        failure = self._facts.failure_of(request.upload, request)
        if failure:
            raise RenderFailed(failure.code, failure.detail, failure.mark_id)

        render = await self._call_worker(request)
        reply = render.reply
        if isinstance(reply, Failure):
            self._remember_failure(request, reply)
            raise RenderFailed(reply.code, reply.detail, reply.mark_id)
        await self._pin_watermarks(request.visitor, render.unpinned_marks)
        SOURCE_HANDOVERS.labels("taken" if reply.content else "missed").inc()
        SOURCE_RENDER_SECONDS.labels(request.visitor.source.name).inc(reply.seconds)

        variant = _variant_of(request, render, reply)
        self._memory.put(request.id, variant)
        self.storage.offer_placeholder(request.upload, render.steps, reply.rendered)
        if reply.rendered.embedded is not None:
            self.storage.offer_embedded(request.upload.id, reply.rendered.embedded)
        self._store_later(request, render.steps, variant)
        return _TimedVariant(variant, reply.seconds)

    async def _call_worker(self, request: VariantRequest) -> Render:
        visitor = request.visitor
        call = self._plan_call(request)
        is_unsigned_video = Format(request.upload.content_type).is_video and not visitor.is_signed
        video_slot = (
            self._limits.unsigned_videos.slot(Payer(visitor.source.name, Party.SOURCE))
            if is_unsigned_video
            else nullcontext()
        )
        async with video_slot:
            return await render_on_worker(
                self._ports,
                self._limits,
                call,
                request.upload,
                request.steps,
                self._policy,
                content=request.file.content if request.file else None,
                key_prefix=request.key_prefix,
                operators_marks=request.operators_marks,
            )

    def _plan_call(self, request: VariantRequest) -> WorkerCall:
        """Decides who pays for a render, and how much CPU time it may take."""
        upload = request.upload
        visitor = request.visitor
        kind = Format(upload.content_type)
        estimated_seconds = render_seconds(request.steps, kind, (upload.width, upload.height), max(1, upload.frames))

        cpu_seconds = None
        if kind.is_drawn and not visitor.is_signed:
            cpu_seconds = VECTOR_BASE_CPU_SECONDS + VECTOR_CPU_FACTOR * estimated_seconds

        bill = None
        if not visitor.source.is_free_variant(upload, request.steps):
            transfer_seconds = upload.size_bytes / FETCHED_BYTES_PER_SECOND
            bill = VisitorBill(self._ports, visitor, estimated_seconds + transfer_seconds)

        options = replace(
            request.options, is_quick=True, cpu_seconds=cpu_seconds, reads_embedded=not upload.is_embedded_read
        )
        return WorkerCall(
            payer=visitor.source_payer,
            lane=visitor.lane(upload.owner),
            options=options,
            bill=bill,
            was_admitted=request.is_new_image,
        )

    def _remember_failure(self, request: VariantRequest, failure: Failure) -> None:
        """Remembers a worker's failure, so that the next requests don't repeat the render.

        A lost file isn't remembered if the caller may fetch it from the origin and try again.
        """
        may_be_fetched = request.upload.copy is not None or bool(request.steps.marks)
        if failure.code is FailureCode.SOURCE_MISSING and may_be_fetched:
            return
        without_file = replace(request, file=None)  # the record must not keep the file in memory
        self._facts.remember_failure(request.upload, without_file, request.visitor, failure)

    async def _pin_watermarks(self, visitor: Visitor, mark_ids: Collection[UUID]) -> None:
        """Marks watermarks as in use, so that their copies aren't deleted after a 404 at their origin.

        A watermark that is fetched again gets a new id, which would outdate every variant that draws it.
        """
        for mark_id in mark_ids:
            with self._limits.paid_by(visitor.payer):
                await self._ports.keys.mark_linked(mark_id)

    # Storing

    def _store_later(self, request: VariantRequest, rendered_steps: Processing, variant: Variant) -> None:
        """Starts a task that stores a new variant, unless the variant is small and can stay in memory alone."""
        is_small = variant.body is not None
        if is_small and (variant.is_provisional or len(self._store_tasks) >= MAX_PENDING_STORES):
            return
        if variant.is_provisional:
            # The worker has used `fill:auto` in place of `fill:face`, and has stored the large picture. Record it under
            # the steps that were really used, so that a later request for `fill:face` renders the right picture.
            request = replace(request, steps=rendered_steps)
        task = asyncio.create_task(self._store(request, variant))
        self._store_tasks.add(task)
        task.add_done_callback(self._store_tasks.discard)

    async def _store(self, request: VariantRequest, variant: Variant) -> None:
        """Stores a small picture, and counts a picture of any size against the source's `max_bytes`.

        A large picture needs no storing here, because the worker has stored it.
        """
        try:
            if variant.body:
                async with self._limits.transfers.slot(request.visitor.payer):
                    with stage("put"):
                        whole = variant.body + variant.trailer
                        await self._ports.blobs.put(
                            Bucket.PROCESSED, variant.key, whole, variant.content_type, durable=False
                        )
            self.storage.count_variant(request.visitor.source, request.id, variant, is_new=True)
        except Unavailable as error:
            log.warning(
                "variant not stored", image_id=str(request.upload.id), service=error.service, reason=error.reason
            )


def _variant_of(request: VariantRequest, render: Render, picture: RenderedPicture) -> Variant:
    """Returns the variant for a worker's picture. It is provisional if the worker has rendered other steps."""
    result = picture.rendered
    variant = Variant.of(render.key, result, picture.made_at, picture.content)
    if render.steps != request.steps:
        variant = replace(variant, is_provisional=True)
    if request.for_placeholder and result.color and result.thumbhash:
        variant = replace(variant, placeholder=(result.color, result.thumbhash))
    return variant


def _bytes_in_memory(variant: Variant) -> int:
    return OVERHEAD_BYTES + len(variant.body or b"")
