"""Finds the picture that a link shows, and adds its rendition on the first request.

Links are public, so thousands of clients may request the same picture at once. A cache holds recent rows and small
pictures. On a miss, concurrent requests share one query, and then one wait for the worker.

Workers take jobs in their order, so a new link waits here while they have enough to do. Once it is a job, its picture
is made even if its clients leave.
"""

import asyncio
import hashlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING
from uuid import UUID

from common.domain.accounts.payer import ANY_VISITOR, Party, Payer
from common.domain.delivery.link import Link, seconds_left
from common.domain.images.image import Priority
from common.domain.images.rendition import AskedBy, FailureCode, ImageStatus, Rendition
from common.domain.jobs.job import Job
from common.domain.jobs.turn_cost import estimated_seconds
from common.domain.processings.processing import Processing, parse
from common.domain.sources.variant import SMALL_BYTES
from common.domain.steps.plugin import AbsentStep
from common.domain.visibility.viewers import PRIVATE_LINK_HOLDER, Standing, View, Viewed, Viewer, view_of
from common.errors import (
    BlobNotFound,
    ImageNotFound,
    InvalidProcessing,
    OriginalDeleted,
    QuotaExceeded,
    TooManyRenditions,
    Unreadable,
)
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.status_cache import CACHED_SECONDS
from common.ports.work_limits import Client, WorkLimits
from common.runtime.cache import Cache
from common.runtime.coalescer import Coalescer
from common.usecases.read_object import read_object
from gateway.client_wait import LONGEST_WAIT_SECONDS, WaitingClient, waiting_client
from gateway.images.add_rendition import RenditionPolicy, add_rendition, further_rendition, shrink_unless_exact
from gateway.images.copy_files import keep_original
from gateway.images.fetch_content import deleted_original_as_missing
from gateway.links.auto_format import Choice, is_photo, link_choices
from gateway.links.retry_picture import retry_picture

if TYPE_CHECKING:
    from common.adapters.sql.images.pictures.renditions import LinkedRendition

CACHE_BYTES = 64 * 1024 * 1024
UPLOAD_CACHE_BYTES = CACHE_BYTES // 4
# The maximum that a cache entry takes beside the picture's bytes.
OVERHEAD_BYTES = 8192
# While links wait, the jobs before them are polled with growing pauses, because no notification comes without Redis.
FIRST_POLL_SECONDS = 0.25
# A link that waits for room in its image tries again this often, if no notification comes.
ROOM_POLL_SECONDS = 1.0

Key = tuple[UUID, Processing | Choice]
"""An image's id, and the processing of one of its renditions."""


@dataclass(frozen=True, slots=True)
class LinkedPicture:
    """A rendition, with its image's standing, and with its bytes if it is small.

    `is_lost`: it is small, and its object is missing or damaged. `key`: where the cache has it.
    """

    rendition: Rendition
    standing: Standing
    body: bytes | None = None
    is_lost: bool = False
    key: Key | None = None

    @property
    def is_final(self) -> bool:
        return self.rendition.status.is_final

    def size_bytes(self) -> int:
        return OVERHEAD_BYTES + len(self.body or b"")


@dataclass(frozen=True, slots=True)
class _NewLink:
    """A link whose image has no rendition with its `steps`."""

    key: Key
    upload: Viewed = field(compare=False)
    steps: Processing = field(compare=False)


class _RenditionNeeded(Exception):
    def __init__(self, link: _NewLink) -> None:
        self.link = link


class LinkedPictures:
    def __init__(self, ports: Ports, limits: WorkLimits, policy: RenditionPolicy, stopping: asyncio.Event) -> None:
        self._ports = ports
        self._limits = limits
        self._policy = policy
        self._stopping = stopping
        self._cache: Cache[Key, LinkedPicture] = Cache(CACHE_BYTES, CACHED_SECONDS, LinkedPicture.size_bytes)
        self._queries = Coalescer(self._load)
        self._uploads: Cache[UUID, Viewed] = Cache(UPLOAD_CACHE_BYTES, CACHED_SECONDS, lambda _: OVERHEAD_BYTES)
        self._upload_queries = Coalescer(self._load_upload)
        self._additions = Coalescer(self._add_and_wait, queues=[limits.new_links])
        self._waits = Coalescer(self._wait_until_final, cancel_abandoned=True)
        self._room_waits = Coalescer(self._wait_for_change, cancel_abandoned=True)

    async def find(self, client: Client, link: Link, viewer: Viewer) -> LinkedPicture:
        """Returns the link's picture once its rendition is final.

        No picture is made or awaited for a viewer who may not see it. The caller still has to ask `view` about the
        result, because a window may close at any moment.

        Raises LinkExpired, ImageNotFound, InvalidProcessing, TooManyRenditions, QuotaExceeded, and Unavailable after
        too long.
        """
        if link.expires_at:
            seconds_left(link.expires_at)
        with deleted_original_as_missing():
            return await self._find(client, link, viewer)

    def view(self, viewer: Viewer, picture: LinkedPicture) -> View:
        """Returns what the viewer gets of the picture now. Raises ImageNotFound."""
        return view_of(viewer, picture.standing.during(self._limits.erasing, picture.rendition.owner))

    def forget(self, picture: LinkedPicture) -> None:
        """Makes the next request read the picture's row and object again."""
        if picture.key and self._cache.get_stale(picture.key) is picture:
            self._cache.discard(picture.key)

    async def _find(self, client: Client, link: Link, viewer: Viewer) -> LinkedPicture:
        if not link.picks_format:
            return await self._final_picture(client, viewer, (link.image_id, link.steps))
        if (upload := self._uploads.get(link.image_id)) is None:
            async with waiting_client(client, self._stopping, LONGEST_WAIT_SECONDS) as waiting:
                upload = await waiting.wait_for(self._upload_queries, link.image_id)
        view_of(viewer, upload.standing)
        options = link_choices(link.steps, upload, client.accept, self._policy)
        *better, last = options if link.steps.marks or not upload.has_original else options[:1]
        # Once a watermark or the original is deleted, no new format can be made. The client may accept a stored one.
        for option in better:
            with suppress(InvalidProcessing, OriginalDeleted):
                picture = await self._final_picture(client, viewer, (link.image_id, option))
                if not _lacked_file(picture.rendition):
                    return picture
        return await self._final_picture(client, viewer, (link.image_id, last))

    async def _final_picture(self, client: Client, viewer: Viewer, key: Key) -> LinkedPicture:
        cached = self._cache.get(key)
        if cached and cached.is_final:
            return cached
        async with waiting_client(client, self._stopping, LONGEST_WAIT_SECONDS) as waiting:
            while True:
                try:
                    return await self._existing_picture(waiting, viewer, key)
                except _RenditionNeeded as needed:
                    link = needed.link
                view_of(viewer, link.upload.standing)
                async with self._limits.waits.slot(Payer(link.upload.owner, Party.VISITORS)):
                    try:
                        picture = await waiting.wait_for(self._additions, link)
                    except TooManyRenditions as full:
                        if not full.may_pass:
                            raise
                        await waiting.wait_for(self._room_waits, link.upload.id)
                        continue
                if picture.is_final:
                    return picture

    async def _existing_picture(self, waiting: WaitingClient, viewer: Viewer, key: Key) -> LinkedPicture:
        cached = self._cache.get(key)
        picture: LinkedPicture = cached if cached else await waiting.wait_for(self._queries, key)
        if picture.is_final:
            return picture
        self.view(viewer, picture)
        async with self._limits.waits.slot(Payer(picture.rendition.owner, Party.VISITORS)):
            return await waiting.wait_for(self._waits, key)

    async def _add_and_wait(self, link: _NewLink) -> LinkedPicture:
        """Adds the link's job, and returns when it ends or pauses.

        Until then it counts as work, also if the clients leave.
        """
        job = self._new_job(link.upload, link.steps)
        limit = self._limits.new_links
        async with limit.slot(Payer(job.owner, Party.VISITORS), estimated_seconds=estimated_seconds(job)):
            if link.upload.is_copy:
                async with self._limits.fetches.slot(Payer(job.owner, Party.VISITORS)):
                    await keep_original(self._ports, link.upload)
            changes = self._ports.notifier.subscribe(job.image_id)
            picture = await self._cache.load(link.key, partial(self._add, link, job), changes)
            with limit.working():
                return await self._follow_job(link.key, picture)

    async def _follow_job(self, key: Key, added: LinkedPicture) -> LinkedPicture:
        """Returns the picture when its job has ended, pauses or lacks the broker, or after LONGEST_WAIT_SECONDS."""
        picture = added
        seconds = FIRST_POLL_SECONDS
        is_unpublished = False
        with suppress(TimeoutError, _RenditionNeeded):
            async with asyncio.timeout(LONGEST_WAIT_SECONDS):
                while not (picture.is_final or picture.rendition.delay or is_unpublished):
                    try:
                        async with asyncio.timeout(seconds):
                            await self._cache.wait_until_stale(key, picture)
                    except TimeoutError:
                        if self._limits.new_links.waiting:
                            self._cache.discard(key)
                            seconds *= 1.5
                    picture = await self._get(key)
                    is_unpublished = picture is not added and picture.rendition.status is ImageStatus.UPLOADED
        return picture

    async def _wait_until_final(self, key: Key) -> LinkedPicture:
        """Repeats the query whenever the image changes.

        The clients wake only once, when this returns.
        """
        while not (picture := await self._get(key)).is_final:
            await self._cache.wait_until_stale(key, picture)
        return picture

    async def _wait_for_change(self, image_id: UUID) -> None:
        """Returns when one of the image's pictures may have been finished, so that it can give way."""
        with self._ports.notifier.subscribe(image_id) as notified, suppress(TimeoutError):
            await asyncio.wait_for(notified.wait(), ROOM_POLL_SECONDS)

    async def _get(self, key: Key) -> LinkedPicture:
        return self._cache.get(key) or await self._queries.run(key)

    async def _load(self, key: Key) -> LinkedPicture:
        return await self._cache.load(key, partial(self._query, key), self._ports.notifier.subscribe(key[0]))

    async def _query(self, key: Key) -> LinkedPicture:
        image_id, steps = key
        stale = self._cache.get_stale(key)
        if isinstance(steps, Choice):
            steps = (
                parse(stale.rendition.processing, keeps_unknown=True) if stale else await self._choose(image_id, steps)
            )
        linked = await self._linked(image_id, steps)
        if linked is None:  # a picture that is beyond the limits is stored under smaller steps
            upload = await self._upload(image_id)
            possible_steps = shrink_unless_exact(steps, upload, self._policy)
            if possible_steps != steps:
                steps = possible_steps
                linked = await self._linked(image_id, steps)
        if linked is None and stale:
            # The picture gave way. Choose its steps afresh, as a gateway does that never saw it.
            self._cache.discard(key)
            return await self._query(key)
        if linked is None:
            raise _RenditionNeeded(_NewLink(key, upload, steps))

        rendition, standing = linked
        _check_anybody_may_see(standing)
        # A named rendition is its owner's to retry.
        if rendition.asked_by is AskedBy.LINK and _lacked_file(rendition):
            async with self._limits.changes.slot(Payer(rendition.owner, Party.VISITORS)):
                rendition = await retry_picture(self._ports, rendition.id, self._policy) or rendition
        return await self._with_body(LinkedPicture(rendition, standing, key=key), stale)

    def _new_job(self, upload: Viewed, steps: Processing) -> Job:
        _check_anybody_may_see(upload.standing.during(self._limits.erasing, upload.owner))
        upload.check_has_original()
        if any(isinstance(step, AbsentStep) for step in steps.steps):
            parse(steps.canonical)  # raises the error that names the unknown step
        self._ports.blobs.check_free_space()  # the visitor would otherwise wait for a picture that can't be stored
        return further_rendition(upload, steps, self._policy, Priority.HIGH, AskedBy.LINK)

    async def _add(self, link: _NewLink, job: Job) -> LinkedPicture:
        try:
            rendition = await add_rendition(self._ports, job, None, self._policy, self._writing(job.owner))
        except QuotaExceeded as error:
            error.detail = "The image's owner has no room left for another picture."  # visitors needn't know the quota
            raise
        return await self._with_body(LinkedPicture(rendition, link.upload.standing, key=link.key), None)

    @asynccontextmanager
    async def _writing(self, owner: str) -> AsyncIterator[None]:
        with self._limits.new_links.working():
            async with self._limits.changes.slot(Payer(owner, Party.VISITORS)):
                yield

    async def _with_body(self, picture: LinkedPicture, known: LinkedPicture | None) -> LinkedPicture:
        """Returns the picture, with its bytes if it is small.

        `known`: an earlier state, whose bytes may still be right.
        """
        rendition = picture.rendition
        result = rendition.result
        if result is None or result.size_bytes > SMALL_BYTES:
            return picture
        if known and known.body and known.rendition.result == result:
            return replace(picture, body=known.body)
        blobs = self._ports.blobs
        read = partial(blobs.read, Bucket.PROCESSED, result.key, result.size_bytes + 1)
        with suppress(BlobNotFound, Unreadable), self._limits.paid_by(Payer(rendition.owner, Party.VISITORS)):
            body = await read_object(blobs, Bucket.PROCESSED, read)
            if hashlib.sha256(body).hexdigest() == result.sha256:
                return replace(picture, body=body)
        return replace(picture, is_lost=True)

    async def _linked(self, image_id: UUID, steps: Processing) -> LinkedRendition | None:
        with self._limits.paid_by(ANY_VISITOR):
            return await self._ports.renditions.linked(image_id, steps.canonical)

    async def _upload(self, image_id: UUID) -> Viewed:
        return self._uploads.get(image_id) or await self._upload_queries.run(image_id)

    async def _load_upload(self, image_id: UUID) -> Viewed:
        changes = self._ports.notifier.subscribe(image_id)
        return await self._uploads.load(image_id, partial(self._query_upload, image_id), changes)

    async def _query_upload(self, image_id: UUID) -> Viewed:
        with self._limits.paid_by(ANY_VISITOR):
            viewed = await self._ports.images.viewed(image_id)
        if viewed is None:
            raise ImageNotFound
        _check_anybody_may_see(viewed.standing)
        return viewed

    async def _choose(self, image_id: UUID, choice: Choice) -> Processing:
        if choice.legacy:
            with self._limits.paid_by(ANY_VISITOR):
                stored = await self._ports.renditions.rendition(image_id, choice.legacy.canonical)
            if stored and stored.is_legacy and not stored.failure:
                return choice.legacy
        if choice.for_photo is None:
            return choice.usual
        upload = await self._upload(image_id)
        if not upload.has_original:  # only a stored picture can tell
            return choice.for_photo if await self._linked(image_id, choice.for_photo) else choice.usual
        async with self._limits.transfers.slot(Payer(upload.owner, Party.VISITORS)):
            return choice.for_photo if await is_photo(self._ports, upload) else choice.usual


def _check_anybody_may_see(standing: Standing) -> None:
    """Raises ImageNotFound if no link works. All viewers share a query, so it can't check for less than that."""
    view_of(PRIVATE_LINK_HOLDER, standing)


def _lacked_file(rendition: Rendition) -> bool:
    return rendition.failure is not None and rendition.failure.code is FailureCode.SOURCE_MISSING
