"""Decides which processing a source's URL means for an image, and in which format its client gets it."""

from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache

from common.dialects import Original
from common.dialects.canonical import canonical
from common.dialects.url_parser import ParsedRequest
from common.domain.image import Upload
from common.domain.processing import Processing
from common.formats import Format
from gateway.images.add_rendition import RenditionPolicy
from gateway.links.auto_format import MODERN, Choice, choices
from gateway.sources.file_facts import FileFacts
from gateway.sources.unsigned_budget import Visitor


async def choose_processing(
    facts: FileFacts,
    policy: RenditionPolicy,
    request: ParsedRequest,
    visitor: Visitor,
    upload: Upload,
    marks: tuple[Upload, ...],
    accept: str,
) -> list[Processing]:
    """Returns the canonical processings that may serve a request, the best first. `accept`: the client's header.

    Raises InvalidProcessing, InvalidParameter, and what `FileFacts.at_page` does."""
    upload = await facts.at_page(upload, request.options.page, visitor)
    orientation = await facts.orientation(upload) if request.options.as_stored else 1

    async def decide(choice: Choice) -> Processing:
        return choice.for_photo if choice.for_photo and await facts.is_photo(upload) else choice.usual

    options = _options(request, upload, marks, orientation, accept if request.options.auto_formats else "", policy)
    return [each if isinstance(each, Processing) else await decide(each) for each in options]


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
