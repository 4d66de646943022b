"""The two edits by which `hide` redacts an image, and what the image loses by being replaced.

With a `StepEdit`, the service draws the boxes. With a `FileEdit`, the user has edited the picture. Both have:
- `identity`: a text by which a repeated command recognizes the picture that it has uploaded before.
- `pages`: how many pages the redacted picture has.
- `redact`: returns the redacted picture.
- `covers_redactions_of`: says whether the picture itself hides all that the image's renditions redact.
- `losses`: says what this kind of edit loses.
"""

from cli.messages import RequestFailed, counted
from cli.pictures.hide.file_edit import FileEdit
from cli.pictures.hide.redacted import RedactedPicture, lost_renditions
from cli.pictures.hide.step_edit import StepEdit
from common.formats import Format
from image_processor_client.resources import Image

Edit = StepEdit | FileEdit


def check_keeps_pages(image: Image, edit: Edit) -> None:
    """Checks that the redacted picture has as many pages as the image. Raises RequestFailed."""
    if image["pages"] is None and image["content_type"] == Format.TIFF:
        raise RequestFailed(
            "The service hasn't counted this TIFF's pages yet, so the copy could lose some. Nothing was changed. "
            "Have it read the file with `image-processor read-embedded`, and repeat the command."
        )
    pages = image["pages"] or 1
    if edit.pages == pages:
        return
    advice = f"Edit a copy, and give it with --file as a TIFF with all {pages} pages."
    raise RequestFailed(
        f"The image has {counted(pages, 'page')}, and the copy would have {edit.pages}, so nothing was changed. "
        + (advice if pages > 1 else "Give --file a single picture.")
    )


def losses(image: Image, edit: Edit, redacted: RedactedPicture) -> list[str]:
    """Returns what the image has and its redacted picture won't have."""
    lost = ["the old id and its links, and any focus", *edit.losses(image)]
    if image.get("embedded"):
        lost.append("the file's caption, keywords, names and date, so a search for them won't find the copy")
    if redacted.reduced_size:
        width, height = redacted.reduced_size
        lost.append(
            f"the full size, which is beyond the service's limits: the copy has {width}x{height} pixels instead of "
            f"{image['width']}x{image['height']}, so URLs that name an area in pixels need new numbers"
        )
    if image["duration"] or image["content_type"] in ("image/svg+xml", "application/pdf"):
        lost.append(f"the type {image['content_type']}, because the copy is a plain picture")
    for name, reason in lost_renditions(image, redacted).items():
        lost.append(f"the rendition {name}, which {reason}")
    return lost
