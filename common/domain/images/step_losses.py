"""What a picture would lose if its name got new steps."""

from common.domain.images.image import Image
from common.domain.images.rendition import Rendition
from common.domain.processings.processing import Processing, parse
from common.domain.steps import Crop, Redact, Resize, Text, Watermark
from common.domain.steps.arguments import POSITIONS

REDACTED = "it has a redact step"


def loss_from(image: Image, name: str, new: Processing) -> str | None:
    """Returns why the new steps could undo a choice of the owner, or None.

    A waiting remake counts as made.
    """
    if (old := image.named().get(name)) is None:
        return "another rendition has a redact step" if any(map(is_redacted, image.renditions)) else None
    content = content_left_by(image, name)
    return _loss(next_steps(old, name), new) or (_loss(next_steps(content, name), new) if content else None)


def content_left_by(image: Image, name: str) -> Rendition | None:
    """Returns the image's own picture if a plain PUT has moved this first name away.

    A remake of the name replaces it too.
    """
    first_name, named = next(iter(image.named().items()), (None, None))
    return image.first if name == first_name and image.result and named != image.first else None


def _loss(text: str, new: Processing) -> str | None:
    if text == new.canonical:
        return None
    steps = parse(text, keeps_unknown=True)
    if _redacts(text):
        return REDACTED
    for kind in (Watermark, Text):
        if sum(isinstance(step, kind) for step in steps.steps) > sum(isinstance(step, kind) for step in new.steps):
            return f"it would lose its {kind.name}"
    return "it would lose its own crop" if _own_crops(steps) - _own_crops(new) else None


def next_steps(rendition: Rendition, name: str) -> str:
    return rendition.remake.processing if rendition.remake and rendition.is_remaking(name) else rendition.processing


def is_redacted(rendition: Rendition) -> bool:
    """Whether the picture has a redact step, or waits for one."""
    return _redacts(rendition.processing) or _redacts((rendition.remake or rendition).processing)


def _redacts(processing: str) -> bool:
    steps = parse(processing, keeps_unknown=True)
    return steps.hides_faces or any(isinstance(step, Redact) for step in steps.steps)


def _own_crops(steps: Processing) -> set[object]:
    """Returns the areas and points that were chosen for one picture.

    A position such as `top` suits any.
    """
    resizes = [step for step in steps.steps if isinstance(step, Resize) and step.focus]
    points = [(step.focus, step.zoom) for step in resizes if step.zoom or step.focus not in POSITIONS.values()]
    return {*points, *(step for step in steps.steps if isinstance(step, Crop))}
