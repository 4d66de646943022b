"""Makes an animation's result as large as the limits allow, where nobody has named its exact size.

The result keeps its duration. It keeps its frames too, unless even a small picture of each would take too long.
"""

import math
from bisect import bisect_left
from dataclasses import dataclass, replace
from functools import lru_cache

from common.domain.processings.cost import check_cost, result_bytes
from common.domain.processings.processing import Processing, parse
from common.domain.processings.size_limits import check_size
from common.domain.steps import Fit, Grayscale, Pad, Resize, Step
from common.domain.steps.arguments import MAX_SIDE
from common.errors import InvalidProcessing
from common.formats import Format, Limits, Size

# Frames are left out before the result's longer side gets shorter than this.
_MIN_SIDE = 320
# The part of the time that is left for decoding watermarks, whose sizes aren't known here.
_SHARE_FOR_MARKS = 0.1
# The estimate for a very long animation assumes that its frames mostly repeat each other. The larger its file is, the
# less they do, so this much time is set aside for each megabyte.
_SECONDS_PER_MEGABYTE = 0.25


@dataclass(frozen=True, slots=True)
class Animation:
    """An original, with the limits for what is made of it."""

    kind: Format
    size: Size
    frames: int
    limits: Limits
    render_seconds: float
    size_bytes: int = 0

    def allows(self, processing: Processing) -> bool:
        """Whether the processing can be done within the limits of pixels and time."""
        try:
            check_size(processing, self.kind, self.size, self.frames, self.limits)
            check_cost(processing, self.kind, self.size, self.frames, self.render_seconds)
        except InvalidProcessing:
            return False
        return True

    def with_time_to_spare(self) -> Animation:
        """Returns the original with a shorter limit of time, if its render may take longer than estimated."""
        width, height = self.size
        if width * height * self.frames <= Limits().total_pixels:
            return self
        return replace(self, render_seconds=self.render_seconds - _SECONDS_PER_MEGABYTE * self.size_bytes / 1e6)


def names_exact_size(processing: Processing) -> bool:
    """Whether the last step that names a size insists on it. A resize with `down` only names an upper bound."""
    for step in reversed(processing.steps):
        if isinstance(step, Resize):
            return not step.down
        if isinstance(step, Pad):
            return True
    return False


def url_names_exact_size(requested: Processing, size: Size) -> bool:
    """Like `names_exact_size`, for the steps of a URL by path, and an original of that size.

    There, a resize that only scales the picture down is an upper bound too: a `srcset` names its widths like that.
    """
    steps = []
    for step, after in requested.sizes(size):
        if isinstance(step, Resize) and step.fit is Fit.FIT and after[0] <= size[0]:
            step = replace(step, down=True)
        steps.append(step)
        size = after
    return names_exact_size(replace(requested, steps=tuple(steps)))


@lru_cache(maxsize=512)
def largest_animation(processing: Processing, original: Animation) -> Processing:
    """Returns the processing with the largest result of the same shape that the limits allow.

    It stays as it is if it is within the limits, if its result is a still picture, or if no smaller size would help.
    """
    if processing.output_frames(original.kind, original.frames) <= 1:
        return processing
    return _largest(processing, original.with_time_to_spare()) or _largest(processing, original) or processing


def _largest(processing: Processing, original: Animation) -> Processing | None:
    if original.allows(processing):
        return processing
    if processing.marks:
        original = replace(original, render_seconds=original.render_seconds * (1 - _SHARE_FOR_MARKS))
    try:
        return _search(processing, original)
    except InvalidProcessing:  # a step doesn't fit the picture, which the caller's own check reports
        return None


def _search(processing: Processing, original: Animation) -> Processing | None:
    """Returns the largest result among those with the most frames, or None if there is none."""
    longest = min(max(processing.size_after(original.size)), MAX_SIDE)
    sides = range(min(_MIN_SIDE, longest), longest + 1)
    stride = processing.frame_stride
    while stride < original.frames:
        largest = _largest_among(sides, replace(processing, frame_stride=stride), original)
        if largest:
            return largest
        stride *= 2
    return _largest_among(range(1, sides.start + 1), processing, original)


def _largest_among(sides: range, processing: Processing, original: Animation) -> Processing | None:
    """Returns the processing with the last of these longer sides that is possible, or None if none is."""

    def is_too_large(side: int) -> bool:
        return not _is_possible(_with_longer_side(processing, original.size, side), original)

    if is_too_large(sides.start):
        return None
    side = sides[bisect_left(sides, True, key=is_too_large) - 1]
    largest = _with_longer_side(processing, original.size, side)
    parse(largest.canonical, keeps_unknown=True)  # raises if the added steps make the text too long for a worker
    return largest


def _is_possible(processing: Processing, original: Animation) -> bool:
    if not original.allows(processing):
        return False
    # A result is seldom much larger than its original, unless it has another format that compresses less.
    output = processing.output_format(original.kind)
    if output is original.kind or processing.is_lossy_in(output):
        return True
    return result_bytes(processing, original.kind, original.size, original.frames) <= original.limits.result_bytes


def _with_longer_side(processing: Processing, size: Size, side: int) -> Processing:
    """Returns the processing with a result whose longer side is at most that long.

    The picture shrinks only behind the steps that name lengths, so hidden areas and watermarks keep their places.
    """
    width, height = processing.size_after(size)
    longer = max(width, height)
    box_width = math.ceil(width * side / longer)
    box_height = math.ceil(height * side / longer)

    steps = list(processing.steps)
    colour_steps: list[Step] = []
    while steps and (steps[-1].changes_only_colours or isinstance(steps[-1], Grayscale)):
        colour_steps.insert(0, steps.pop())
    resize = Resize()
    if steps and isinstance(steps[-1], Resize) and not steps[-1].zoom:
        resize = steps[-1]
        steps.pop()
    smaller = replace(resize, width=box_width, height=box_height, down=True)
    return replace(processing, steps=(*steps, smaller, *colour_steps))
