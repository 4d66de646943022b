"""Turns `fill:face` and `fill:faces` into a step that knows where the faces are."""

from dataclasses import dataclass
from decimal import Decimal

from PIL import Image

from common.domain.steps import Resize
from common.formats import Size
from worker.imaging import faces


@dataclass(frozen=True, slots=True, kw_only=True)
class Closeup(Resize):
    """A `fill` around its `focus`, which shows the picture `closer` times as large as a plain `fill` does."""

    closer: float


def framed(step: Resize, image: Image.Image, size: Size) -> Resize:
    """Returns a closeup in place of `fill:face` or `fill:faces`, or `fill:auto` if there is no face.

    Any other step stays.

    `size` is that of the picture that the step gets. `image` shows all of that picture, at any size.
    """
    if not step.needs_faces:
        return step
    target = step.size_after(size)
    covering = max(target[0] / size[0], target[1] / size[1])
    if step.zoom and (face := faces.largest_face(image)):
        scale = min(target) / (float(step.zoom) * face.size * max(size) / max(image.size))
        middle, closer = [face.x, face.y], max(1, (min(scale, 1) if step.down else scale) / covering)
    elif step.keeps_faces and (group := faces.all_faces(image)):
        kept = [target[axis] / covering * image.size[axis] / size[axis] for axis in (0, 1)]
        middle = [_middle([(each[axis], each.size) for each in group], kept[axis], image.size[axis]) for axis in (0, 1)]
        closer = 1
    else:
        return step.without_faces()
    x, y = (Decimal(min(max(at / side, 0), 1)) for at, side in zip(middle, image.size, strict=True))
    return Closeup(width=step.width, height=step.height, fit=step.fit, down=step.down, focus=(x, y), closer=closer)


def _middle(group: list[tuple[float, float]], kept: float, side: int) -> float:
    """Returns the middle of the part of a side that has the most whole faces, and among such parts the largest faces.

    `group` has each face's middle along that side, and its size. `kept` is the part's length.
    """
    spans = [(max(at - size / 2, 0), min(at + size / 2, side)) for at, size in group]
    parts = ([(start, end) for start, end in spans if first <= start and end <= first + kept] for first, _ in spans)
    best = max(parts, key=lambda part: (len(part), sum(end - start for start, end in part)))
    best = best or [max(spans, key=lambda span: span[1] - span[0])]
    return (min(start for start, _ in best) + max(end for _, end in best)) / 2


def closeness(step: Resize) -> float:
    """Returns how many times as large as a plain `fill` the step shows the picture."""
    return step.closer if isinstance(step, Closeup) else 1
