"""SQLite and fakes of the other services, with what a client, a worker and the dispatcher do to them.

Their clock stands still until it is turned.
"""

import dataclasses
import hashlib
from collections.abc import Awaitable, Callable
from contextlib import aclosing
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from common.adapters.configured_sources import ConfiguredSources
from common.adapters.memory import (
    MemoryQueue,
    MemoryRenderCalls,
    MemorySelectionStore,
    MemoryStatusCache,
    MemoryStatusNotifier,
)
from common.domain.accounts.principal import Principal
from common.domain.ids import uuid7
from common.domain.images import image as domain
from common.domain.images.image import Image, Priority
from common.domain.images.rendition import FailureCode, ImageStatus, Rendered
from common.domain.jobs.job import Job, RetryPolicy
from common.domain.jobs.message import JobMessage, decode
from common.domain.jobs.report import Tally
from common.domain.processings.processing import DEFAULT, Processing, parse
from common.domain.processings.render_options import DEFAULT_OPTIONS
from common.errors import PictureRefused, RenderInterrupted
from common.formats import Limits
from common.observability.tracing import traceparent
from common.ports import Ports
from gateway.images.add_rendition import RenditionPolicy
from gateway.uploads.store_upload import FIRST_DISPATCH
from tests.support.api.webhooks import NO_WEB, NO_WEBHOOKS
from tests.support.rows.caches import known
from tests.support.rows.memory_stores import MemoryStores
from tests.support.rows.store_image import store_image
from tests.support.rows.stored_rows import set_job_columns
from tests.support.worlds.fakes import FakeBlobStore, FakeEventLog, FakeRenderer, FakeTokenVerifier
from tests.support.worlds.job_runner import new_claimer, process_job
from worker.jobs.dispatch_due import DispatchPolicy
from worker.jobs.policy import ProcessPolicy
from worker.jobs.resume_jobs import Recovery

ALICE = Principal(subject="alice")
BOB = Principal(subject="bob")
ADMIN = Principal(subject="root", roles=frozenset({"admin"}))
STALE = timedelta(minutes=10)
LEASE = timedelta(seconds=30)
RETRY = RetryPolicy(max_attempts=2, max_outages=3, first_delay=timedelta(0))
DISPATCH = DispatchPolicy(stale_after=STALE, retry=RETRY)


def rendered(content: bytes) -> bytes:
    return b"rendered " + content


class ScriptedRenderer(FakeRenderer):
    """Does `meanwhile` in the middle of each render; raises `error`, if any, at each.

    An upload that begins with "bad" is refused each time, and one that begins with "hard" interrupts each of its
    renders.
    """

    def __init__(self) -> None:
        super().__init__()
        self.error: BaseException | None = None
        self.meanwhile: Callable[[], Awaitable[object]] | None = None
        self.calls = 0

    async def render(
        self, source, target, processing, owner, marks=(), shared=None, *, options=DEFAULT_OPTIONS
    ) -> Rendered:
        self.calls += 1
        if self.meanwhile is not None:
            await self.meanwhile()
        if self.error is not None:
            raise self.error
        content = source if isinstance(source, bytes) else source.read_bytes()
        if content.startswith(b"bad"):
            raise PictureRefused(FailureCode.CORRUPT_IMAGE, "The file is damaged.")
        if content.startswith(b"hard"):
            raise RenderInterrupted(FailureCode.MEMORY_LIMIT, "It took too much.")
        self.content = rendered(content)
        return await super().render(source, target, processing, owner)


@dataclasses.dataclass(frozen=True, kw_only=True)
class Upload:
    """What a client sends.

    `further`: processings of further renditions.
    """

    path: Path
    filename: str
    content_type: str
    size_bytes: int
    sha256: str
    width: int
    height: int
    processing: Processing
    priority: Priority
    request_id: str
    idempotency_key: str | None = None
    further: tuple[str, ...] = ()


async def submitted(
    ports: Ports,
    principal: Principal,
    upload: Upload,
    stale_after: timedelta = STALE,
    max_stored_bytes: int | None = None,
    source_key=None,
) -> Image:
    """Does what the gateway does with an upload."""
    processings = upload.processing.canonical, *upload.further
    sent = domain.Upload(
        id=uuid7(),
        owner=principal.subject,
        filename=upload.filename,
        content_type=upload.content_type,
        size_bytes=upload.size_bytes,
        sha256=upload.sha256,
        width=upload.width,
        height=upload.height,
        names={steps: steps for steps in processings} if upload.further else {},
        request_id=upload.request_id,
        traceparent=traceparent(),
    )
    image = Image.new(sent, dict.fromkeys(processings, 0), upload.priority, datetime.now(UTC))
    return await store_image(
        ports, image, source_key or upload.path, stale_after, upload.idempotency_key, max_stored_bytes
    )


class World:
    """All ports, with the actions of a client, a worker and the dispatcher.

    `upload` is what alice sends.
    """

    def __init__(self, folder: Path) -> None:
        self.now = datetime.now(UTC)
        self.folder = folder
        self.images = MemoryStores(lambda: self.now)
        self.blobs = FakeBlobStore()
        self.queue = MemoryQueue()
        self.notifier = MemoryStatusNotifier()
        self.cache = MemoryStatusCache(self.notifier, lambda: self.now.timestamp())
        self.renderer = ScriptedRenderer()
        self.claimer = new_claimer(1)
        self.tally = Tally()
        self.recovery = Recovery()
        self.handover = MemorySelectionStore()
        self.ports = Ports(
            **self.images.ports | {"events": FakeEventLog(), "webhooks": NO_WEBHOOKS},
            blobs=self.blobs,
            queue=self.queue,
            gauge=self.queue,
            dead_letters=self.queue,
            messages=self.queue,
            cache=self.cache,
            notifier=self.notifier,
            renders=MemoryRenderCalls(),
            selections=self.handover,
            tokens=FakeTokenVerifier({}),
            web=NO_WEB,
            sources=ConfiguredSources([]),
        )
        path = folder / "upload"
        content = b"a picture"
        path.write_bytes(content)
        self.upload = Upload(
            path=path,
            filename="cat.jpg",
            content_type="image/jpeg",
            size_bytes=len(content),
            sha256=hashlib.sha256(content).hexdigest(),
            width=1600,
            height=1200,
            processing=parse(DEFAULT),
            priority=Priority.HIGH,
            request_id="request-1",
        )

    def upload_of(self, content: bytes, **changes: Any) -> Upload:
        path = self.folder / content[:100].decode()
        path.write_bytes(content)
        sha256 = hashlib.sha256(content).hexdigest()
        return dataclasses.replace(self.upload, path=path, size_bytes=len(content), sha256=sha256, **changes)

    def let_pass(self, time: timedelta) -> None:
        self.now += time

    async def submit(
        self, upload: Upload | None = None, ports: Ports | None = None, principal: Principal = ALICE
    ) -> Image:
        return await submitted(ports or self.ports, principal, upload or self.upload)

    async def process(self, image: Image | Job, ports: Ports | None = None, retry: RetryPolicy = RETRY) -> Image | None:
        """Returns what became of it."""
        policy = ProcessPolicy(lease=LEASE, retry=retry, stale_after=STALE)
        job = JobMessage(job_id=image.id, request_id=image.request_id)
        await process_job(
            ports or self.ports, self.renderer, policy, job, new_claimer(1), tally=self.tally, recovery=self.recovery
        )
        return await self.images.get(image.id)

    async def work(self, retry: RetryPolicy = RETRY) -> None:
        """A worker carries out every message that there is."""
        async with aclosing(self.queue.deliveries(1)) as deliveries:
            while await self.waiting():
                delivery = await anext(deliveries)
                job = decode(delivery.body, delivery.request_id, delivery.priority)
                await process_job(
                    self.ports,
                    self.renderer,
                    ProcessPolicy(lease=LEASE, retry=retry, stale_after=STALE),
                    job,
                    self.claimer,
                )
                await delivery.ack()

    async def waiting(self) -> int:
        """How many messages there are."""
        depths = await self.queue.depths()
        return sum(depths.values()) - depths["dead"]

    async def image_in(self, status: ImageStatus) -> Job:
        """One of alice's that came to be in that state as images do."""
        image = await self.submit()
        if status is ImageStatus.UPLOADED:
            # nobody has published it yet
            unpublished = {"state": "new", "version": 1, "queued_at": None, "due_at": self.now + FIRST_DISPATCH}
            await set_job_columns(self.images, image.id, **unpublished)
        elif status is ImageStatus.PROCESSING:
            await self.images.claim(image.id, LEASE)
        elif status is ImageStatus.COMPLETED:
            await self.process(image)
        elif status is ImageStatus.FAILED:
            self.renderer.error = PictureRefused(FailureCode.CORRUPT_IMAGE, "The file is damaged.")
            await self.process(image)
            self.renderer.error = None
        found = self.images.rows[image.id].job
        assert found.rendition.status is status
        return found

    async def remains(self, image: Image | Job) -> list[str]:
        """What there still is of an image."""
        found = ["row"] if image.id in {*self.images.uploads, *self.images.rows, *self.images.deletions} else []
        found += [f"key {text}" for (_, text), image_id in self.images.keys.items() if image_id == image.id]
        found += [f"{bucket}/{key}" for bucket, key in self.blobs.objects if key.startswith(str(image.id))]
        return found + (["cache"] if await known(self.cache, image.id) else [])


LIMITS = Limits(pixels=10**8, frames=100, total_pixels=10**9, result_bytes=10**9)
RENDITIONS = RenditionPolicy(
    limits=LIMITS, render_seconds=30, max_renditions=10, max_stored_bytes=None, stale_after=STALE
)
