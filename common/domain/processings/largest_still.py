"""Makes a very large still picture's result as large as the limits allow, where nobody has named its exact size."""

import math
from dataclasses import replace

from common.domain.processings.processing import MAX_STEPS, Processing
from common.domain.processings.reduced_steps import within
from common.domain.processings.size_limits import check_steps, is_large_jpeg
from common.domain.steps import Resize
from common.errors import InvalidProcessing
from common.formats import Format, Limits, Size


def is_very_large(kind: Format, size: Size) -> bool:
    """Whether a still original is beyond the default limit of pixels, or too large for its results' usual format."""
    if kind.is_drawn:
        return False
    return size[0] * size[1] > Limits().pixels or _within_format(size, Processing().output_format(kind)) != size


def largest_still(processing: Processing, kind: Format, size: Size, limits: Limits) -> Processing:
    """Returns the processing with a last resize to the largest size that can be decoded and written, if it needs one.

    Only a large JPEG shrinks for a format that was chosen. For other originals, the client had better choose another.
    """
    output = processing.output_format(kind)
    has_usual_format = output is Processing().output_format(kind)
    may_shrink = is_large_jpeg(kind, size, limits) or (has_usual_format and is_very_large(kind, size))
    if not may_shrink or len(processing.canonical.split("|")) >= MAX_STEPS:
        return processing
    try:
        decodable, _ = check_steps(processing, kind, size, 1, limits)
    except InvalidProcessing:  # the caller's own check reports it
        return processing

    width, height = _within_format(decodable, output)
    if (width, height) == processing.size_after(size):
        return processing
    largest = Resize(width=width, height=height, down=True)
    return replace(processing, steps=(*processing.steps, largest))


def _within_format(size: Size, output: Format) -> Size:
    width, height = within(size, (output.max_side, output.max_side))
    if width * height <= output.max_pixels:
        return width, height
    scale = math.sqrt(output.max_pixels / (width * height))
    return max(1, int(width * scale)), max(1, int(height * scale))
