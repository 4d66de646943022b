"""Keeps `push` from publishing a file again whose image the owner has closed since an earlier run.

The service refuses a file that was trashed. An image that is private, or has a window or a redaction, is still there,
and only the notes know that it was made of this file.
"""

from collections.abc import Collection, Iterable

from common.domain.images.all_pages import at_page
from common.domain.images.label_checks import checked_window
from common.domain.images.labels import Labels
from common.domain.images.page_names import stands_for_pages
from common.domain.images.window import ALWAYS
from common.domain.processings.processing import parse
from common.domain.visibility.hiding import PARTS, Binding
from common.domain.visibility.uncovering import dropped_step
from image_processor_client import AsyncClient, Image, Refused

ADVICE = "To publish it again, run push with --include-closed."


class Closed(Exception):
    """The file is skipped, because a new upload would show what was closed. The text says what to do."""


async def existing_images(client: AsyncClient, image_ids: Iterable[str]) -> dict[str, Image]:
    """Returns the images that haven't been deleted, by id."""
    images = {}
    for image_id in image_ids:
        try:
            images[image_id] = await client.get(image_id)
        except Refused as error:
            if error.slug != "not-found":
                raise
    return images


async def check_keeps_hidden(client: AsyncClient, image: Image, name: str, steps: str) -> None:
    """Checks that the steps keep each redaction that the rendition `name` has, or waits for. Raises Closed."""
    rendition = image["renditions"].get(name)
    if not rendition or not PARTS.intersection(rendition["hides"]):
        return
    binding = Binding(image["hiding_renditions"].get(name, rendition["processing"]), PARTS)
    new_steps = await client.check(steps)
    if stands_for_pages(new_steps):
        new_steps = at_page(
            parse(new_steps, keeps_unknown=True, takes_all_pages=True), rendition["page"] or 1
        ).canonical
    if dropped_step(binding, [new_steps], (image["width"], image["height"])):
        raise Closed(f"Its image {image['id']} hides an area or faces that these steps would show. {ADVICE}")


def labels_to_keep(images: Collection[Image]) -> Labels:
    """Returns the window and `private` that a file's new image takes over from its earlier images. Raises Closed."""
    windows = {checked_window(image["public_from"], image["public_until"]) for image in images} - {ALWAYS}
    if len(windows) > 1:
        raise Closed(f"Its images are public at different times. {ADVICE}")
    is_private = any(image.get("private") for image in images)
    return Labels(private=is_private or None).with_window(windows.pop() if windows else ALWAYS)
