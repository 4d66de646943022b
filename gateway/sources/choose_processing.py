"""Decides which processing a source's URL means for an image, and in which format its client gets it."""

import math
from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache, partial

from common.dialects import Original
from common.dialects.canonical import canonical
from common.dialects.url_parser import ParsedRequest
from common.domain.image import RawObject, Upload
from common.domain.processing import Processing
from common.errors import BlobNotFound, FileLost, RenderInterrupted
from common.formats import Format
from common.formats.check_upload import inspect
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from common.runtime.cache import Cache
from common.runtime.coalescer import Coalescer
from common.usecases.fetch_file import fetch_file, temporary_paths
from gateway.images.add_rendition import RenditionPolicy
from gateway.images.copy_files import located_original
from gateway.links.auto_format import MODERN, Choice, choices, is_photo
from gateway.sources.measure_pdf_page import PageSizes
from gateway.sources.unsigned_budget import Visitor

MAX_FACTS = 20_000
# In HEIC and AVIF, a rotation is part of the picture, and imgproxy always applies it.
_TURNED_BY_EXIF = (Format.JPEG, Format.PNG, Format.WEBP, Format.TIFF)
_ORIENTATION, _IS_PHOTO = "orientation", "is photo"


class ProcessingChooser:
    """Turns a URL's options into the processings that may serve it."""

    def __init__(self, ports: Ports, limits: WorkLimits, policy: RenditionPolicy) -> None:
        self._ports, self._limits, self._policy = ports, limits, policy
        # What a few URLs need to know of a file, and its row doesn't say. By the file's hash, so no entry is ever out of date.
        self._facts: Cache[tuple[str, str], int] = Cache(MAX_FACTS, math.inf)
        self._reads = Coalescer(self._read_fact)
        self.pages = PageSizes(ports, limits)

    async def choose(
        self, request: ParsedRequest, upload: Upload, marks: tuple[Upload, ...], accept: str, visitor: Visitor
    ) -> list[Processing]:
        """Returns the canonical processings that may serve a request, the best first. `accept`: the client's header.

        Raises InvalidProcessing, InvalidParameter, and what `PageSizes.at_page` does."""
        upload = await self.pages.at_page(upload, request.options.page, visitor)
        orientation = await self.orientation(upload) if request.options.as_stored else 1
        options = _options(request, upload, marks, orientation, accept if request.options.auto_formats else "", self._policy)
        return [each if isinstance(each, Processing) else await self._decide(upload, each) for each in options]

    async def orientation(self, upload: Upload) -> int:
        """Returns EXIF's orientation, from 1 to 8. The first call for a file reads it, and may raise FileLost."""
        return await self._fact(upload, _ORIENTATION) if upload.content_type in _TURNED_BY_EXIF else 1

    async def _decide(self, upload: Upload, choice: Choice) -> Processing:
        return choice.for_photo if choice.for_photo and await self._fact(upload, _IS_PHOTO) else choice.usual

    async def _fact(self, upload: Upload, name: str) -> int:
        known = self._facts.get((upload.sha256, name))
        return await self._reads.run((upload, name)) if known is None else known

    async def _read_fact(self, key: tuple[Upload, str]) -> int:
        upload, name = key
        account = f"fetches for {upload.owner}"
        async with self._limits.transfers.slot(account):
            fact = await is_photo(self._ports, upload) if name == _IS_PHOTO else await self._read_orientation(upload, account)
        self._facts.put((upload.sha256, name), fact)
        return fact

    async def _read_orientation(self, upload: Upload, account: str) -> int:
        async with located_original(self._ports, upload) as file:
            with temporary_paths() as new_path:
                try:
                    content = await fetch_file(self._ports, file, new_path) if isinstance(file, RawObject) else file
                except (BlobNotFound, RenderInterrupted):
                    raise FileLost from None
                return (await self._limits.in_thread(account, partial(inspect, content, self._policy.limits))).orientation


@lru_cache(maxsize=512)
def _options(
    request: ParsedRequest, upload: Upload, marks: tuple[Upload, ...], orientation: int, accept: str, policy: RenditionPolicy
) -> Sequence[Processing | Choice]:
    original, offered = replace(Original.of(upload), orientation=orientation), request.options.auto_formats
    steps = request.processing(original, marks)
    if not offered:
        for_photo = request.processing(replace(original, is_photo=True), marks) if original.kind in MODERN else steps
        return [steps if for_photo == steps else Choice(steps, for_photo, None)]
    if steps.format is Format.SVG:
        return [steps]
    if Format.JXL in offered or (policy.auto_jxl and Format.AVIF in offered):
        offered, policy = offered | {Format.JXL}, replace(policy, auto_jxl=True)
    withheld = [kind for kind in MODERN if kind not in offered]
    accept = ",".join(part for part in accept.lower().split(",") if not any(kind in part for kind in withheld))
    options = choices(steps, upload, accept, policy)
    # Once a watermark is deleted, no new format can be made. But the client may accept one that is stored.
    return [_canonical(each, Original.of(upload)) for each in (options if steps.marks else options[:1])]


def _canonical(option: Processing | Choice, original: Original) -> Processing | Choice:
    """Returns the canonical processing, as if the URL had named the format. So both URLs share a variant."""
    if isinstance(option, Processing):
        return canonical(option, original)
    usual = canonical(option.usual, original)
    return Choice(usual, canonical(option.for_photo, original), None) if option.for_photo else usual
