"""Finds the pictures that links show, and has those made that nobody has asked for before.

Links are public, so thousands of clients may ask for the same picture at once. Those of one process share each look at the rows,
and the bytes of small pictures. A look takes milliseconds: it adds the rendition if there is none, and doesn't wait for it. So a
picture is made even if its first client leaves, and a client that has left costs nothing.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import cast
from uuid import UUID

from fastapi import Request
from starlette.requests import ClientDisconnect

from common.domain.image import Priority, Upload
from common.domain.job import Job
from common.domain.processing import Processing, parse
from common.domain.rendition import AskedBy, FailureCode, Rendition
from common.errors import ImageNotFound, InvalidProcessing, QuotaExceeded, Unavailable
from common.ports import Ports
from common.ports.status_cache import CACHED_SECONDS
from common.usecases.add_rendition import RenditionPolicy, add_rendition, further_rendition
from common.usecases.fetch_content import content_of, opened
from gateway.answers.auto_format import Choice, choices, is_photo
from gateway.http.streaming import disconnected
from gateway.limits import Limits

LONGEST_WAIT_SECONDS = 20.0
# Pictures up to this size are sent from memory.
SMALL_BYTES = 256 * 1024
KEPT_BYTES = 64 * 1024 * 1024
# What a picture takes beside its bytes, at most.
OVERHEAD_BYTES = 8192
# The account in the limits until the row says whose image a link shows.
VISITORS = "visitors"

Key = tuple[UUID, Processing | Choice | None]
"""An upload's id, and the processing of one of its pictures. None stands for the upload itself."""


@dataclass(frozen=True, slots=True)
class Link:
    """What a link says. `picks_format`: its processing has `format:auto`. `accept`: the header, where the format depends on it."""

    image_id: UUID
    steps: Processing
    picks_format: bool
    accept: str
    expires_at: datetime | None


@dataclass(frozen=True, slots=True)
class Picture:
    """What was found: a rendition, and its result's bytes if they are few. A look at the upload itself also finds the `upload`.

    Not used any more once `changed` is set, because the row may be another or gone, or after `until`, by the event loop's clock."""

    rendition: Rendition
    body: bytes | None
    changed: asyncio.Event
    until: float
    forget: Callable[[], None]
    upload: Upload | None = None

    @property
    def kept_bytes(self) -> int:
        return OVERHEAD_BYTES + len(self.body or b"")


class LinkedPictures:
    def __init__(self, ports: Ports, limits: Limits, policy: RenditionPolicy, stopping: asyncio.Event) -> None:
        self._ports, self._limits, self._policy, self._stopping = ports, limits, policy, stopping
        # The first one is the first to go.
        self._kept: dict[Key, Picture] = {}
        self._kept_bytes = 0
        self._looks: dict[Key, asyncio.Task[Picture]] = {}
        self._watches: dict[Key, asyncio.Task[Picture]] = {}
        self._clients: Counter[asyncio.Task[Picture]] = Counter()

    async def find(self, request: Request, link: Link) -> Picture:
        """Returns what the link shows: a rendition that is final. If the picture is still to be made, this waits for it.

        Raises ImageNotFound, InvalidProcessing, TooManyRenditions, QuotaExceeded, and Unavailable if it takes too long."""
        if not link.picks_format:
            return await self._find(request, (link.image_id, link.steps))
        found = self._current((link.image_id, None)) or await self._wait(request, (link.image_id, None))
        best, *others = choices(link.steps, cast(Upload, found.upload), link.accept, self._policy)
        # Once a watermark is deleted, no other format can be made. But the client may take one that is there.
        while link.steps.marks and others:
            with suppress(InvalidProcessing):
                picture = await self._find(request, (link.image_id, best))
                if (failure := picture.rendition.failure) is None or failure.code is not FailureCode.SOURCE_MISSING:
                    return picture
            best = others.pop(0)
        return await self._find(request, (link.image_id, best))

    async def _find(self, request: Request, key: Key) -> Picture:
        picture = self._current(key)
        return picture if picture and picture.rendition.status.is_final else await self._wait(request, key)

    def _current(self, key: Key) -> Picture | None:
        """Returns what was found in the last seconds, if anything."""
        picture = self._kept.get(key)
        is_current = picture and not picture.changed.is_set() and asyncio.get_running_loop().time() < picture.until
        return picture if is_current else None

    async def _wait(self, request: Request, key: Key) -> Picture:
        """Waits until the picture is final, the client has left, or the time is over."""
        now = asyncio.get_running_loop().time
        deadline = now() + LONGEST_WAIT_SECONDS
        ended = [asyncio.create_task(disconnected(request.receive)), asyncio.create_task(self._stopping.wait())]

        async def result_of(shared: asyncio.Task[Picture]) -> Picture:
            await asyncio.wait([shared, *ended], timeout=deadline - now(), return_when=asyncio.FIRST_COMPLETED)
            if shared.done():
                return shared.result()
            if ended[0].done():
                raise ClientDisconnect
            advice = "The picture is still being made; try again in a few seconds."
            raise Unavailable("workers", "a linked picture isn't ready", advice)

        try:
            picture = self._current(key) or await result_of(self._look(key))
            if key[1] is None or picture.rendition.status.is_final:
                return picture
            async with self._limits.waits.slot(visitors_of(picture.rendition.owner)):
                with self._watched(key) as watching:
                    return await result_of(watching)
        finally:
            for task in ended:
                task.cancel()
            await asyncio.wait(ended)

    @contextmanager
    def _watched(self, key: Key) -> Iterator[asyncio.Task[Picture]]:
        """Yields a task that ends when the picture is final. All its clients share it, so other changes wake none of them."""
        watching = self._watches.get(key)
        if watching is None or watching.done():
            watching = self._watches[key] = asyncio.create_task(self._final(key))
        self._clients[watching] += 1
        try:
            yield watching
        finally:
            self._clients[watching] -= 1
            if not self._clients[watching]:
                del self._clients[watching]
                if self._watches.get(key) is watching:
                    del self._watches[key]
                watching.cancel()

    async def _final(self, key: Key) -> Picture:
        """Looks again whenever the image has changed."""
        while True:
            if (picture := self._current(key)) is None:
                # Unlike `await`, this doesn't cancel the look, and gives way even if it has just ended.
                (looked,), _ = await asyncio.wait([self._look(key)])
                picture = looked.result()
            if picture.rendition.status.is_final:
                return picture
            with suppress(TimeoutError):
                async with asyncio.timeout_at(picture.until):
                    await picture.changed.wait()

    def _look(self, key: Key) -> asyncio.Task[Picture]:
        looking = self._looks.get(key)
        if looking is None:
            looking = self._looks[key] = asyncio.create_task(self._picture(key))
            looking.add_done_callback(partial(self._looked, key))
        return looking

    def _looked(self, key: Key, looking: asyncio.Task[Picture]) -> None:
        del self._looks[key]
        # Whoever waits gets the exception. If everybody has gone, it isn't needed: the next client causes it again.
        if looking.cancelled() or looking.exception():
            return
        self._drop(key)
        picture = self._kept[key] = looking.result()
        self._kept_bytes += picture.kept_bytes
        while self._kept_bytes > KEPT_BYTES:
            self._drop(next(iter(self._kept)))

    def _drop(self, key: Key) -> None:
        picture = self._kept.pop(key, None)
        if picture is not None:
            self._kept_bytes -= picture.kept_bytes
            picture.forget()
            # No notification reaches it any more, so whoever waits for one has to look again.
            picture.changed.set()

    async def _picture(self, key: Key) -> Picture:
        image_id, steps = key
        with ExitStack() as watching:
            # Before the row is read, so that no change is missed.
            changed = watching.enter_context(self._ports.notifier.subscribe(image_id))
            until = asyncio.get_running_loop().time() + CACHED_SECONDS
            if steps is None:
                async with self._limits.reads.slot(VISITORS):
                    first = await self._first_job(image_id)
                return Picture(first.rendition, None, changed, until, watching.pop_all().close, first.upload)
            if isinstance(steps, Choice):
                steps = await self._chosen(image_id, steps)
            rendition = await self._rendition(image_id, steps)
            return Picture(rendition, await self._body(key, rendition), changed, until, watching.pop_all().close)

    async def _chosen(self, image_id: UUID, choice: Choice) -> Processing:
        if before := self._kept.get((image_id, choice)):
            return parse(before.rendition.processing)
        async with self._limits.reads.slot(VISITORS):
            if choice.legacy:
                stored = await self._ports.images.rendition(image_id, choice.legacy.canonical)
                if stored and stored.is_legacy and not stored.failure:
                    return choice.legacy
            if choice.for_photo is None:
                return choice.usual
            upload = (await self._first_job(image_id)).upload
        async with self._limits.transfers.slot(visitors_of(upload.owner)):
            return choice.for_photo if await is_photo(self._ports, upload) else choice.usual

    async def _rendition(self, image_id: UUID, steps: Processing) -> Rendition:
        """Returns the rendition, and adds it if there is none."""
        policy = self._policy
        async with self._limits.reads.slot(VISITORS):
            rendition = await self._ports.images.rendition(image_id, steps.canonical)
            if rendition is not None:
                return rendition
            upload = (await self._first_job(image_id)).upload
        try:
            # This can take seconds while the queue is away, and pictures that are there needn't wait for it.
            async with self._limits.changes.slot(visitors_of(upload.owner)):
                wanted = further_rendition(upload, steps, policy, Priority.HIGH, AskedBy.LINK)
                return await add_rendition(self._ports, wanted, None, policy)
        except QuotaExceeded as error:
            error.detail = "The image's owner has no room left for another picture."  # strangers needn't know how much there is
            raise

    async def _first_job(self, image_id: UUID) -> Job:
        """One row has the upload, whereas the image may have a hundred. Leaves out the names, which can take 100 kilobytes."""
        job = await self._ports.images.job(image_id)
        if job is None or not job.is_first:
            raise ImageNotFound
        return replace(job, upload=replace(job.upload, names={}))

    async def _body(self, key: Key, rendition: Rendition) -> bytes | None:
        """Returns the bytes of a small picture. Raises ImageNotFound if they are gone."""
        result, before = rendition.result, self._kept.get(key)
        if result is None or result.size_bytes > SMALL_BYTES:
            return None
        if before is not None and before.rendition.result == result:
            return before.body
        async with (
            self._limits.transfers.slot(visitors_of(rendition.owner)),
            opened(self._ports, content_of(rendition), None, SMALL_BYTES) as blob,
        ):
            return b"".join([chunk async for chunk in blob.chunks])


def visitors_of(owner: str) -> str:
    """Returns the account, in the limits, of all who follow links to this owner's images."""
    return f"visitors of {owner}"
