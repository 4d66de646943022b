"""Finds the image that a URL names as its watermark, and checks that the source may show it.

A URL names a watermark by a source's path or by an image's id. The code calls a watermark's image a *mark*.

A source or an upload may hide parts of a picture, such as faces. Using it as a watermark must not reveal them.
"""

import time
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from uuid import UUID

from common.domain.accounts.payer import ANY_VISITOR
from common.domain.processings.processing import Processing
from common.domain.sources.source import Source, SourcePath
from common.domain.steps import Watermark
from common.domain.visibility.viewers import KEPT_WATERMARK, Viewed, view_of
from common.errors import ImageNotFound, InvalidParameter, OriginRefused, TooLarge, UnsupportedMedia
from common.formats import MEASURED
from common.ports import Ports
from common.ports.status_cache import CACHED_SECONDS
from common.ports.work_limits import Client, WorkLimits
from common.runtime.cache import Cache
from common.usecases.fetch_file import find_mark
from gateway.dialects.hidden_in_marks import check_mark_at_path, check_mark_by_id
from gateway.dialects.parsed_request import ParsedRequest
from gateway.dialects.protections import covers_of
from gateway.sources.find_image import PathImages
from gateway.sources.opt_in_formats import check_format_enabled, refusal_for
from gateway.sources.records import PathImage, Records
from gateway.sources.unsigned_budget import Visitor

# If the origin loses a watermark's file, the last known watermark is used for this long. Otherwise every picture of the
# source would fail at once.
GRACE_SECONDS = 600
# How many watermarks that URLs name by their ids are kept in memory.
MAX_CACHED_MARKS = 256


class Watermarks:
    """Finds and checks the watermarks of sources' pictures."""

    def __init__(
        self, ports: Ports, limits: WorkLimits, records: Records, images: PathImages, sources: Collection[Source]
    ) -> None:
        self._sources_that_hide = [each for each in sources if covers_of(each)]
        self._by_id: Cache[UUID, Viewed] = Cache(MAX_CACHED_MARKS, CACHED_SECONDS)
        self._ports = ports
        self._limits = limits
        self._records = records
        self._images = images

    async def find(self, client: Client, path: SourcePath) -> PathImage:
        """Returns the watermark at a path.

        Raises InvalidParameter if there is none that can be used, and Unavailable.
        """
        # A visitor can't choose the watermark, so it is fetched like a signed request's, without a budget.
        visitor = Visitor(path.source, is_signed=True, address=client.address)
        with as_watermark_errors():
            try:
                mark = await self._images.find(client, path, visitor)
                view_of(KEPT_WATERMARK, mark.upload.standing)
                check_format_enabled(path.source, mark.upload)
            except ImageNotFound, OriginRefused:
                last_mark = await self._mark_within_grace(path)
                if last_mark is None:
                    raise
                return last_mark
        with self._records.changing_path(path) as record:
            record.watermark = mark._replace(file=None)
            record.watermark_until = time.monotonic() + GRACE_SECONDS
        return mark

    async def check_formats(self, visitor: Visitor, mark_ids: Iterable[UUID], loaded: Iterable[Viewed]) -> None:
        """Raises InvalidParameter if a watermark has a format, such as PDF, that the source doesn't show.

        `loaded` are the watermarks that the caller has already read.
        """
        loaded_by_id = {mark.id: mark for mark in loaded}
        for mark_id in mark_ids:
            content_type = await self._content_type(visitor, mark_id, loaded_by_id.get(mark_id))
            kind = MEASURED.get(content_type) if content_type else None
            if kind and not kind.is_taken(visitor.source.opt_ins):
                raise InvalidParameter("watermark", f"its file can't be used. {refusal_for(kind)}")

    async def check_hidden_parts(
        self, visitor: Visitor, request: ParsedRequest, processing: Processing, marks_at_paths: Sequence[Viewed]
    ) -> None:
        """Checks that no watermark shows what it or its own source hides, or raises InvalidParameter.

        `marks_at_paths`: the images at the request's `mark_paths`.
        """
        owner = request.source.owner
        owners_sources = [each for each in self._sources_that_hide if each.owner == owner]
        ids_at_paths = [each.id for each in marks_at_paths]
        for step in processing.steps:
            if not isinstance(step, Watermark):
                continue
            if step.image_id in ids_at_paths:
                index = ids_at_paths.index(step.image_id)
                check_mark_at_path(request, step, marks_at_paths[index], index)
                continue
            image = await self._find_by_id(visitor, step.image_id)
            if image and image.owner == owner:
                check_mark_by_id(request, step, image, owners_sources)

    async def _find_by_id(self, visitor: Visitor, mark_id: UUID) -> Viewed | None:
        """Returns any owner's image. It stays in memory only until it changes, because its key or its steps may."""

        async def read() -> Viewed:
            with self._limits.paid_by(visitor.payer):
                image = await self._ports.images.viewed(mark_id)
            if image is None:
                raise ImageNotFound
            return image

        if cached := self._by_id.get(mark_id):
            return cached
        with suppress(ImageNotFound):
            return await self._by_id.load(mark_id, read, self._ports.notifier.subscribe(mark_id))
        return None

    async def _content_type(self, visitor: Visitor, mark_id: UUID, loaded: Viewed | None) -> str | None:
        """Returns a watermark's content type, or None if the source's owner has no such image."""
        content_type = self._records.image(mark_id).content_type
        if content_type is not None:
            return content_type
        with self._limits.paid_by(visitor.payer):
            mark = loaded or await find_mark(self._ports, visitor.source.owner, mark_id)
        if mark is None:
            return None  # this isn't remembered, because another owner's source may find the image
        with self._records.changing_image(mark_id) as record:
            record.content_type = mark.content_type
        return mark.content_type

    async def _mark_within_grace(self, path: SourcePath) -> PathImage | None:
        """Returns the path's last watermark if it may stand in for the missing one, and else forgets it."""
        record = self._records.path(path)
        last_mark = record.watermark
        is_within_grace = time.monotonic() < record.watermark_until
        if last_mark and is_within_grace and await self._is_lost_by_origin(path, last_mark):
            return last_mark
        record.watermark = None
        return None

    async def _is_lost_by_origin(self, path: SourcePath, last_mark: PathImage) -> bool:
        """Whether a watermark is missing only because its origin says so, and not because of a deletion or a purge."""
        mark = last_mark.upload
        if mark.copy is None or mark.copy.purged_at:
            return False
        with self._limits.paid_by(ANY_VISITOR):
            current = await find_mark(self._ports, mark.owner, mark.id)
            path_states = [await self._ports.paths.look_up(mark.owner, each.key) for each in {path, last_mark.path}]
        # A copy whose file the origin has lost is retired. A copy that the owner has deleted is gone.
        if current is None or current.copy is None or not current.copy.is_hidden:
            return False
        was_purged = any(state.purged_at and state.purged_at >= mark.copy.checked_at for state in path_states)
        return not was_purged


@contextmanager
def as_watermark_errors() -> Iterator[None]:
    """Turns a missing or unusable watermark into InvalidParameter.

    An ImageNotFound would wrongly say that the picture itself is missing. Visitors would get the source's fallback, and
    caches would keep that response.
    """
    try:
        yield
    except ImageNotFound, OriginRefused:
        raise InvalidParameter("watermark", "there is no picture at its address") from None
    except (UnsupportedMedia, TooLarge) as error:
        raise InvalidParameter("watermark", f"its file can't be used. {error.detail}") from None
