"""An image without a first rendition is bound by the areas and faces of all its names. See hiding.py."""

from common.domain.images.image import Image
from common.domain.steps import Step
from common.domain.visibility.hiding import PARTS, Binding, path_bindings_of
from common.domain.visibility.uncovering import dropped_step, size_at_path


def uncovered_by_names(before: Image, after: Image) -> Step | None:
    """Returns a step that binds the image before a change of its names, and would no longer do so afterwards.

    A waiting remake may succeed or fail, so the step has to stay in both cases.
    """
    if before.first:
        return None
    for steps_of in (_present_steps, _awaited_steps):
        kept = steps_of(after)
        for processing in steps_of(before):
            if step := dropped_step(Binding(processing, PARTS), kept, size_at_path(before)):
                return step
    return None


def _present_steps(image: Image) -> list[str]:
    return list(image.names.values())


def _awaited_steps(image: Image) -> list[str]:
    return [rendition.next_steps(name) for name, rendition in image.named().items()]


def borrowed_placeholder(image: Image) -> tuple[str, str] | None:
    """Returns the mean colour and the ThumbHash of an image that has no first rendition.

    The placeholder that the image keeps may come from any picture. So while the image is bound, it shows that of a
    finished rendition which hides all that binds it, or none.
    """
    if image.is_abridged:  # the names that may bind it are left out
        return None
    bindings = path_bindings_of(image)
    if not bindings:
        return image.kept_placeholder
    size = image.width, image.height
    for rendition in image.named().values():
        result = rendition.result
        if result is None or result.color is None or result.thumbhash is None:
            continue
        if not any(dropped_step(binding, [rendition.processing], size) for binding in bindings):
            return result.color, result.thumbhash
    return None
