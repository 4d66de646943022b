"""Tracks the use of a source's cached files in the background, and evicts the least used.

Two kinds of files count against a source's `max_bytes`. A *variant* is a rendered picture. A *query copy* is an
origin's file that was fetched with a query, as in `get.php?id=7`.

The same background task also saves *placeholders*. An image without renditions takes its placeholder, a mean colour
and a ThumbHash, from the variants that are rendered of it. A copy gets its embedded facts that way too.

No request waits for this work. The task writes in batches, and only asks the database for a source's total size when
an estimate says that the source may be full. If a crash or an outage loses a batch, a variant is recorded at its next
use, or else the periodic sweep deletes it.
"""

import asyncio
import time
from collections import defaultdict
from collections.abc import Iterable
from contextlib import suppress
from contextvars import Context
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import NamedTuple
from uuid import UUID

from common.domain.images.embedded import Embedded
from common.domain.images.image import Original
from common.domain.images.rendition import Rendered
from common.domain.processings.processing import Processing
from common.domain.sources.source import Source
from common.domain.sources.variant import Variant, VariantId, VariantUse, day_of, shows_whole_picture
from common.domain.steps import Crop
from common.errors import Unavailable
from common.formats import Format
from common.observability.telemetry import SOURCE_EVICTIONS, log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.overlap import overlap
from common.usecases.announce import announce_images
from common.usecases.record_embedded import record_embedded

# The pause between writes.
WRITE_SECONDS = 1.0
# How long an estimate of a source's free bytes is trusted. It goes stale because other gateways add bytes too.
ESTIMATE_SECONDS = 30.0
# The most rows in one database call, and the most calls in one round of eviction.
BATCH_ROWS = 500
MAX_BATCHES = 10
# While this many entries wait to be written, further ones are dropped.
MAX_PENDING_ENTRIES = 10_000
# This share of `max_bytes` is freed in advance, so that a full source isn't measured for each batch.
HEADROOM = 0.01


@dataclass(slots=True)
class _Batch:
    """What one source has used since the last write.

    Attributes:
        copy_ids: The query copies.
        new_bytes: The size of each variant or copy that is new.
    """

    variants: dict[VariantId, VariantUse] = field(default_factory=dict)
    copy_ids: set[UUID] = field(default_factory=set)
    new_bytes: dict[VariantId | UUID, int] = field(default_factory=dict)


class _FreeSpaceEstimate(NamedTuple):
    """A source's free bytes. `until` is when the estimate expires, by the monotonic clock."""

    free_bytes: int
    until: float


class SourceStorage:
    """Keeps each source within its `max_bytes`, for one process.

    An image keeps about `max_per_image` variants.
    """

    def __init__(self, ports: Ports, max_per_image: int) -> None:
        self._ports = ports
        self._max_per_image = max_per_image
        self._batches: dict[Source, _Batch] = defaultdict(_Batch)
        # For each image: whether the rendered picture shows the whole image, and that picture with its placeholder.
        self._placeholders: dict[UUID, tuple[bool, Rendered]] = {}
        self._embedded: dict[UUID, Embedded] = {}
        self._estimates: dict[Source, _FreeSpaceEstimate] = {}
        self._writer_task: asyncio.Task[None] | None = None
        self._flush_requested = asyncio.Event()

    def count_variant(self, source: Source, variant_id: VariantId, variant: Variant, *, is_new: bool) -> None:
        """Counts a variant that was stored or read from the store."""
        batch = self._batch_of(source)
        if len(batch.variants) < MAX_PENDING_ENTRIES:
            batch.variants[variant_id] = VariantUse(variant.size_bytes, variant.made_at)
            if is_new:
                batch.new_bytes[variant_id] = variant.size_bytes

    def count_query_copy(self, source: Source, upload: Original) -> None:
        """Counts the use of a query copy, and its bytes if it was fetched just now."""
        copy = upload.copy
        if copy is None:
            return
        batch = self._batch_of(source)
        if len(batch.copy_ids) < MAX_PENDING_ENTRIES:
            batch.copy_ids.add(upload.id)
        was_just_fetched = time.time() < copy.checked_at.timestamp() + ESTIMATE_SECONDS
        if was_just_fetched and not copy.purged_at:
            batch.new_bytes[upload.id] = upload.size_bytes

    def offer_placeholder(self, upload: Original, steps: Processing, rendered: Rendered) -> None:
        """Queues a rendered picture's placeholder for its image. A whole picture is preferred to a crop."""
        if upload.content_type == Format.JPEG and isinstance(steps.leading_step, Crop):
            # An image with a placeholder counts as fully readable. This render doesn't prove that, because the decoder
            # may have stopped at the crop's lower edge.
            return
        if not rendered.color or len(self._placeholders) >= MAX_PENDING_ENTRIES:
            return
        is_whole = shows_whole_picture(upload, steps, rendered)
        if is_whole or upload.id not in self._placeholders:
            self._placeholders[upload.id] = is_whole, rendered
            self._write_soon()

    def offer_embedded(self, image_id: UUID, embedded: Embedded) -> None:
        """Queues what a render has read in an image's file."""
        if len(self._embedded) < MAX_PENDING_ENTRIES:
            self._embedded[image_id] = embedded
            self._write_soon()

    async def flush(self) -> None:
        """Writes all pending batches."""
        if self._writer_task:
            self._flush_requested.set()
            await asyncio.wait([self._writer_task])
            self._flush_requested.clear()

    def _batch_of(self, source: Source) -> _Batch:
        """Returns the source's batch, and makes sure that it will be written."""
        self._write_soon()
        return self._batches[source]

    def _write_soon(self) -> None:
        if self._writer_task is None or self._writer_task.done():
            # The task gets an empty context, because its log lines don't belong to the request that starts it.
            self._writer_task = asyncio.create_task(self._write_all(), context=Context())

    async def _write_all(self) -> None:
        """Writes the pending batches and placeholders every WRITE_SECONDS, until none is left."""
        while self._batches or self._placeholders or self._embedded:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._flush_requested.wait(), WRITE_SECONDS)
            batches = self._batches
            placeholders = self._placeholders
            embedded = self._embedded
            self._batches = defaultdict(_Batch)
            self._placeholders = {}
            self._embedded = {}
            try:
                for source, batch in batches.items():
                    await self._write_batch(source, batch)
                await self._write_placeholders(placeholders)
                await record_embedded(self._ports, embedded)
            except Unavailable as error:
                log.warning("sources' bookkeeping not written", service=error.service, reason=error.reason)

    async def _write_batch(self, source: Source, batch: _Batch) -> None:
        """Records a batch's uses, and evicts what no longer fits."""
        store = self._ports.variants
        today = day_of(datetime.now(UTC))
        for variant_ids in _chunked(list(batch.variants)):
            uses = {each: batch.variants[each] for each in variant_ids}
            recorded = await store.record(source.name, uses, today, self._max_per_image)
            SOURCE_EVICTIONS.labels(source.name).inc(len(recorded.evicted))
            await self._delete([*recorded.orphans, *recorded.evicted])
        for copy_ids in _chunked(list(batch.copy_ids)):
            await store.mark_used(source.name, copy_ids, today)
        if batch.new_bytes:
            await self._make_room(source, list(batch.new_bytes.values()))

    async def _write_placeholders(self, placeholders: dict[UUID, tuple[bool, Rendered]]) -> None:
        for image_ids in _chunked(list(placeholders)):
            changed = await self._ports.images.lend_placeholders({each: placeholders[each] for each in image_ids})
            await announce_images(self._ports, changed)

    async def _make_room(self, source: Source, new_sizes: list[int]) -> None:
        """Keeps the source within its `max_bytes`, after variants or copies of these sizes were added."""
        new_bytes = sum(new_sizes)
        estimate = self._estimates.get(source)
        if estimate and new_bytes <= estimate.free_bytes and time.monotonic() < estimate.until:
            self._estimates[source] = _FreeSpaceEstimate(estimate.free_bytes - new_bytes, estimate.until)
            return

        free_bytes = source.max_bytes - await self._ports.variants.charged_bytes(source.name)
        until = time.monotonic() + ESTIMATE_SECONDS
        # One huge picture must not evict everything else. So count at most half of `max_bytes` for the largest new
        # picture, and let the source exceed its limit by the rest.
        tolerated_bytes = max(0, max(new_sizes) - source.max_bytes // 2)
        excess_bytes = -free_bytes - tolerated_bytes
        if excess_bytes > 0:
            free_bytes += await self._evict(source, excess_bytes + int(source.max_bytes * HEADROOM))
        self._estimates[source] = _FreeSpaceEstimate(free_bytes, until)

    async def _evict(self, source: Source, wanted_bytes: int) -> int:
        """Evicts the least used variants and copies, and returns how many bytes that has freed."""
        freed_bytes = 0
        for _ in range(MAX_BATCHES):
            freed = await self._ports.variants.free_bytes(source.name, wanted_bytes - freed_bytes, BATCH_ROWS)
            freed_bytes += freed.size_bytes
            SOURCE_EVICTIONS.labels(source.name).inc(len(freed.variants) + len(freed.copies))
            await announce_images(self._ports, freed.copies)
            await self._delete(freed.variants)
            if freed_bytes >= wanted_bytes or not freed.size_bytes:
                break
        return freed_bytes

    async def _delete(self, variants: list[VariantId]) -> None:
        await overlap(lambda each: self._ports.blobs.delete(Bucket.PROCESSED, each.key), variants)


def _chunked[T](items: list[T]) -> Iterable[list[T]]:
    """Splits a list into parts of at most BATCH_ROWS."""
    return (items[start : start + BATCH_ROWS] for start in range(0, len(items), BATCH_ROWS))
