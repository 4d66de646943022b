"""Find the picture that a source's URL shows, or else the source's fallback.

URL → the image at that path (find_image.py) → the processing (choose_processing.py) → its variant (find_variant.py)
"""

import asyncio
import time
from collections.abc import Collection
from contextlib import nullcontext, suppress
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import NamedTuple
from uuid import UUID

from common.dialects.url_parser import ParsedRequest
from common.domain.ids import time_of
from common.domain.image import Upload
from common.domain.link import seconds_left
from common.domain.processing import Processing
from common.domain.rendition import FailureCode
from common.domain.source import NO_PICTURE, SourcePath
from common.domain.variant import Variant
from common.errors import (
    FileLost,
    ImageNotFound,
    ImageProcessorError,
    InvalidProcessing,
    OriginFailed,
    RateLimited,
    Unavailable,
    UnsupportedMedia,
)
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import Client, WorkLimits
from gateway.images.fetch_content import Content, processing_failed
from gateway.sources.choose_processing import choose_leeway, choose_processing
from gateway.sources.describe_picture import describe_picture
from gateway.sources.fetch_copy import keeps_changing
from gateway.sources.file_facts import FileFacts
from gateway.sources.find_image import PAUSE_SECONDS, PathImages
from gateway.sources.find_variant import FLUSH_SECONDS, VariantFailed, VariantRequest, Variants
from gateway.sources.find_watermark import Watermarks, for_a_watermark
from gateway.sources.opt_in_formats import check_shown
from gateway.sources.recent_failures import MISSING_SECONDS
from gateway.sources.records import PathImage, Records
from gateway.sources.unsigned_budget import Visitor
from gateway.uploads.accept_upload import UploadPolicy

# The picture and a watermark may each have lost its file.
MAX_ATTEMPTS = 3


class ShownPicture(NamedTuple):
    """The picture that a source's URL shows.

    `body`: the picture, if it is in memory. `max_age_seconds`: how long caches may keep it. `account`: who the limits charge.

    `image_ids`: the images that it is made of, which are its own and its watermarks."""

    content: Content
    body: bytes | None
    made_at: datetime
    max_age_seconds: int
    is_fallback: bool
    account: str
    image_ids: tuple[UUID, ...]


class SourcePictures:
    """Finds the pictures that sources' URLs show. A gateway has one."""

    def __init__(
        self, ports: Ports, limits: WorkLimits, policy: UploadPolicy, fetch_seconds: float, stopping: asyncio.Event
    ) -> None:
        """`fetch_seconds`: the timeout of a fetch from an origin."""
        self._policy, self.records = policy.renditions, Records(ports)
        self.facts = FileFacts(ports, limits, self.records, self._policy)
        self._images = PathImages(ports, limits, self.records, policy, fetch_seconds, stopping)
        self._watermarks = Watermarks(ports, limits, self.records, self._images)
        self._variants = Variants(ports, limits, self.facts, self._policy, stopping)

    async def find(self, client: Client, request: ParsedRequest) -> ShownPicture:
        """Returns the picture. Raises LinkExpired, and what `PathImages.find` and `Variants.find` do."""
        source, max_age_seconds, is_fallback = request.source, request.max_age_seconds, False
        visitor = Visitor(source, request.is_signed, client.address)
        seconds_left(request.options.expires_at)
        try:
            found = await self._at_path(client, request, visitor, request.source_path, request.version)
            (path, upload, _), variant, mark_ids = found
            # The origin couldn't be asked.
            if upload.copy and (upload.copy.purged_at or self.records.path(path).is_new(request.version)):
                max_age_seconds = min(max_age_seconds, PAUSE_SECONDS)
        except ImageNotFound:
            own = None
            if other := request.fallback:
                with suppress(ImageNotFound):
                    own = await self._at_path(client, other, replace(visitor, source=other.source), other.source_path, "")
            # The URL has asked for its own fallback, so that doesn't count as a missing picture.
            if (is_fallback := own is None) and source.fallback is None:
                raise
            found = own or await self._at_path(client, request, visitor, SourcePath(source, source.fallback or ""), "")
            (_, upload, _), variant, mark_ids = found
            max_age_seconds = min(max_age_seconds, MISSING_SECONDS)
        if variant.is_provisional:
            max_age_seconds = min(max_age_seconds, MISSING_SECONDS)
        content = _content_of(upload, variant)
        return ShownPicture(
            content, variant.body, variant.made_at, max_age_seconds, is_fallback, visitor.account, (upload.id, *mark_ids)
        )

    async def originals(self, client: Client, request: ParsedRequest) -> tuple[Upload, tuple[Upload, ...]]:
        """Returns the image at the URL's path, and its watermarks. It fetches and raises as `find` does, but renders nothing."""
        visitor = Visitor(request.source, request.is_signed, client.address)
        path, upload, _ = await self._images.find(client, request.source_path, visitor, request.version)
        check_shown(path.source, upload)
        return upload, tuple([(await self._watermarks.find(client, each)).upload for each in request.mark_paths])

    def forget(self, paths: Collection[SourcePath], image_ids: Collection[UUID]) -> None:
        """Drops what this gateway has in memory of these plain paths and their images."""
        self.records.forget(paths, image_ids)
        self._variants.forget(image_ids)

    async def flush(self) -> None:
        """Finishes the background work. Call it before the gateway stops."""
        await asyncio.gather(self._images.fetcher.flush(FLUSH_SECONDS), self._variants.flush())

    async def _at_path(
        self, client: Client, request: ParsedRequest, visitor: Visitor, asked: SourcePath, version: str
    ) -> tuple[PathImage, Variant, list[UUID]]:
        """Finds the picture at the URL's path. Tries again if a file is lost or has changed, or its image is deleted meanwhile."""
        refetched: set[UUID] = set()
        from_store: set[UUID] = set()
        began = time.time()
        for _ in range(MAX_ATTEMPTS):
            file = path, upload, content = await self._images.find(client, asked, visitor, version)
            check_shown(path.source, upload)
            if upload.id in from_store:
                upload = replace(upload, key=None)  # only its key leads to a folder
            marks = [await self._watermarks.find(client, each) for each in request.mark_paths]
            if path.target:
                self._variants.storage.count_copy(path.source, upload)
            try:
                return file, *await self._variant(client, request, visitor, PathImage(path, upload, content), marks, began)
            except (FileLost, VariantFailed) as error:
                cause_id = (error.failure.mark_id if isinstance(error, VariantFailed) else None) or upload.id
                # A watermark by id has no path.
                cause = next((each for each in (file, *marks) if each.upload.id == cause_id), None)
                if cause is None or cause_id in refetched or not _is_lost(error):
                    raise await self._final_error(error, cause) from None
            refetched.add(cause_id)
            with nullcontext() if cause is file else for_a_watermark():
                if not await self._images.restore_file(client, cause.path, cause.upload):
                    from_store.add(cause_id)
        raise keeps_changing()

    async def _variant(
        self, client: Client, request: ParsedRequest, visitor: Visitor, file: PathImage, mark_files: list[PathImage], began: float
    ) -> tuple[Variant, list[UUID]]:
        """Returns the variant, and the ids of its watermarks."""
        (_, upload, content), marks = file, tuple(each.upload for each in mark_files)
        is_first = began <= time_of(upload.id) <= time.time()
        if description := request.options.description:
            orientation = await self.facts.orientation(upload) if description.needs_orientation else 1
            return await describe_picture(
                self._variants, client, request, visitor, upload, description, is_first=is_first, orientation=orientation
            ), []
        *better, last = await choose_processing(self.facts, self._policy, request, visitor, upload, marks, client.accept)
        if last.marks:
            await self._watermarks.check_formats(visitor, last.marks, marks)
        operators = frozenset(image.id for mark, image in zip(request.options.marks, marks, strict=True) if mark.is_operators)
        find_earlier = None if is_first else partial(self._earlier_variant, client, request, visitor, upload, marks)

        async def find(steps: Processing) -> tuple[Variant, list[UUID]]:
            leeway = choose_leeway(request, upload, steps, client.accept)
            wanted = VariantRequest(upload, steps, visitor, operators, is_first, leeway=leeway, content=content)
            return await self._variants.find(client, wanted, find_earlier), steps.marks

        try:
            for steps in better:
                with suppress(InvalidProcessing):  # its watermark is deleted, and this format isn't stored
                    return await find(steps)
            return await find(last)
        except (RateLimited, Unavailable, OriginFailed, InvalidProcessing):
            if not (find_earlier and (earlier := await find_earlier())):
                raise
            return earlier, last.marks

    async def _earlier_variant(
        self, client: Client, request: ParsedRequest, visitor: Visitor, upload: Upload, marks: tuple[Upload, ...]
    ) -> Variant | None:
        """Returns the heavier variant that a release up to 1.0 stored for this URL. It serves while no new one can be made."""
        with suppress(Unavailable, InvalidProcessing):
            for steps in await choose_processing(self.facts, self._policy, request.literal, visitor, upload, marks, client.accept):
                if variant := await self._variants.stored(client, VariantRequest(upload, steps, visitor)):
                    return replace(variant, is_provisional=True)
        return None

    async def _final_error(self, error: FileLost | VariantFailed, cause: PathImage | None) -> ImageProcessorError:
        """Returns the error that the visitor gets. Drops a copy that is corrupt."""
        if cause and cause.upload.copy and _is_lost(error):  # its origin may well have it, and caches would keep a 404
            return Unavailable("object store", "a copy's file is lost again")
        if isinstance(error, FileLost):
            return ImageNotFound(NO_PICTURE)
        if error.failure.code is not FailureCode.CORRUPT_IMAGE:
            return processing_failed(error.failure.code, error.failure.detail)
        damaged = UnsupportedMedia(error.failure.detail)
        # A still picture needs only the first frame, so it would come back with every fetch of a dropped animation.
        if cause and cause.upload.frames <= 1:
            await self._images.drop_corrupt(cause.path, cause.upload, damaged)
        return damaged


def _is_lost(error: FileLost | VariantFailed) -> bool:
    return isinstance(error, FileLost) or error.failure.code is FailureCode.SOURCE_MISSING


def _content_of(upload: Upload, variant: Variant) -> Content:
    return Content(
        owner=upload.owner,
        filename=upload.filename,
        content_type=variant.content_type,
        size_bytes=variant.size_bytes,
        sha256=variant.sha256,
        bucket=Bucket.PROCESSED,
        key=variant.key,
        is_variant=True,
        is_disposable=not variant.is_rendition,
    )
