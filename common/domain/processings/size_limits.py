"""Checks that a processing keeps a picture within the limits of pixels, after each step and in the output's format.

With `Limits.takes_large_jpegs`, a JPEG may have more pixels than the limit. It is decoded at a reduced size, and its
steps work on that (see reduced_steps.py). So do those of a vector that would be drawn with too many pixels.
"""

from dataclasses import replace

from common.domain.processings.processing import Processing
from common.domain.processings.reduced_decoding import large_jpeg_box, large_vector_box
from common.domain.processings.reduced_steps import ReducedSteps, on_reduced
from common.domain.processings.resolution import at_known_resolution
from common.domain.processings.vector_framing import split_at_drawing
from common.domain.steps import Crop, Resize
from common.domain.steps.arguments import MAX_KEPT_SIDE, MAX_SIDE
from common.errors import InvalidProcessing
from common.formats import Format, Limits, Size


def check_size(processing: Processing, input_format: Format, size: Size, frames: int, limits: Limits) -> Size:
    """Checks the processing for an original of that format, size and number of frames. Returns the result's size.

    Raises InvalidProcessing, which names the step, if a step doesn't fit the picture or exceeds a limit.
    """
    processing.check_format_has_page(input_format)
    output = processing.output_format(input_format)
    if output.traits.is_cleaned:  # an SVG is passed on without being drawn
        if input_format is output:
            return size
        raise InvalidProcessing(
            f"works for an SVG only, not for {input_format.name}. Choose another format.", step="format:svg"
        )
    if processing.lossless and output in (Format.JPEG, Format.AVIF):
        raise InvalidProcessing(
            f"{output.name} always loses something. Add format:webp or format:png.", step="quality:lossless"
        )

    output_frames = processing.output_frames(input_format, frames)
    result_size, reduced = check_steps(processing, input_format, size, output_frames, limits)
    if reduced:
        _check_named_size(reduced)
    if output_frames > 1:
        _check_animation(result_size, output_frames, limits)
    _check_fits_format(result_size, output_frames, output)
    return result_size


def _check_animation(size: Size, frames: int, limits: Limits) -> None:
    width, height = size
    if width * height * frames > limits.total_pixels:
        raise InvalidProcessing(
            f"The result would have {frames} frames of {width} × {height} pixels; all frames together may "
            f"have {limits.total_pixels}. Add a resize that makes them smaller, or frame:1 for a still picture."
        )


def _check_fits_format(size: Size, frames: int, output: Format) -> None:
    width, height = size
    max_pixels = output.max_pixels
    if frames > 1 and output.traits.max_moving_pixels:
        max_pixels = output.traits.max_moving_pixels
    if max(width, height) > output.max_side or width * height > max_pixels:
        raise InvalidProcessing(
            f"a side may have {output.max_side} pixels and the whole {max_pixels}, and the "
            f"picture has {width} × {height}. Make it smaller, or choose another format.",
            step=f"format:{output.label}",
            code="too-large-for-format",
        )


def is_large_jpeg(input_format: Format, size: Size, limits: Limits) -> bool:
    """Whether the original can only be decoded at a reduced size."""
    return input_format is Format.JPEG and limits.takes_large_jpegs and size[0] * size[1] > limits.pixels


def check_steps(
    processing: Processing, input_format: Format, size: Size, output_frames: int, limits: Limits
) -> tuple[Size, ReducedSteps | None]:
    """Checks that each step keeps the picture within the limits. Raises InvalidProcessing.

    Returns the size after the steps, and their translation if they work on a reduced picture.
    """
    if input_format.is_drawn:
        resolved = at_known_resolution(processing, input_format, size)
        return _check_vector_steps(resolved.applied_to(input_format), size, limits)
    if is_large_jpeg(input_format, size, limits):
        return _check_reduced_steps(processing, size, large_jpeg_box(size), limits)
    return check_step_sizes(processing, size, output_frames, limits), None


def check_full_size(processing: Processing, input_format: Format, size: Size, limits: Limits) -> None:
    """Checks that a still result is as large as its steps say. Raises InvalidProcessing.

    This is for a result that may replace its original. In a smaller one, areas in pixels would lie elsewhere.
    """
    if processing.format is Format.SVG or (processing.page or 1) > 1:
        return  # nothing is drawn, or only a worker learns the page's size
    if not (input_format.is_drawn or is_large_jpeg(input_format, size, limits)):
        return
    processing = at_known_resolution(processing, input_format, size)
    (width, height), _ = check_steps(processing, input_format, size, 1, limits)
    if (width, height) != processing.applied_to(input_format).size_after(size):
        raise InvalidProcessing(
            f"The original is so large that it is read at a reduced size, and gives at most {width} × {height} pixels "
            "here. End with a resize to at most that size."
        )


def _check_reduced_steps(processing: Processing, size: Size, box: Size, limits: Limits) -> tuple[Size, ReducedSteps]:
    reduced = on_reduced(processing, size, box, box)
    # Half of an odd side is rounded up, so the box may be a row larger than the limit.
    limits = replace(limits, pixels=max(limits.pixels, box[0] * box[1]))
    return check_step_sizes(reduced.processing, box, 1, limits), reduced


def _check_named_size(reduced: ReducedSteps) -> None:
    """Checks that the last resize gets its size. With `down`, it names only an upper bound."""
    resize = reduced.too_large
    if resize and not resize.down:
        width, height = reduced.box
        raise InvalidProcessing(
            f"the original is so large that it is read at a reduced size, and gives at most {width} × {height} "
            "pixels. Ask for a size within that.",
            step=resize.canonical,
        )


def _check_vector_steps(processing: Processing, size: Size, limits: Limits) -> tuple[Size, ReducedSteps | None]:
    """Checks the steps of a vector, and returns what `check_steps` does.

    The framing (see vector_framing.py) needs no pixels. So the limits apply to the size at which the vector is drawn,
    and not to the size that its file states.
    """
    framing, rest = split_at_drawing(processing, size)
    for step, after in framing.sizes(size):
        if isinstance(step, Resize):
            check_step_sizes(Processing(steps=(step,)), size, 1, limits)
        elif isinstance(step, Crop):  # nothing is drawn yet, so only its sides are limited
            limits_of_sides_only = replace(limits, pixels=MAX_SIDE**2, total_pixels=MAX_SIDE**2)
            check_step_sizes(Processing(steps=(step,)), size, 1, limits_of_sides_only)
        size = after

    if size[0] * size[1] > limits.pixels:
        return _check_reduced_steps(rest, size, large_vector_box(size, limits.pixels), limits)
    return check_step_sizes(rest, size, 1, limits), None


def check_step_sizes(processing: Processing, size: Size, output_frames: int, limits: Limits) -> Size:
    """Checks the picture's size after each step, and returns the last size. Raises InvalidProcessing.

    A side may have MAX_SIDE pixels. So that a panorama can still be processed, a side may also be as long as the
    original's longer side, but no resize may enlarge a picture beyond MAX_SIDE.
    """
    original_width, original_height = size
    max_kept_side = min(max(MAX_SIDE, original_width, original_height), MAX_KEPT_SIDE)
    for step, (width, height) in processing.sizes(size):
        pixels = width * height
        is_enlarged = isinstance(step, Resize) and (width > size[0] or height > size[1])
        max_side = MAX_SIDE if is_enlarged else max_kept_side
        if max(width, height) > max_side or pixels > limits.pixels:
            raise InvalidProcessing(
                f"would make a picture of {width} × {height} pixels; "
                f"a side may have {max_side} and the whole {limits.pixels / 1e6:g} megapixels. Ask for a smaller one.",
                step=step.canonical,
            )

        # An animation may exceed the total between its steps, as long as its frames haven't grown: a later step may
        # shrink them. `check_size` holds the final result to the total.
        may_shrink_later = limits.takes_large_animations and pixels <= original_width * original_height
        if pixels * output_frames > limits.total_pixels and not may_shrink_later:
            raise InvalidProcessing(
                f"would make {output_frames} frames of {width} × {height} pixels; "
                f"all frames together may have {limits.total_pixels}. Ask for smaller ones.",
                step=step.canonical,
            )
        size = width, height
    return size
