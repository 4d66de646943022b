"""Finds the picture that a source's URL asks for.

`SourcePictures._find` takes a request through its stages: find the original and the watermarks, choose a processing,
and find or render the result, which is called a *variant*. The original is an upload, or a *copy* of an origin's file.

`SourcePictures.show` is the only place that retries: after fetching a lost file again, or with a fallback for a
missing picture. An `Attempt` holds the state of those retries (see attempts.py).
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection
from contextlib import nullcontext
from dataclasses import replace
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from common.domain.accounts.payer import Payer
from common.domain.ids import time_of
from common.domain.images.key_state import UNKEYED
from common.domain.images.rendition import Failure, FailureCode
from common.domain.images.window import earliest
from common.domain.processings.processing import Processing
from common.domain.processings.render_options import RenderOptions
from common.domain.sources.source import NO_PICTURE, Source, SourcePath
from common.domain.sources.variant import Variant
from common.domain.visibility.viewers import Viewed, view_of
from common.errors import FileLost, ImageProcessorError, RenderFailed, Unavailable, UnsupportedMedia
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import Client, WorkLimits
from gateway.dialects.url_parser import ParsedRequest
from gateway.images.fetch_content import Content, processing_failed
from gateway.sources.attempts import Attempt, FileNeeded, NeededFile
from gateway.sources.choose_processing import choose_optimizations, choose_processing
from gateway.sources.default_areas import check_areas_in_place
from gateway.sources.describe_picture import Describer, ImageToDescribe
from gateway.sources.expiry import check_not_expired
from gateway.sources.fetch_copy import still_changing_error
from gateway.sources.file_facts import FileFacts
from gateway.sources.find_image import PAUSE_SECONDS, PathImages
from gateway.sources.find_variant import FLUSH_SECONDS, VariantRequest, Variants
from gateway.sources.find_watermark import Watermarks, as_watermark_errors
from gateway.sources.look_up_path import PathLookups
from gateway.sources.opt_in_formats import check_format_enabled
from gateway.sources.recent_failures import MISSING_SECONDS
from gateway.sources.records import PathImage, Records
from gateway.sources.unsigned_budget import Visitor
from gateway.uploads.accept_upload import UploadPolicy

# The picture and a watermark may each have lost its file.
MAX_REFETCHES = 2


class ShownPicture(NamedTuple):
    """The picture that a source's URL shows.

    Attributes:
        body: The picture, if it is in memory.
        max_age_seconds: How long caches may keep it.
        is_fallback: The picture is the source's fallback, which stands in for a missing picture.
        payer: The payer that the gateway's limits charge for sending the picture.
        image_ids: The ids of the original and of the watermarks.
        is_cacheable: False for a fallback that stands in for a picture that may be back in a moment.
        next_edge: When a window opens or closes, so that the URL shows something else.
        steps: The processing that the URL asks for. None for a description.
    """

    content: Content
    body: bytes | None
    made_at: datetime
    max_age_seconds: int
    is_fallback: bool
    payer: Payer
    image_ids: tuple[UUID, ...]
    is_cacheable: bool
    next_edge: datetime | None
    steps: Processing | None


class _Originals(NamedTuple):
    """The images that a picture is made from.

    Attributes:
        image: The image at the URL's path.
        marks: The watermarks that the URL names by a path.
        is_new_image: The image was added while this request ran.
    """

    image: PathImage
    marks: list[PathImage]
    is_new_image: bool

    @property
    def mark_uploads(self) -> tuple[Viewed, ...]:
        return tuple(mark.upload for mark in self.marks)

    def file_of(self, image_id: UUID) -> NeededFile | None:
        """Returns the image or the watermark with this id, as a file to fetch again.

        Returns None for a watermark that the URL names by its id, because there is no path from which to fetch it.
        """
        if image_id == self.image.upload.id:
            return NeededFile(self.image, is_watermark=False)
        for mark in self.marks:
            if mark.upload.id == image_id:
                return NeededFile(mark, is_watermark=True)
        return None


class SourcePictures:
    """Finds the pictures that sources' URLs show. All of a gateway's requests share one instance."""

    def __init__(
        self,
        ports: Ports,
        limits: WorkLimits,
        policy: UploadPolicy,
        fetch_seconds: float,
        stopping: asyncio.Event,
        sources: Collection[Source],
    ) -> None:
        """Sets up the parts that find and make a source's pictures.

        `fetch_seconds`: the timeout of a fetch from an origin.
        """
        self._policy = policy.renditions
        self.records = Records(ports)
        self.facts = FileFacts(ports, limits, self.records, self._policy)
        self.lookups = PathLookups(ports, limits, self.records)
        self._images = PathImages(ports, limits, self.records, self.lookups, policy, fetch_seconds, stopping)
        self._watermarks = Watermarks(ports, limits, self.records, self._images, sources)
        self._variants = Variants(ports, limits, self.facts, self._policy, stopping)
        self._describer = Describer(self.facts, self._variants)

    async def show[T](
        self, client: Client, request: ParsedRequest, respond: Callable[[ParsedRequest, ShownPicture], Awaitable[T]]
    ) -> T:
        """Finds the request's picture, passes both to `respond`, and returns the result of that call.

        `respond` runs within the retry loop, because it may find that the stored picture was evicted meanwhile.

        Raises LinkExpired, ProcessingFailed, and what `PathImages.find` and `Variants.find` do.
        """
        attempt = Attempt(request)
        while True:
            check_not_expired(request)
            try:
                if attempt.needed:
                    await self._refetch(client, attempt, attempt.needed)
                picture = await self._find(client, attempt)
                return await respond(request, picture)
            except (ImageProcessorError, FileNeeded) as error:
                attempt.advance(error)  # raises the visitor's error if nothing is left to try

    async def _find(self, client: Client, attempt: Attempt) -> ShownPicture:
        """Takes one attempt through its stages. Raises FileNeeded, and what `show` does."""
        request = attempt.request
        visitor = Visitor(request.source, attempt.url.is_signed, client.address)
        originals = await self._find_originals(client, attempt, visitor)
        try:
            originals = await self._with_pages(request, originals)
            await check_areas_in_place(self.facts, request, originals.image.upload)
            if request.options.description:
                subject = ImageToDescribe(originals.image.upload, request, visitor, originals.is_new_image)
                variant = await self._describer.describe(client, subject, request.options.description)
                mark_ids = []
                steps = None
            else:
                choices = await self._choose_variants(client, request, visitor, originals)
                mark_ids = await self._check_watermarks(request, choices, originals)
                variant = await self._variants.find_best(client, choices)
                steps = choices[0].steps
        except FileLost:
            raise _error_for_lost_file(attempt, originals) from None
        except RenderFailed as error:
            raise self._error_for_failure(attempt, originals, error.failure) from None

        # The window may have closed while the picture was made.
        view = view_of(request.viewer, originals.image.upload.standing)
        return ShownPicture(
            content=_content_of(originals.image.upload, variant),
            body=variant.body,
            made_at=variant.made_at,
            max_age_seconds=self._max_age_seconds(attempt, originals.image, variant),
            is_fallback=attempt.is_fallback,
            payer=visitor.payer,
            image_ids=(originals.image.upload.id, *mark_ids),
            is_cacheable=attempt.is_cacheable,
            next_edge=earliest(view.until, attempt.missing_until),
            steps=steps,
        )

    async def originals(self, client: Client, request: ParsedRequest) -> tuple[Viewed, tuple[Viewed, ...]]:
        """Returns the image at the URL's path, and its watermarks.

        It fetches and raises as `show` does, but renders nothing.
        """
        visitor = Visitor(request.source, request.is_signed, client.address)
        image = await self._images.find(client, request.source_path, visitor, request.version)
        check_format_enabled(image.path.source, image.upload)
        marks = [await self._watermarks.find(client, path) for path in request.mark_paths]
        return image.upload, tuple(mark.upload for mark in marks)

    async def image_at(self, client: Client, path: SourcePath) -> Viewed:
        """Returns the image at a path for the source's owner, also while it isn't public. Raises what `show` does."""
        image = await self._images.find(client, path, Visitor(path.source, is_signed=True, address=client.address))
        return image.upload

    def forget(self, paths: Collection[SourcePath], image_ids: Collection[UUID]) -> None:
        """Drops what this gateway has in memory of these plain paths and their images."""
        self.records.forget(paths, image_ids)
        self._variants.forget(image_ids)

    async def flush(self) -> None:
        """Finishes the background work.

        Call it before the gateway stops.
        """
        await asyncio.gather(self._images.fetcher.storer.flush(FLUSH_SECONDS), self._variants.flush())

    async def _find_originals(self, client: Client, attempt: Attempt, visitor: Visitor) -> _Originals:
        """Finds the image at the path and its watermarks. The first request fetches them from the origin."""
        image = await self._images.find(client, attempt.path, visitor, attempt.version)
        view_of(attempt.request.viewer, image.upload.standing)
        check_format_enabled(image.path.source, image.upload)
        marks = [await self._watermarks.find(client, path) for path in attempt.request.mark_paths]

        if image.upload.id in attempt.unusable_ids:
            # The file in the source's folder is now unusable, but the store has the old file. The key is what leads
            # readers to the folder, so dropping the key makes them read from the store.
            image = image._replace(upload=replace(image.upload, key_state=UNKEYED))
        if not image.path.is_plain:
            # The copy of a path with a query or a special spelling counts in the source's `max_bytes`.
            self._variants.storage.count_query_copy(image.path.source, image.upload)
        # An image's id contains the time at which the image was added.
        is_new_image = attempt.began <= time_of(image.upload.id) <= time.time()
        return _Originals(image, marks, is_new_image)

    async def _with_pages(self, request: ParsedRequest, originals: _Originals) -> _Originals:
        """Counts an older TIFF's pages if the URL asks for a later one. `read-embedded` can't reach every copy."""
        description = request.options.description
        page = (description.page if description else None) or request.options.page
        if page == 1:
            return originals
        upload = await self.facts.with_pages(originals.image.upload)
        return originals._replace(image=originals.image._replace(upload=upload))

    async def _choose_variants(
        self, client: Client, request: ParsedRequest, visitor: Visitor, originals: _Originals
    ) -> list[VariantRequest]:
        """Returns the variants that may serve the request, the best first."""
        upload = originals.image.upload
        marks = originals.mark_uploads
        operators_marks = frozenset(
            image.id
            for mark_option, image in zip(request.options.marks, marks, strict=True)
            if mark_option.is_from_settings
        )
        processings = await choose_processing(self.facts, self._policy, request, visitor, upload, marks, client.accept)
        return [
            VariantRequest(
                upload,
                processing,
                visitor,
                operators_marks=operators_marks,
                is_new_image=originals.is_new_image,
                options=RenderOptions(
                    optimizations=choose_optimizations(request, upload, processing, client.accept),
                    keeps_credit=self._policy.keeps_credit,
                ),
                file=originals.image.file,
            )
            for processing in processings
        ]

    async def _check_watermarks(
        self, request: ParsedRequest, choices: list[VariantRequest], originals: _Originals
    ) -> list[UUID]:
        """Checks that the source may draw the picture's watermarks, and returns their ids."""
        choice = choices[-1]  # all choices have the same watermarks
        mark_ids = choice.steps.marks
        if mark_ids:
            await self._watermarks.check_formats(choice.visitor, mark_ids, originals.mark_uploads)
            await self._watermarks.check_hidden_parts(choice.visitor, request, choice.steps, originals.mark_uploads)
        return mark_ids

    def _max_age_seconds(self, attempt: Attempt, image: PathImage, variant: Variant) -> int:
        """Returns how long caches may keep the picture. The time is short if a better picture may soon replace it."""
        seconds = attempt.url.max_age_seconds
        if attempt.is_missing:
            return min(seconds, MISSING_SECONDS)
        if variant.is_provisional:
            seconds = min(seconds, MISSING_SECONDS)
        if image.upload.copy and self.records.path(image.path).is_new_version(attempt.version):
            seconds = min(seconds, PAUSE_SECONDS)  # the origin couldn't be asked for this version
        return seconds

    async def _refetch(self, client: Client, attempt: Attempt, needed: NeededFile) -> None:
        """Asks the origin for a lost or damaged file, and notes that in the attempt."""
        image = needed.image
        with as_watermark_errors() if needed.is_watermark else nullcontext():
            is_usable = await self._images.restore_file(client, image.path, image.upload)
        attempt.refetched_ids.add(image.upload.id)
        if not is_usable:
            attempt.unusable_ids.add(image.upload.id)
        if len(attempt.refetched_ids) > MAX_REFETCHES:
            raise still_changing_error()

    def _error_for_failure(self, attempt: Attempt, originals: _Originals, failure: Failure) -> Exception:
        """Translates a worker's failure: into FileNeeded if fetching the file again may help, else for the visitor."""
        file = originals.file_of(failure.mark_id or originals.image.upload.id)
        if failure.code is FailureCode.CORRUPT_IMAGE:
            # Ask the origin, which may have a repaired file by now. The copy and its other variants aren't deleted.
            if file and self._should_refetch_damaged(attempt, file.image):
                return FileNeeded(file)
            return UnsupportedMedia(failure.detail)
        if file and failure.code is FailureCode.SOURCE_MISSING:
            retry = _retry_for_lost_file(attempt, file)
            if retry:
                return retry
        return processing_failed(failure.code, failure.detail)

    def _should_refetch_damaged(self, attempt: Attempt, image: PathImage) -> bool:
        if image.upload.copy is None or image.upload.id in attempt.refetched_ids:
            return False
        return self._images.note_damage(image.path)


def _error_for_lost_file(attempt: Attempt, originals: _Originals) -> Exception:
    """Returns the error to raise when the gateway, rather than a worker, finds that the original's file is lost."""
    retry = _retry_for_lost_file(attempt, NeededFile(originals.image, is_watermark=False))
    return retry or FileLost(NO_PICTURE)


def _retry_for_lost_file(attempt: Attempt, file: NeededFile) -> FileNeeded | Unavailable | None:
    """Returns the error that has the gateway or the visitor try again, or None if the file is lost for good."""
    upload = file.image.upload
    if upload.id not in attempt.refetched_ids:
        return FileNeeded(file)
    if upload.copy:
        # The origin probably still has the file. Report an outage, because caches would keep a 404.
        return Unavailable("object store", "a copy's file is lost again")
    return None


def _content_of(upload: Viewed, variant: Variant) -> Content:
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
