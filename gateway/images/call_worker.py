"""Have a worker render, read or measure a file while a client waits.

These calls create no job and aren't retried later. Each holds a slot of the gateway's limit on renders, ends at its
deadline, and is paid for with the CPU time that the worker reports.
"""

import asyncio
from collections.abc import AsyncIterator, Collection
from contextlib import AsyncExitStack, asynccontextmanager, nullcontext
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple, Protocol
from uuid import UUID

from common.domain.accounts.payer import Payer
from common.domain.images.image import KeyedOriginal
from common.domain.images.rendition import Failure
from common.domain.jobs.job import Check, Lane
from common.domain.processings.processing import Processing, parse
from common.domain.processings.render_options import DEFAULT_OPTIONS, RenderOptions
from common.domain.sources.variant import VariantId
from common.domain.visibility.viewers import Viewed
from common.errors import FileLost, Unavailable
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.render_calls import (
    AnyReply,
    MeasureReply,
    MeasureRequest,
    RenderReply,
    RenderRequest,
)
from common.ports.renderer import FACE_MODELS
from common.ports.work_limits import WorkLimits
from common.usecases.fetch_file import mark_is_gone
from gateway.images.add_rendition import RenditionPolicy, expected_bytes_of
from gateway.images.check_watermarks import check_marks, sizes_of
from gateway.images.copy_files import keep_original, located_original
from gateway.images.passed_call import PassedCall

_VALIDATION = parse(Check.processing)


class Bill(Protocol):
    """Pays for one call from a budget."""

    async def admit(self, size_bytes: int) -> None:
        """Pays the estimate for a picture of about this size.

        Raises RateLimited.
        """

    async def charge(self, cpu_seconds: float) -> None:
        """Pays the rest of what the call has cost.

        Raises nothing.
        """


@dataclass(frozen=True, slots=True)
class WorkerCall:
    """Who pays for a call, and how much time it may take.

    Attributes:
        payer: Whose share of the gateway's limits the call uses.
        lane: Whom the workers charge.
        wait_seconds: The time for getting a slot and a reply. None leaves only the timeout of `ports.renders`.
        options: Passed on to the render process. Measuring has none.
        bill: The budget that pays for the call, if there is one.
        was_admitted: The request has already waited for a slot once, so it goes ahead of the payer's other calls.
    """

    payer: Payer
    lane: Lane
    wait_seconds: float | None = None
    options: RenderOptions = DEFAULT_OPTIONS
    bill: Bill | None = None
    was_admitted: bool = False


class Render(NamedTuple):
    """The outcome of a render.

    Attributes:
        reply: The picture, or why there is none.
        steps: What was rendered. It has `fill:auto` in place of `fill:face` if the worker lacks the face models.
        key: Where the worker has stored the picture, if it is too large for a reply.
        unpinned_marks: The watermarks that came from a source, and would be deleted if its origin answered 404.
    """

    reply: RenderReply
    steps: Processing
    key: str
    unpinned_marks: tuple[UUID, ...] = ()


async def render_on_worker(
    ports: Ports,
    limits: WorkLimits,
    call: WorkerCall,
    image: KeyedOriginal,
    steps: Processing,
    policy: RenditionPolicy | None,
    *,
    content: bytes | Path | None = None,
    key_prefix: str = "",
    operators_marks: Collection[UUID] = (),
) -> Render:
    """Checks the processing and its watermarks against the policy, and has a worker render it.

    Args:
        policy: The operator's limits on renditions. With None, they aren't checked, and no estimate is paid.
        content: The image's file, if the caller has it.
        key_prefix: Changes the key of a large picture, so that it isn't found as a cached variant.
        operators_marks: Passed on to `check_marks`.

    Raises:
        InvalidProcessing, RateLimited, Unavailable, and what `located_original` does.
    """
    if content is None:
        image.check_has_original()  # before the call waits or pays
    marks: list[Viewed] = []
    if steps.marks:
        with limits.paid_by(call.payer):
            marks = await check_marks(ports, image.owner, [steps], operators_marks)
    if policy:
        await _admit(ports, call, image, steps, policy, marks)

    unpinned_marks = await _store_marks(ports, limits, call.payer, marks)
    if isinstance(unpinned_marks, Failure):
        return Render(reply=unpinned_marks, steps=steps, key="")

    located = located_original(ports, image) if content is None else nullcontext(content)
    async with _in_slot(ports, limits, call) as if_passed_on, located as original:

        async def render(processing: Processing) -> Render:
            variant_name = key_prefix + processing.canonical
            request = RenderRequest(
                lane=call.lane,
                original=original,
                processing=processing.canonical,
                marks=tuple(mark.raw_object for mark in marks),
                large_key=VariantId.of(image.id, variant_name).key,
                options=replace(call.options, original_size=image.size_to_keep),
                if_passed_on=if_passed_on,
            )
            reply = await ports.renders.call(request)
            await _charge(call, reply)
            return Render(reply, processing, request.large_key, unpinned_marks)

        try:
            return await render(steps)
        except Unavailable as error:
            # A crop can do without finding faces. A picture that must hide them can't.
            if error.service != FACE_MODELS or steps.hides_faces:
                raise
            log.warning("fill:auto shown in place of fill:face", reason=error.reason)
        return await render(steps.without_faces())


async def read_on_worker(
    ports: Ports, limits: WorkLimits, call: WorkerCall, image: KeyedOriginal, content: bytes | Path | None = None
) -> Failure | None:
    """Has a worker decode the whole file, and returns the failure if it can't.

    Raises Unavailable.
    """
    render = await render_on_worker(ports, limits, call, image, _VALIDATION, policy=None, content=content)
    return render.reply if isinstance(render.reply, Failure) else None


async def measure_on_worker(
    ports: Ports, limits: WorkLimits, call: WorkerCall, document: KeyedOriginal | bytes | Path, page: int = 1
) -> MeasureReply:
    """Has a worker measure a document's page.

    Raises Unavailable, and what `located_original` does.
    """
    located = located_original(ports, document) if isinstance(document, KeyedOriginal) else nullcontext(document)
    size = document.size_to_keep if isinstance(document, KeyedOriginal) else None
    async with _in_slot(ports, limits, call) as if_passed_on, located as original:
        request = MeasureRequest(
            lane=call.lane, original=original, page=page, original_size=size, if_passed_on=if_passed_on
        )
        reply = await ports.renders.call(request)
    await _charge(call, reply)
    return reply


async def _admit(
    ports: Ports,
    call: WorkerCall,
    image: KeyedOriginal,
    steps: Processing,
    policy: RenditionPolicy,
    marks: list[Viewed],
) -> None:
    """Checks that the policy allows the picture and that the disk has room, and then pays its estimated cost."""
    size_bytes = expected_bytes_of(image, steps, policy, sizes_of(marks))
    ports.blobs.check_free_space()  # the rest of the disk is for the results of accepted uploads
    if call.bill:
        await call.bill.admit(size_bytes)


async def _charge(call: WorkerCall, reply: AnyReply) -> None:
    if call.bill and reply.cpu_seconds:
        await call.bill.charge(reply.cpu_seconds)


@asynccontextmanager
async def _in_slot(ports: Ports, limits: WorkLimits, call: WorkerCall) -> AsyncIterator[PassedCall]:
    """Holds a render slot, and raises Unavailable at the call's deadline.

    A worker that lacks a font or a plugin passes the call on to another. The yielded object then gives up the slot, so
    that this wait holds up no other call.
    """
    try:
        async with asyncio.timeout(call.wait_seconds), AsyncExitStack() as slot:
            await slot.enter_async_context(limits.renders.slot(call.payer, was_admitted=call.was_admitted))
            slot.enter_context(limits.renders.working())
            yield PassedCall(ports, limits, call.payer, slot)
    except TimeoutError:
        detail = "A worker must read this picture first, and none is free. Try again in a few seconds."
        raise Unavailable("workers", f"no reply to a render call in {call.wait_seconds} s", detail) from None


async def _store_marks(
    ports: Ports, limits: WorkLimits, payer: Payer, marks: list[Viewed]
) -> tuple[UUID, ...] | Failure:
    """Puts watermarks that come from a source into the object store, where workers read them.

    A pinned watermark is kept there already. Returns the ids of the others, or a failure if a file is gone.
    """
    unpinned = []
    for mark in marks:
        if not mark.copy:
            continue  # an upload is always in the store
        async with limits.changes.slot(payer):
            if await ports.keys.is_pinned(mark.id):
                continue
            try:
                await keep_original(ports, mark)
            except FileLost:
                return mark_is_gone(mark.id).failure
            unpinned.append(mark.id)
    return tuple(unpinned)
