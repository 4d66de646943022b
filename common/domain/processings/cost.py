"""Estimates how much computing a processing takes, and how large its result is, from sizes and steps alone.

The figures are CPU milliseconds per megapixel, which `scripts/bench costs` measures. They are rough, because the time
also depends on what a picture shows. So `check_cost` refuses only what clearly can't be done in time, and leaves close
calls to the render's own time limit.

A *mark* is the image that a `watermark` step draws. A *move* is a step with the picture's size before and after it.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache
from importlib.util import find_spec
from operator import attrgetter
from typing import NamedTuple
from uuid import UUID

from common.domain.processings.encoder_effort import LEVELS, LOSSLESS_MILLISECONDS, Effort, level_of
from common.domain.processings.processing import Processing
from common.domain.processings.quality import FULL_COLOUR_QUALITY, max_retries
from common.domain.processings.reduced_decoding import (
    large_jpeg_box,
    large_jpeg_reduction,
    large_vector_box,
    reduced_size,
)
from common.domain.processings.reduced_steps import on_reduced
from common.domain.processings.resolution import at_known_resolution, likely_enlargement
from common.domain.processings.vector_framing import split_at_drawing
from common.domain.steps import Cost, Crop, Pad, Resize, Step, Trim, Watermark
from common.domain.steps.arguments import MAX_SIDE
from common.domain.steps.redact import redacts_faces, search_tiles
from common.domain.steps.tracing import Move, moves_of
from common.errors import InvalidProcessing
from common.formats import Format, Limits, Size
from common.formats.kinds import DECODING_MILLISECONDS

# The sizes of watermarks in pixels, by their ids.
MarkSizes = Mapping[UUID, Size]

# The cost of finding a face to crop to, which is the same for any size and number of frames.
_FACE_CROP_MILLISECONDS = 40
# The cost of searching one tile for `redact:faces` (see `search_tiles`). Each frame is searched separately.
_TILE_MILLISECONDS = 30
# An estimate lists its costs by step. Decoding the original belongs to no step, and is listed under this key.
_DECODING_KEY = "decoding"
# Whether pillow-simd's kernels are in use. Gateways and workers are installed alike.
HAS_SIMD = bool(find_spec("pillow_simd") and find_spec("pillow_simd._imaging"))
# The largest estimate for a cleaned SVG, whose width and height may be in units far smaller than a pixel.
_MAX_CLEANED_BYTES = 4_000_000
# In a lossy format, each point of quality above the base adds so many bytes to a pixel.
_BASE_QUALITY = 85
_BYTES_PER_QUALITY_POINT = 0.1
# In a picture with this many megapixels, each costs twice as much as in a small picture: the pixels no longer fit into
# the CPU's cache.
_DOUBLE_COST_MEGAPIXELS = 50
# A JPEG can be decoded at a reduced size. Up to this many pixels, the estimate ignores that, and errs on the safe side.
# Beyond, it must count the reduction, because it would otherwise refuse even a thumbnail of the JPEG.
_LARGE_PIXELS = Limits().pixels
# Beyond this many pixels, an animation's frames cost their format's `long_decoding_milliseconds`.
_LONG_ANIMATION_PIXELS = Limits().total_pixels


class _Expense(NamedTuple):
    """A step's part of the estimate, and the advice for a client if that part is the largest."""

    step: str
    milliseconds: float
    advice: str


def shared_mark_boxes(processing: Processing, size: Size) -> dict[UUID, Size]:
    """Returns, for each watermark that several steps draw, a box that is large enough for all of those steps."""
    boxes_by_mark: dict[UUID, list[Size]] = defaultdict(list)
    for step, largest in _largest_sizes(processing, size):
        if isinstance(step, Watermark):
            boxes_by_mark[step.image_id].append(step.box(largest))
    return {
        mark_id: (max(width for width, _ in boxes), max(height for _, height in boxes))
        for mark_id, boxes in boxes_by_mark.items()
        if len(boxes) > 1
    }


def step_milliseconds(cost: Cost) -> int:
    """Returns what a megapixel costs on this installation, with or without pillow-simd's kernels."""
    return cost.simd if HAS_SIMD else cost.stock


def encoding_milliseconds(output: Format, effort: Effort, size: Size, frames: int) -> int:
    """Returns what it costs to write a megapixel of a result with that size and number of frames."""
    if frames == 1 and (output, effort) in LEVELS:
        return level_of(output, effort, size).milliseconds
    traits = output.traits
    high = traits.high_effort_moving_milliseconds if frames > 1 else traits.high_effort_milliseconds
    return high if high and effort is Effort.HIGH else traits.milliseconds


def check_cost(
    processing: Processing,
    input_format: Format,
    size: Size,
    frames: int,
    limit_seconds: float,
    marks: MarkSizes | None = None,
) -> None:
    """Checks that rendering takes no more CPU seconds than the limit.

    Call `check_size` first. A watermark that isn't in `marks` counts as small.

    Raises InvalidProcessing, which names the costliest step.
    """
    by_step = _milliseconds_by_step(processing, input_format, size, frames)
    by_mark = _mark_milliseconds(processing.applied_to(input_format), size, marks or {})
    seconds = (sum(by_step.values()) + sum(by_mark.values())) / 1000
    if seconds <= limit_seconds:
        return

    costliest = _largest_expense(by_step, by_mark, is_animated=processing.output_frames(input_format, frames) > 1)
    raise InvalidProcessing(
        f"takes about {costliest.milliseconds / 1000:.0f} seconds of the {seconds:.0f} that this processing would "
        f"need, and the limit is {limit_seconds:g}. {costliest.advice}",
        step=costliest.step,
    )


def _largest_expense(by_step: dict[str, float], by_mark: dict[UUID, float], *, is_animated: bool) -> _Expense:
    """Returns the largest expense that a client can avoid, so never that of decoding the original."""
    advice = "Leave steps out, or make the picture smaller first"
    advice += ", or send fewer frames." if is_animated else "."
    expenses = [_Expense(step, cost, advice) for step, cost in by_step.items() if step != _DECODING_KEY]
    for mark_id, cost in by_mark.items():
        expenses.append(_Expense(f"watermark:{mark_id}", cost, "Upload a smaller mark."))
    return max(expenses, key=attrgetter("milliseconds"))


@lru_cache(maxsize=512)
def render_seconds(processing: Processing, input_format: Format, size: Size, frames: int) -> float:
    """Returns the CPU seconds of a render, if its marks are small."""
    return sum(_milliseconds_by_step(processing, input_format, size, frames).values()) / 1000


def _milliseconds_by_step(processing: Processing, input_format: Format, size: Size, frames: int) -> dict[str, float]:
    """Returns the cost of decoding, of each step and of encoding, for all frames together."""
    output = processing.output_format(input_format)
    if output.traits.is_cleaned:  # an SVG is passed on without being drawn
        return {f"format:{output.label}": 0}
    processing = _without_steps_for_other_page(processing.applied_to(input_format).with_faces_first(), size)
    processing = at_known_resolution(processing, input_format, size)
    if input_format.is_drawn:
        framing, processing = split_at_drawing(processing, size)
        size = framing.size_after(size)  # a vector is drawn at this size
        if size[0] * size[1] > _LARGE_PIXELS:
            box = large_vector_box(size, _LARGE_PIXELS)
            processing, size = _reduced_if_possible(processing, size, box, box)

    # The decoder still reads the whole file, so halving each side only halves the cost, and doesn't quarter it.
    reduction = _decoder_reduction(processing, input_format, size)
    decoding = input_format.traits.decoding_milliseconds * _weighted_megapixels(size) / reduction
    if reduction > 1:
        processing, size = _reduced_if_possible(processing, size, reduced_size(size, reduction), large_jpeg_box(size))
    moves = moves_of(processing.sizes(size), size)
    result_size = moves[-1].after if moves else size
    output_frames = processing.output_frames(input_format, frames)
    if output_frames > 1:  # the frames that are left out are decoded too
        decoding = _animation_decoding_milliseconds(input_format, size, frames) / output_frames

    per_frame = {_DECODING_KEY: decoding}
    per_frame |= _drawing_milliseconds(moves, decoding)
    per_frame |= _output_milliseconds(processing, output, result_size, output_frames)
    if processing.max_bytes and processing.is_lossy_in(output):
        retry = _retry_milliseconds(processing, output, result_size, output_frames, sum(per_frame.values()))
        per_frame[f"max-bytes:{processing.max_bytes}"] = max_retries(processing.output_quality(output)) * retry

    total = {name: output_frames * cost for name, cost in per_frame.items()}
    for step in processing.steps:
        if isinstance(step, Resize) and step.needs_faces:  # one frame may be decoded once more for the search
            total[step.canonical] += _FACE_CROP_MILLISECONDS + decoding
    return total


def _animation_decoding_milliseconds(kind: Format, size: Size, frames: int) -> float:
    """Returns what it costs to decode all frames of an animation."""
    early_frames = min(frames, _LONG_ANIMATION_PIXELS / (size[0] * size[1]))
    early = early_frames * kind.traits.decoding_milliseconds
    late = (frames - early_frames) * kind.traits.long_decoding_milliseconds
    return (early + late) * _weighted_megapixels(size)


def _retry_milliseconds(processing: Processing, output: Format, size: Size, frames: int, first_try: float) -> float:
    """Returns what it costs per frame when `max-bytes` tries a lower quality. `first_try` is a frame's whole cost."""
    if frames > 1:  # an animation's frames aren't kept, so a retry decodes and draws them again
        return first_try
    return encoding_milliseconds(output, processing.effort, size, frames=1) * _weighted_megapixels(size)


def _decoder_reduction(processing: Processing, input_format: Format, size: Size) -> int:
    """Returns the factor by which the estimate assumes that the decoder shrinks each side."""
    width, height = size
    if input_format is Format.JPEG and width * height > _LARGE_PIXELS:
        return large_jpeg_reduction(processing, size)
    return 1


def _reduced_if_possible(processing: Processing, size: Size, reduced: Size, box: Size) -> tuple[Processing, Size]:
    """Returns the steps for the reduced picture and its size, unless they need the whole picture."""
    try:
        return on_reduced(processing, size, reduced, box).processing, reduced
    except InvalidProcessing:  # `check_size` refuses them, unless the operator allows so many pixels
        return processing, size


def _drawing_milliseconds(moves: Sequence[Move], decoding: float) -> dict[str, float]:
    """Returns what each step costs for one frame. `decoding` is the cost of decoding that frame."""
    costs: dict[str, float] = defaultdict(float)
    # A step such as `trim` decodes the original once more, and repeats the steps before it. So each step is drawn
    # once, plus once for every later step of that kind.
    later_decodings = sum(move.step.cost.decodes for move in moves)
    for step, before, after in moves:
        cost = 0.0
        if step.cost.decodes:
            cost += decoding
            later_decodings -= 1
        cost += step.cost.per_picture * (1 + later_decodings)
        if redacts_faces(step):
            cost += _search_milliseconds(before) * (1 + later_decodings)
        megapixels = max(_weighted_megapixels(step.size_between(before, after)), _weighted_megapixels(after))
        costs[step.canonical] += cost + step_milliseconds(step.cost) * megapixels
    return costs


def _output_milliseconds(processing: Processing, output: Format, size: Size, frames: int) -> dict[str, float]:
    """Returns what it costs to encode one frame, and what `quality:lossless` and `effort:high` add to that."""
    megapixels = _weighted_megapixels(size)
    normal = encoding_milliseconds(output, Effort.NORMAL, size, frames)
    costs = {f"format:{output.label}": normal * megapixels}
    if processing.lossless and output in LOSSLESS_MILLISECONDS:
        costs["quality:lossless"] = max(0, LOSSLESS_MILLISECONDS[output] - normal) * megapixels
    if processing.effort is Effort.HIGH:
        high = encoding_milliseconds(output, Effort.HIGH, size, frames)
        costs["effort:high"] = (high - normal) * megapixels
    return costs


def result_bytes(processing: Processing, input_format: Format, size: Size, frames: int) -> int:
    """Returns about how large the result's file may become. `size` and `frames` are the upload's."""
    fitting = _without_steps_for_other_page(processing.applied_to(input_format), size)
    resolved = at_known_resolution(fitting, input_format, size)
    width, height = (side * likely_enlargement(resolved, size) for side in _largest_result_size(resolved, size))
    output = processing.output_format(input_format)
    if output.traits.is_cleaned:
        return min(int(width * height * output.traits.bytes_per_pixel), _MAX_CLEANED_BYTES)
    return int(
        width * height * processing.output_frames(input_format, frames) * _bytes_per_pixel(processing, input_format)
    )


def _bytes_per_pixel(processing: Processing, input_format: Format) -> float:
    output = processing.output_format(input_format)
    if processing.lossless and output.traits.is_lossy:
        output = Format.PNG  # a lossless file is at most about as large as a PNG
    quality = processing.output_quality(output)

    per_pixel = output.traits.bytes_per_pixel
    if output.traits.is_lossy:
        per_pixel += _BYTES_PER_QUALITY_POINT * max(0, quality - _BASE_QUALITY)
    if output is Format.AVIF or (output is Format.JPEG and quality >= FULL_COLOUR_QUALITY):
        per_pixel *= 2  # the colours are stored at full resolution
    may_be_transparent = input_format is not Format.JPEG and processing.background is None
    if output.traits.has_alpha and may_be_transparent:
        per_pixel += output.traits.alpha_bytes_per_pixel
    return per_pixel


def _without_steps_for_other_page(processing: Processing, size: Size) -> Processing:
    """Leaves out the steps that don't fit a PDF's first page, if the processing is for a later page.

    Only the first page's size is known, and the steps may well fit the later page.
    """
    if (processing.page or 1) == 1:
        return processing
    steps: list[Step] = []
    for step in processing.steps:
        with suppress(InvalidProcessing):
            size = step.size_after(size)
            steps.append(step)
    return replace(processing, steps=tuple(steps))


def _mark_milliseconds(processing: Processing, size: Size, marks: MarkSizes) -> dict[UUID, float]:
    """Returns what it costs to decode each watermark and fit it to its steps. That is done once for all frames."""
    steps_by_mark: dict[UUID, list[Watermark]] = defaultdict(list)
    for step in processing.steps:
        if isinstance(step, Watermark) and step.image_id in marks:
            steps_by_mark[step.image_id].append(step)
    if not steps_by_mark:
        return {}

    resizing = step_milliseconds(Resize.cost)
    shared_boxes = shared_mark_boxes(processing, size)
    costs = {}
    for mark_id, steps in steps_by_mark.items():
        mark_size = marks[mark_id]
        cost = (DECODING_MILLISECONDS + resizing) * _weighted_megapixels(mark_size)
        if any(step.hides_faces for step in steps):
            cost += _search_milliseconds(mark_size)
        if mark_id in shared_boxes:  # the watermark is shrunk to the shared box once, and each step resizes that
            width, height = shared_boxes[mark_id]
            shrunk = Resize(width=width, height=height, down=True).size_after(mark_size)
            cost += len(steps) * resizing * _weighted_megapixels(shrunk)
        costs[mark_id] = cost
    return costs


def _search_milliseconds(size: Size) -> float:
    """Returns what it costs to find all faces in a picture of that size."""
    return _TILE_MILLISECONDS * (len(search_tiles(size)) + 1)


def _weighted_megapixels(size: Size) -> float:
    """Returns the picture's megapixels, weighted up because each megapixel of a large picture costs more."""
    megapixels = size[0] * size[1] / 1e6
    return megapixels * (1 + megapixels / _DOUBLE_COST_MEGAPIXELS)


def _largest_result_size(processing: Processing, size: Size) -> Size:
    sizes = [after for _, after in _largest_sizes(processing, size)]
    return sizes[-1] if sizes else size


def _largest_sizes(processing: Processing, size: Size) -> Iterator[tuple[Step, Size]]:
    """Yields each step with the largest size that a picture of that size may have after it."""
    is_trimmed = False
    for step, planned_size in processing.sizes(size):
        if isinstance(step, Trim):
            is_trimmed = True
        if is_trimmed and isinstance(step, Resize):
            size = _largest_size_after_trim(step, size)
        elif isinstance(step, Pad | Crop):
            size = planned_size
        else:
            size = step.size_after(size)
        yield step, size


def _largest_size_after_trim(resize: Resize, size: Size) -> Size:
    """Returns the largest size that a resize may give a trimmed picture.

    A trim can leave any aspect ratio. So `resize:400x300` may fill its whole box, and `resize:400` may make a narrow
    strip as high as MAX_SIDE.
    """
    width, height = size
    if not resize.down:
        width, height = max(MAX_SIDE, width), max(MAX_SIDE, height)
    return min(resize.width or width, width), min(resize.height or height, height)
