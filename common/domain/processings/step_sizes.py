"""Works out a picture's size after each step, without its pixels.

That is exact until a `trim`, because only the worker learns how wide the border is. From there on, several *possible
sizes* are followed: first the untrimmed size, then the extremes that a trim may leave. The same goes for `dpi`,
because only the worker learns a scan's resolution.
"""

from collections.abc import Iterable, Iterator, Sequence

from common.domain.steps import Crop, Dpi, Hidden, Resize, Step, Trim
from common.domain.steps.arguments import MAX_KEPT_SIDE
from common.errors import InvalidProcessing
from common.formats import Size


def sizes_after_steps(steps: Iterable[Step], original_size: Size) -> Iterator[tuple[Step, Size]]:
    """Yields each step with the size after it. A `trim` counts as if it cut nothing off.

    Raises InvalidProcessing, which names the step, if a step fits none of the possible sizes.
    """
    for step, possible_sizes in _possible_sizes_after_steps(steps, original_size):
        yield step, possible_sizes[0]


def largest_sizes_after_steps(steps: Iterable[Step], original_size: Size) -> Iterator[tuple[Step, Size]]:
    """Yields each step with the largest width and height that the picture may have after it, whatever a `trim` cuts.

    Raises what `sizes_after_steps` does.
    """
    for step, possible_sizes in _possible_sizes_after_steps(steps, original_size):
        yield step, _largest_sides(possible_sizes)


def check_dpi_order(steps: Sequence[Step]) -> None:
    """Refuses a `dpi` whose scale nobody could know, or after which nobody could tell what a later step hides."""
    for index, step in enumerate(steps):
        if not isinstance(step, Dpi):
            continue
        for earlier in steps[:index]:
            if isinstance(earlier, Dpi):
                raise InvalidProcessing("the resolution may be given once.", step=step.canonical)
            if isinstance(earlier, Trim) or (isinstance(earlier, Resize) and earlier.zoom):
                raise InvalidProcessing("can't follow a trim or a zoom on a face. Put it first.", step=step.canonical)
        for later in steps[index + 1 :]:
            if later.hides in (Hidden.AREA, Hidden.DETAIL):
                raise InvalidProcessing(
                    f"can't follow {step.canonical}, because what it hides would depend on the file's resolution. "
                    "Put it before dpi, and measure it in the image's own pixels.",
                    step=later.canonical,
                )


def _possible_sizes_after_steps(steps: Iterable[Step], original_size: Size) -> Iterator[tuple[Step, list[Size]]]:
    steps = tuple(steps)
    possible_sizes = [original_size]
    for step in steps:
        if isinstance(step, Dpi):
            check_dpi_order(steps)  # A URL by path may have put several processings together.
            possible_sizes = [possible_sizes[0], (MAX_KEPT_SIDE, MAX_KEPT_SIDE), (1, 1)]
        if isinstance(step, Trim):
            possible_sizes = _sizes_left_by_trim(possible_sizes)
        try:
            possible_sizes = _possible_sizes_after(step, possible_sizes)
        except InvalidProcessing as error:
            raise InvalidProcessing(error.detail, step=step.canonical) from None
        yield step, possible_sizes


def _largest_sides(sizes: list[Size]) -> Size:
    return max(width for width, _ in sizes), max(height for _, height in sizes)


def _sizes_left_by_trim(possible_sizes: list[Size]) -> list[Size]:
    """Returns the untrimmed size, followed by the extremes: the largest picture, a row, a column and a pixel."""
    untrimmed = possible_sizes[0]
    max_width, max_height = _largest_sides(possible_sizes)
    return [untrimmed, (max_width, max_height), (max_width, 1), (1, max_height), (1, 1)]


def _possible_sizes_after(step: Step, possible_sizes: list[Size]) -> list[Size]:
    """Returns the size after the step for each size that the step fits. Raises InvalidProcessing if it fits none."""
    after = []
    errors = []
    for size in possible_sizes:
        try:
            after.append(step.size_after(size))
        except InvalidProcessing as error:
            errors.append(error)
    if not after:
        raise errors[0]
    if errors and isinstance(step, Crop):
        # The worker clips a crop to the trimmed picture, so the crop may leave as little as a pixel.
        after.append((1, 1))
    return after
