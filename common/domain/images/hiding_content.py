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
from common.errors import InvalidParameter


def check_content_can_follow(image: Image, name: str, steps: str) -> None:
    """Raises InvalidParameter if the content has to follow the name's new steps, but they uncover something."""
    if not _has_to_follow(image, name, steps):
        return
    if lost := _shown_by(steps, image.processing, image):
        raise InvalidParameter(
            "processing",
            f"the image's result hides something with {lost.canonical}, and your steps hide something else. "
            'Keep that step and those before it, or send "remake": true to drop it',
        )


def request_hiding_content(edit: ImageEdit, name: str, priority: Priority) -> None:
    """Queues the content's job with the name's steps, if they hide more and it isn't queued already."""
    steps = edit.names.get(name)
    if steps and _has_to_follow(edit.image, name, steps) and edit.first.next_steps(name) != steps:
        request_content(edit, name, priority)


def _has_to_follow(image: Image, name: str, steps: str) -> bool:
    """Whether the name is the first, and the content shows what the steps hide. A failed content shows nothing."""
    if image.first is None or image.first.failure or name != next(iter(image.named()), None):
        return False
    return _shown_by(image.processing, steps, image) is not None


def _shown_by(steps: str, hiding: str, image: Image) -> Step | None:
    """Returns a step of `hiding` whose work the other steps leave undone."""
    return dropped_step(Binding(hiding, EVERYTHING), [steps], (image.width, image.height))
