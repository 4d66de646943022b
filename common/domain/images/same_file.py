"""Compares what a new upload asks for with a stored image of the same file."""

from common.domain.images.focus_followers import asked_steps
from common.domain.images.image import Image


def difference(image: Image, stored: Image) -> str | None:
    """Describes the first rendition of the new image that the stored one lacks. Returns None if it has them all.

    Both must also have the same first rendition, because that is an image's `result`. A crop that follows the focus
    is the same wherever the focus is.
    """
    if image.size_to_keep != stored.size_to_keep:
        return f"it was measured at {stored.width} × {stored.height} pixels"
    if image.first is None:
        return None
    has = stored.named()
    for name, asked in image.named().items():
        if name not in has:
            return f"it has no rendition {name}"
        stored_steps = asked_steps(stored, name, has[name])
        new_steps = asked_steps(image, name, asked)
        if stored_steps != new_steps:
            return f"its rendition {name} is {stored_steps}, and you ask for {new_steps}"
    if _first_steps(image) != _first_steps(stored):
        return f"its first rendition is {_first_steps(stored)}, and yours is {_first_steps(image)}"
    return None


def _first_steps(image: Image) -> str:
    """Returns the steps by which somebody would ask for the image's first rendition."""
    name, named = next(iter(image.named().items()), ("", None))
    if named is None or image.first is None or image.first.next_steps(name) != named.next_steps(name):
        return image.processing
    return asked_steps(image, name, image.first)
