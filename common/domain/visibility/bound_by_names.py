"""Guards the areas and faces that an image's names hide. `binding_names` in hiding.py says which bind its path."""

from collections.abc import Mapping

from common.domain.images.image import Image
from common.domain.images.page_names import is_page
from common.domain.steps import Step
from common.domain.visibility.hiding import PARTS, Binding, binding_names, first_processings_of, path_bindings_of
from common.domain.visibility.uncovering import dropped_step, first_dropped_step, size_at_path


def uncovered_by_names(before: Image, after: Image) -> Step | None:
    """Returns a step that binds the image before a change of its names, and would no longer do so afterwards.

    A waiting remake may succeed or fail, so the step has to stay in both cases.
    """
    for steps_of in (_present_steps, _awaited_steps):
        bindings = [Binding(steps, PARTS) for steps in steps_of(before, _binding_names(before))]
        kept = steps_of(after, _binding_names(after)) + list(first_processings_of(after))
        if step := first_dropped_step(bindings, kept, size_at_path(before)):
            return step
    return None


def uncovered_on_page(image: Image, name: str, steps: str) -> Step | None:
    """Returns a step by which a page hides an area or faces, or is about to, if its new steps would show that."""
    old = image.named().get(name)
    if old is None or not is_page(name, old.processing):
        return None
    bindings = [Binding(processing, PARTS) for processing in (old.processing, old.next_steps(name))]
    return first_dropped_step(bindings, [steps], (image.width, image.height))


def _binding_names(image: Image) -> Mapping[str, str]:
    return binding_names(image.names, has_content=image.first is not None)


def _present_steps(_: Image, names: Mapping[str, str]) -> list[str]:
    return list(names.values())


def _awaited_steps(image: Image, names: Mapping[str, str]) -> list[str]:
    return [rendition.next_steps(name) for name, rendition in image.named().items() if name in names]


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
