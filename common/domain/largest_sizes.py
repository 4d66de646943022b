"""How large a picture and its marks may become during a processing, whatever a `trim` leaves."""

from collections import defaultdict
from collections.abc import Iterator
from uuid import UUID

from common.domain.processing import Processing
from common.domain.step_arguments import MAX_SIDE
from common.domain.steps import Pad, Resize, Step, Trim, Watermark
from common.formats import Size


def largest_sizes(processing: Processing, size: Size) -> Iterator[tuple[Step, Size]]:
    """Yields each step with the largest size after it, for a picture of that size.

    A trim can leave any aspect ratio. A resize after it may then fill its box, and a side that it doesn't name has no limit."""
    is_trimmed = False
    for step, untrimmed in processing.sizes(size):
        is_trimmed |= isinstance(step, Trim)
        if is_trimmed and isinstance(step, Resize):
            width, height = step.width or MAX_SIDE, step.height or MAX_SIDE
            size = (min(width, size[0]), min(height, size[1])) if step.down else (width, height)
        else:
            size = untrimmed if isinstance(step, Pad) else step.size_after(size)
        yield step, size


def shared_mark_boxes(processing: Processing, size: Size) -> dict[UUID, Size]:
    """Returns, for each mark that several steps use, a box that holds the boxes of all those steps."""
    boxes: dict[UUID, list[Size]] = defaultdict(list)
    for step, largest in largest_sizes(processing, size):
        if isinstance(step, Watermark):
            boxes[step.image_id].append(step.box(largest))
    return {
        mark_id: (max(width for width, _ in each), max(height for _, height in each))
        for mark_id, each in boxes.items()
        if len(each) > 1
    }
