"""Decides which processing a source's URL means for an image, and in which format its client gets it.

A URL with *automatic formats*, such as `auto=format`, leaves the format to the client's `Accept` header. A URL's
*optimizations* let the worker depart from the processing to make a lighter file (see `Optimizations`).
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache

from common.domain.delivery.accept_header import best_match, media_ranges
from common.domain.processings.processing import Processing
from common.domain.processings.shape import Shape
from common.domain.sources.optimizations import Optimizations
from common.domain.steps import Crop, Flip, Mirror, Resize, Rotate, Trim
from common.domain.visibility.viewers import Viewed
from common.formats import Format
from gateway.dialects import Original
from gateway.dialects.canonical import canonical
from gateway.dialects.url_parser import ParsedRequest
from gateway.images.add_rendition import RenditionPolicy, largest_within_limits
from gateway.links.auto_format import MODERN, Choice, choices, is_possible
from gateway.sources.file_facts import FileFacts
from gateway.sources.unsigned_budget import Visitor

# A worker can send the compressed data of these formats without encoding them again.
_REUSABLE_FORMATS = (Format.JPEG, Format.PNG, Format.WEBP, Format.AVIF)
# Files in these formats have noise even if they show a graphic, so a lossless WebP of them would be too large.
_PHOTO_FORMATS = tuple(kind for kind in Format if Format.JPEG in (kind, kind.traits.default_output))
# These steps bring in no new colours, so the original's palette still fits.
_GEOMETRY_STEPS = (Resize, Crop, Trim, Rotate, Flip, Mirror)


async def choose_processing(
    facts: FileFacts,
    policy: RenditionPolicy,
    request: ParsedRequest,
    visitor: Visitor,
    upload: Viewed,
    marks: tuple[Viewed, ...],
    accept: str,
) -> list[Processing]:
    """Returns the canonical processings that may serve a request, the best first.

    `marks` are the images of the URL's watermarks, and `accept` is the client's `Accept` header.

    Raises InvalidProcessing, InvalidParameter, and what `FileFacts.at_page` does.
    """
    upload = await facts.at_page(upload, request.options.page, visitor)
    orientation = await facts.orientation(upload) if request.options.as_stored else 1
    if not request.options.auto_formats:
        accept = ""  # The header has no effect then, so let all clients share an entry in the cache of `_candidates`.

    original = Original.of(upload, orientation)
    shape = Shape.of(upload)
    chosen = []
    for candidate in _candidates(request.for_any_file, original, shape, marks, accept, policy, upload.has_original):
        chosen += [candidate] if isinstance(candidate, Processing) else await _resolve_choice(candidate, facts, upload)
    if request.options.lossless_webp:
        return [_lossless_if_webp(processing, upload, policy) for processing in chosen]
    return chosen


def choose_optimizations(request: ParsedRequest, upload: Viewed, processing: Processing, accept: str) -> Optimizations:
    """Returns the optimizations that the URL allows and that can change this variant.

    The optimizations are part of a variant's name, so keeping a useless flag would store the same picture twice.
    """
    if upload.frames > 1:
        return Optimizations.NONE
    original_format = Format(upload.content_type)
    output_format = processing.output_format(original_format)
    optimizations = Optimizations.NONE

    def may_send_original_format() -> bool:
        return output_format is original_format or _is_format_allowed(original_format, request, accept)

    can_reuse_data = original_format in _REUSABLE_FORMATS and not processing.steps
    can_use_palette = original_format is Format.PNG and _only_changes_geometry(processing)
    if can_reuse_data and may_send_original_format():
        optimizations |= Optimizations.ORIGINAL
    if can_use_palette and may_send_original_format():
        optimizations |= Optimizations.PALETTE

    may_be_graphic = original_format not in _PHOTO_FORMATS
    if (
        output_format in (Format.AVIF, Format.JXL)
        and may_be_graphic
        and _is_format_allowed(Format.WEBP, request, accept)
    ):
        optimizations |= Optimizations.LOSSLESS_WEBP
    if original_format is Format.TIFF and output_format is Format.JPEG:
        optimizations |= Optimizations.PNG
    return optimizations & request.options.optimizations


def _only_changes_geometry(processing: Processing) -> bool:
    """Whether there are steps, and all of them only resize, crop or turn the picture."""
    return bool(processing.steps) and all(isinstance(step, _GEOMETRY_STEPS) for step in processing.steps)


def _is_format_allowed(kind: Format, request: ParsedRequest, accept: str) -> bool:
    """Whether the URL's automatic formats and the client both allow this format."""
    offered = request.options.auto_formats
    if not offered:
        return False
    if kind in MODERN:
        # The client must name a modern format, because many that accept `image/*` can't show it.
        return kind in offered and media_ranges(accept).get(kind, 0) > 0
    return best_match(media_ranges(accept), kind) > 0


async def _resolve_choice(choice: Choice, facts: FileFacts, upload: Viewed) -> list[Processing]:
    """Returns the choice's processing for this file. The file is read only if that matters.

    Without the file, it returns both, because either may be stored.
    """
    if not upload.has_original:
        return choice.processings
    if choice.for_photo and await facts.is_photo(upload):
        return [choice.for_photo]
    return [choice.usual]


def _lossless_if_webp(processing: Processing, upload: Viewed, policy: RenditionPolicy) -> Processing:
    """Makes a WebP lossless, if the limits allow that."""
    if processing.output_format(Format(upload.content_type)) is not Format.WEBP:
        return processing
    lossless = replace(processing, lossless=True, quality=None)
    return lossless if is_possible(lossless, Shape.of(upload), Format.WEBP, policy) else processing


@lru_cache(maxsize=512)
def _candidates(
    request: ParsedRequest,
    original: Original,
    shape: Shape,
    marks: tuple[Viewed, ...],
    accept: str,
    policy: RenditionPolicy,
    has_file: bool,
) -> Sequence[Processing | Choice]:
    """Returns what may serve the request, the best first. A Choice depends on whether the file is a photo.

    No argument names the file, because a site's pictures have few combinations of options and sizes.
    """
    if request.options.auto_formats:
        processing = request.processing(original, marks)
        offered = request.options.auto_formats
        candidates = _in_accepted_formats(
            processing, original, shape, offered, accept, policy, may_shrink=request.may_shrink(original)
        )
        # Usually only the best format is needed. But once a watermark or the original is deleted, no new variant can
        # be rendered, while a variant in another format may still be stored.
        return candidates if processing.marks or not has_file else candidates[:1]
    processing = possible_processing(request, original, shape, policy, marks)
    if original.kind in MODERN:
        # Not every browser shows a modern format, so the URL may mean a JPEG if the file is a photo. Reading the file
        # is slow, so that is left to the caller, and only if the answer would change the processing.
        for_photo = possible_processing(request, replace(original, is_photo=True), shape, policy, marks)
        if for_photo != processing:
            return [Choice(processing, for_photo, legacy=None)]
    return [processing]


def possible_processing(
    request: ParsedRequest, original: Original, shape: Shape, policy: RenditionPolicy, marks: tuple[Viewed, ...] = ()
) -> Processing:
    """Returns the URL's canonical processing, at a smaller size if the limits need that and the URL allows it."""
    processing = request.processing(original, marks)
    if not request.may_shrink(original):
        return processing
    largest = largest_within_limits(processing, shape, policy)
    return processing if largest == processing else canonical(largest, original)


def _in_accepted_formats(
    processing: Processing,
    original: Original,
    shape: Shape,
    offered: frozenset[Format],
    accept: str,
    policy: RenditionPolicy,
    *,
    may_shrink: bool,
) -> Sequence[Processing | Choice]:
    """Returns the processing in the formats that the URL offers and the client accepts, the best first."""
    if processing.format is Format.SVG:
        return [processing]
    if Format.JXL in offered or (policy.auto_jxl and Format.AVIF in offered):
        offered = offered | {Format.JXL}
        policy = replace(policy, auto_jxl=True)
    candidates = choices(processing, shape, _without_unoffered(accept, offered), policy, may_shrink=may_shrink)
    upright = replace(original, orientation=1)
    return [_canonical_candidate(candidate, upright) for candidate in candidates]


def _without_unoffered(accept: str, offered: frozenset[Format]) -> str:
    """Removes from an `Accept` header the modern formats that the URL doesn't offer."""
    unoffered = [kind for kind in MODERN if kind not in offered]
    entries = accept.lower().split(",")
    return ",".join(entry for entry in entries if not any(kind in entry for kind in unoffered))


def _canonical_candidate(candidate: Processing | Choice, original: Original) -> Processing | Choice:
    """Returns the canonical processing, as if the URL had named the format. So both URLs share a variant."""
    if isinstance(candidate, Processing):
        return canonical(candidate, original)
    usual = canonical(candidate.usual, original)
    if candidate.for_photo is None:
        return usual
    return Choice(usual, canonical(candidate.for_photo, original), legacy=None)
