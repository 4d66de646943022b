"""What a picture would lose if its name got new steps."""

from common.domain.images.focus_followers import text_for
from common.domain.images.image import Image
from common.domain.images.rendition import Rendition
from common.domain.processings.processing import Processing, parse
from common.domain.steps import Crop, Resize, Rotate, Text, Watermark
from common.domain.steps.arguments import POSITIONS
from common.domain.visibility.hiding import bindings_of, first_processings_of, hiding_steps


def loss_from(image: Image, name: str, new: Processing) -> str | None:
    """Returns why the new steps could undo a choice of the owner, or None.

    A waiting remake counts as made.
    """
    if (old := image.named().get(name)) is None:
        return loss_from_new_name(image)
    new = parse(text_for(image, new), keeps_unknown=True) if new.follows_focus else new
    loss = _loss(old.next_steps(name), new)
    if loss:
        return loss
    content = content_left_by(image, name)
    return _loss(content.next_steps(name), new) if content else None


def loss_from_new_name(image: Image) -> str | None:
    """Returns why a new name could show what the image's renditions hide, or None."""
    for binding in bindings_of(image):
        step = next(step for step in hiding_steps(binding.processing) if step.hides in binding.hides)
        rendition = "its first" if binding.processing in first_processings_of(image) else "another"
        return f"{rendition} rendition has a {step.name} step"
    return None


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
    if hiding := hiding_steps(text):
        return f"it has a {hiding[0].name} step"
    for kind in (Watermark, Text):
        if sum(isinstance(step, kind) for step in steps.steps) > sum(isinstance(step, kind) for step in new.steps):
            return f"it would lose its {kind.name}"
    if view := _lost_view(steps, new):
        return f"it would lose its {view} step"
    return "it would lose its own crop" if _own_crops(steps) - _own_crops(new) else None


def _lost_view(old: Processing, new: Processing) -> str | None:
    """Returns the name of an old step that turns the picture, or chooses its page or frame, if the new steps differ."""
    if _rotations(old) and _rotations(old) != _rotations(new):
        return Rotate.name
    if old.page and old.page != (new.page or 1):
        return "page"
    if old.second is not None and old.second != new.second:
        return "second"
    return None


def _rotations(processing: Processing) -> list[int]:
    return [step.degrees for step in processing.steps if isinstance(step, Rotate)]


def _own_crops(steps: Processing) -> set[object]:
    """Returns the areas and points that were chosen for one picture.

    A position such as `top` suits any.
    """
    resizes = [step for step in steps.steps if isinstance(step, Resize) and step.focus]
    points = [(step.focus, step.zoom) for step in resizes if step.zoom or step.focus not in POSITIONS.values()]
    return {*points, *(step for step in steps.steps if isinstance(step, Crop))}
