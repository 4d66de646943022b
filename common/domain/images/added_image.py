"""The result of storing an upload."""

from dataclasses import dataclass

from common.domain.images.image import Image


@dataclass(frozen=True, slots=True)
class AddedImage:
    """The result of adding an image.

    `image` is the new image, or the stored one that the upload repeats.
    `displaced`: the copy that lost its key, if any.
    """

    image: Image
    displaced: list[Image]
