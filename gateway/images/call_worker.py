"""Have a worker render, read or measure a file while a client waits.

This is the gateway's side of `RenderCalls`.
"""

import asyncio
from collections.abc import AsyncIterator, Collection
from contextlib import AsyncExitStack, asynccontextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple, Protocol
from uuid import UUID

from common.domain.editions import STAND_IN_PREFIX, stand_in_leeway
from common.domain.image import Upload
from common.domain.job import VALIDATION, Account
from common.domain.leeway import Leeway
from common.domain.processing import Processing, parse
from common.domain.rendition import Failure
from common.domain.variant import VariantId
from common.errors import FileLost, Unavailable
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.render_calls import (
    AnyReply,
    MeasureReply,
    MeasureRequest,
    RenderedPicture,
    RenderReply,
    RenderRequest,
    StandIn,
)
from common.ports.renderer import FACE_MODELS
from common.ports.work_limits import WorkLimits
from common.usecases.fetch_file import mark_is_gone
from gateway.images.add_rendition import RenditionPolicy, expected_bytes_of
from gateway.images.check_watermarks import check_marks, sizes_of
from gateway.images.copy_files import keep_original, located_original
from gateway.images.passed_call import PassedCall

_VALIDATION = parse(VALIDATION)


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
    """Who pays for a call, and what it may take.

    It takes the gateway's slots of `sender`, and the workers charge `account`.

    `wait_seconds` includes the wait for a slot. Without it, only the port's own timeout applies. `was_admitted`: see
    `Slots`.
    `is_quick`, `cpu_seconds`, `leeway`: as for `Renderer.render`. A worker that lacks the `edition` renders a stand-in.
    """

    sender: str
    account: Account
    wait_seconds: float | None = None
    is_quick: bool = False
    cpu_seconds: float | None = None
    leeway: Leeway = Leeway.NONE
    edition: int = 0
    bill: Bill | None = None
    was_admitted: bool = False


class Render(NamedTuple):
    """A worker's reply.

    `key`: where a large picture is stored. `unpinned_marks`: the watermarks that a 404 would still delete.

    `steps` are those that were rendered. They have `fill:auto` in place of `fill:face` if the worker lacks the face
    models.
    """

    reply: RenderReply
    steps: Processing
    key: str
    unpinned_marks: tuple[UUID, ...] = ()


async def render_on_worker(
    ports: Ports,
    limits: WorkLimits,
    call: WorkerCall,
    image: Upload,
    steps: Processing,
    policy: RenditionPolicy | None,
    *,
    content: bytes | Path | None = None,
    key_prefix: str = "",
    operators_marks: Collection[UUID] = (),
) -> Render:
    """Checks the processing and its watermarks against the policy, and has a worker render it.

    `content`: the image's file, if the caller has it. `key_prefix` keeps a large picture from being found as a variant.
    `operators_marks`: as for `check_marks`. The call's bill is paid after the checks.
    Raises InvalidProcessing, RateLimited, Unavailable, and what `located_original` does.
    """
    marks: list[Upload] = []
    if steps.marks:
        async with limits.reads.slot(call.sender):
            marks = await check_marks(ports, image.owner, [steps], operators_marks)
    if policy:
        size_bytes = expected_bytes_of(image, steps, policy, sizes_of(marks))
        ports.blobs.check_free_space()  # the rest of the disk is for the results of accepted uploads
        if call.bill:
            await call.bill.admit(size_bytes)
    unpinned = await _store_marks(ports, limits, call.sender, marks)
    if isinstance(unpinned, Failure):
        return Render(unpinned, steps, "")
    located = located_original(ports, image) if content is None else nullcontext(content)
    async with _in_slot(ports, limits, call) as if_passed_on, located as original:

        async def render(made: Processing) -> Render:
            stand_in = _stand_in(call, image, key_prefix + made.canonical)
            request = RenderRequest(
                account=call.account,
                original=original,
                processing=made.canonical,
                marks=tuple(mark.raw_object for mark in marks),
                large_key=VariantId.of(image.id, key_prefix + made.canonical).key,
                is_quick=call.is_quick,
                cpu_seconds=call.cpu_seconds,
                leeway=call.leeway,
                stand_in=stand_in,
                if_passed_on=if_passed_on,
            )
            reply = await ports.renders.call(request)
            await _charge(call, reply)
            used = (
                stand_in
                if stand_in and isinstance(reply, RenderedPicture) and reply.edition < call.edition
                else request
            )
            return Render(reply, made, used.large_key, unpinned)

        try:
            return await render(steps)
        except Unavailable as error:
            if error.service != FACE_MODELS or steps.hides_faces:
                raise
            log.warning("fill:auto shown in place of fill:face", reason=error.reason)
        return await render(steps.without_faces())


async def read_on_worker(
    ports: Ports, limits: WorkLimits, call: WorkerCall, image: Upload, content: bytes | Path | None = None
) -> Failure | None:
    """Has a worker decode the whole file.

    Returns why it couldn't, if so. Raises Unavailable.
    """
    reply = (await render_on_worker(ports, limits, call, image, _VALIDATION, None, content=content)).reply
    return reply if isinstance(reply, Failure) else None


async def measure_on_worker(
    ports: Ports, limits: WorkLimits, call: WorkerCall, pdf: Upload | bytes | Path, page: int = 1
) -> MeasureReply:
    """Has a worker measure a PDF's page.

    Raises Unavailable, and what `located_original` does.
    """
    located = located_original(ports, pdf) if isinstance(pdf, Upload) else nullcontext(pdf)
    async with _in_slot(ports, limits, call) as if_passed_on, located as original:
        request = MeasureRequest(account=call.account, original=original, page=page, if_passed_on=if_passed_on)
        reply = await ports.renders.call(request)
    await _charge(call, reply)
    return reply


async def _charge(call: WorkerCall, reply: AnyReply) -> None:
    if call.bill and reply.cpu_seconds:
        await call.bill.charge(reply.cpu_seconds)


def _stand_in(call: WorkerCall, image: Upload, name: str) -> StandIn | None:
    if not call.edition:
        return None
    key = VariantId.of(image.id, STAND_IN_PREFIX + name).key
    return StandIn(edition=call.edition, large_key=key, leeway=stand_in_leeway(image, call.leeway))


@asynccontextmanager
async def _in_slot(ports: Ports, limits: WorkLimits, call: WorkerCall) -> AsyncIterator[PassedCall]:
    try:
        async with asyncio.timeout(call.wait_seconds), AsyncExitStack() as slot:
            await slot.enter_async_context(limits.renders.slot(call.sender, was_admitted=call.was_admitted))
            slot.enter_context(limits.renders.working())
            yield PassedCall(ports, limits, call.sender, slot)
    except TimeoutError:
        detail = "A worker must read this picture first, and none is free. Try again in a few seconds."
        raise Unavailable("workers", f"no reply to a render call in {call.wait_seconds} s", detail) from None


async def _store_marks(
    ports: Ports, limits: WorkLimits, sender: str, marks: list[Upload]
) -> tuple[UUID, ...] | Failure:
    """Puts the files of copies into the store, where workers read watermarks.

    Returns the ids of those that aren't pinned.
    """
    unpinned = []
    for mark in (each for each in marks if each.copy):
        async with limits.changes.slot(sender):
            if not await ports.keys.is_pinned(mark.id):
                try:
                    await keep_original(ports, mark)
                except FileLost:
                    return mark_is_gone(mark.id).failure
                unpinned.append(mark.id)
    return tuple(unpinned)
