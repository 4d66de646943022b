"""What a picture would lose if its name got new steps."""

from collections.abc import Mapping

from common.domain.images.image import Image
from common.domain.images.rendition import Rendition
from common.domain.processings.processing import Processing, parse
from common.domain.steps import Blur, Crop, Pixelate, Redact, Resize, Rotate, Text, Watermark
from common.domain.steps.arguments import POSITIONS
from common.errors import InvalidProcessing


def loss_from(image: Image, name: str, new: Processing) -> str | None:
    """Returns why the new steps could undo a choice of the owner, or None.

    A waiting remake counts as made.
    """
    if (old := image.named().get(name)) is None:
        return loss_from_new_name(image)
    loss = _loss(next_steps(old, name), new)
    if loss:
        return loss
    content = content_left_by(image, name)
    return _loss(next_steps(content, name), new) if content else None


def loss_from_new_name(image: Image) -> str | None:
    """Returns why a new name could show what the image's renditions hide, or None.

    A blur or a pixelation counts only in the first rendition, because another rendition may be a placeholder.
    """
    if any(map(is_redacted, image.renditions)):
        return "another rendition has a redact step"
    step = hiding_step(image.first) if image.first else None
    return f"its first rendition has a {step} step" if step else None


def hiding_renditions(steps_by_name: Mapping[str, str]) -> dict[str, str]:
    """Returns those of an image's renditions that hide something, by the rule of `loss_from_new_name`.

    Steps that can't be read count too, because nobody can tell what they would show.
    """
    hiding = {}
    for index, (name, steps) in enumerate(steps_by_name.items()):
        try:
            hides = bool(_hiding_step(steps)) if index == 0 else _redacts(steps)
        except InvalidProcessing:
            hides = True
        if hides:
            hiding[name] = steps
    return hiding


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
    if hiding := _hiding_step(text):
        return f"it has a {hiding} step"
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


def next_steps(rendition: Rendition, name: str) -> str:
    return rendition.remake.processing if rendition.remake and rendition.is_remaking(name) else rendition.processing


def is_redacted(rendition: Rendition) -> bool:
    """Whether the picture has a redact step, or waits for one."""
    return _redacts(rendition.processing) or _redacts((rendition.remake or rendition).processing)


def hiding_step(rendition: Rendition) -> str | None:
    """Returns the name of a redact, blur or pixelate step that the picture has, or waits for."""
    return _hiding_step(rendition.processing) or _hiding_step((rendition.remake or rendition).processing)


def _hiding_step(processing: str) -> str | None:
    if _redacts(processing):
        return Redact.name
    steps = parse(processing, keeps_unknown=True).steps
    return next((step.name for step in steps if isinstance(step, Blur | Pixelate)), None)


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
