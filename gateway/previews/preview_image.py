"""Render the picture that a link would show, without keeping it.

So it costs no rendition and no quota.
"""

import asyncio
from dataclasses import dataclass
from functools import partial
from uuid import uuid4

from common.domain.accounts.principal import Principal
from common.domain.delivery.link import parse_link_steps
from common.domain.images.focus_followers import steps_for
from common.domain.images.image import Image, Upload
from common.domain.images.rendition import Failure, FailureCode
from common.domain.jobs.job import Lane
from common.domain.processings.processing import Processing
from common.domain.processings.size_limits import check_full_size
from common.domain.visibility.viewers import LINK_MAKER, Standing, Viewed, view_of
from common.errors import Unavailable
from common.formats import Format
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import Client, WorkLimits
from common.runtime.coalescer import Coalescer
from common.usecases.fetch_file import find_mark
from gateway.client_wait import LONGEST_WAIT_SECONDS, waiting_client
from gateway.images.add_rendition import RenditionPolicy
from gateway.images.call_worker import Render, WorkerCall, render_on_worker
from gateway.images.check_page_areas import check_sent_areas
from gateway.images.copy_files import keep_original
from gateway.images.fetch_content import Content, processing_failed
from gateway.links.auto_format import is_photo, link_choices


@dataclass(frozen=True, slots=True)
class Preview:
    """`body`: the picture's bytes, if it is small. `steps`: those that made it, with `format:auto` decided."""

    content: Content
    body: bytes | None
    steps: Processing


class Previews:
    def __init__(self, ports: Ports, limits: WorkLimits, policy: RenditionPolicy, stopping: asyncio.Event) -> None:
        self._ports = ports
        self._limits = limits
        self._policy = policy
        self._stopping = stopping

    async def render(
        self, client: Client, caller: Principal, upload: Image, processing: str, *, is_preset: bool
    ) -> Preview:
        """Returns the picture, with its bytes if it is small.

        A large one is in the store: call `discard` after sending it.

        `processing`: a link's canonical text. `is_preset`: the caller has asked for it by a preset's name.
        The render is dropped if the client leaves.
        Raises InvalidProcessing, ProcessingFailed, what `located_original` does, and Unavailable after too long.
        """
        view_of(LINK_MAKER, Standing.for_owner(upload))
        if not is_preset:
            sent_steps, _ = parse_link_steps(processing)
            await check_sent_areas(self._ports, self._limits, caller.payer, sent_steps, upload)

        async def work(_: None) -> tuple[Processing, Render]:
            chosen = await self._in_format(caller, upload, processing, client.accept)
            return chosen, await self._render(caller, upload, steps_for(upload, chosen))

        async with waiting_client(client, self._stopping, LONGEST_WAIT_SECONDS) as waiting:
            steps, (reply, _, key, _) = await waiting.wait_for(Coalescer(work, cancel_abandoned=True), None)
        if isinstance(reply, Failure):
            raise processing_failed(reply.code, reply.detail)
        content = Content(
            owner=upload.owner,
            filename=upload.filename,
            content_type=reply.rendered.content_type,
            size_bytes=reply.rendered.size_bytes,
            sha256=reply.rendered.sha256,
            bucket=Bucket.PROCESSED,
            key=key,
            is_variant=True,
        )
        return Preview(content, reply.content, steps)

    async def discard(self, content: Content) -> None:
        """Removes a large preview from the store."""
        try:
            await self._ports.blobs.delete(content.bucket, content.key)
        except Unavailable as error:
            log.warning("preview left for the sweep", service=error.service, reason=error.reason)

    async def _in_format(self, caller: Principal, upload: Image, processing: str, accept: str) -> Processing:
        steps, picks_format = parse_link_steps(processing)
        if not picks_format:
            check_full_size(steps, Format(upload.content_type), (upload.width, upload.height), self._policy.limits)
            return steps
        # The choices are cached by the upload.
        best = link_choices(steps, Viewed.for_owner(upload), accept, self._policy)[0]
        if isinstance(best, Processing):
            return best
        async with self._limits.transfers.slot(caller.payer):
            return best.for_photo if best.for_photo and await is_photo(self._ports, upload) else best.usual

    async def _render(self, caller: Principal, upload: Upload, steps: Processing) -> Render:
        # No row records a large preview, so the sweep removes what a crash leaves.
        call = WorkerCall(caller.payer, Lane(upload.owner))
        prefix = f"preview {uuid4()} "
        render = partial(
            render_on_worker, self._ports, self._limits, call, upload, steps, self._policy, key_prefix=prefix
        )
        made = await render()
        if not isinstance(made.reply, Failure) or made.reply.code is not FailureCode.SOURCE_MISSING:
            return made
        async with self._limits.changes.slot(caller.payer):
            lost = await find_mark(self._ports, upload.owner, made.reply.mark_id) if made.reply.mark_id else upload
            if lost is None or not lost.is_copy:
                return made
            await keep_original(self._ports, lost)  # fetches the file again
        return await render()
