"""Keeps an image's content from showing what its first name hides. remake.py explains the terms.

A PUT without a remake only moves a name, and the content keeps its steps. But the content is what most programs
publish, so it follows the first name whenever that hides more.
"""

from common.domain.images.image import Image
from common.domain.images.image_edit import ImageEdit
from common.domain.images.remake import request_content
from common.domain.images.rendition import Priority
from common.domain.steps import Step
from common.domain.visibility.hiding import EVERYTHING, Binding
from common.domain.visibility.uncovering import dropped_step
from common.errors import InvalidParameter, RemakePending, ResultNotReady


def has_to_follow(image: Image, name: str, steps: str) -> bool:
    """Whether the name is the first, and the content shows what the steps hide, and isn't about to get them.

    A failed content shows nothing.
    """
    if image.first is None or image.first.failure or name != next(iter(image.named()), None):
        return False
    return image.first.next_steps(name) != steps and _shown_by(image.processing, steps, image) is not None


def check_uncovers_nothing(image: Image, name: str, steps: str) -> None:
    """Raises InvalidParameter if the content has to follow the name's new steps, but they uncover something."""
    if has_to_follow(image, name, steps) and (lost := _shown_by(steps, image.processing, image)):
        raise InvalidParameter(
            "processing",
            f"the image's result hides something with {lost.canonical}, and your steps hide something else. "
            'Keep that step and those before it, or send "remake": true to drop it',
            code="shows-hidden",
        )


def check_can_follow_now(image: Image, name: str, steps: str) -> None:
    """Raises RemakePending or ResultNotReady if the content has to follow, but another job has to end first."""
    first = image.first
    if first is None or not has_to_follow(image, name, steps):
        return
    if first.remake and first.remake.name not in (None, name):
        raise RemakePending
    # An unfinished content can take other steps only if no name needs its own, and nobody has the new picture yet.
    is_needed = any(other != name and each.is_first for other, each in image.named().items())
    is_made = any(each.processing == steps and each.result for each in image.renditions)
    if first.result is None and (is_needed or is_made):
        raise ResultNotReady(f"The image's result is {first.status}. Send this again once the image is completed.")


def request_hiding_content(edit: ImageEdit, name: str, priority: Priority) -> None:
    """Queues the content's job with the name's steps, if it has to follow. Raises as `check_can_follow_now` does."""
    steps = edit.names.get(name)
    if steps and has_to_follow(edit.image, name, steps):
        check_can_follow_now(edit.image, name, steps)
        request_content(edit, name, priority)


def _shown_by(steps: str, hiding: str, image: Image) -> Step | None:
    """Returns a step of `hiding` whose work the other steps leave undone."""
    return dropped_step(Binding(hiding, EVERYTHING), [steps], (image.width, image.height))
