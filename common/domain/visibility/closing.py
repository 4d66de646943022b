"""Says which files a path must remember, so that no origin and no repeated import shows them again.

Such a file is *closed* at that path. The origin's file would have none of its image's privacy, window or hiding.
"""

from datetime import UTC, datetime

from common.domain.images.image import Image
from common.domain.visibility.hiding import bindings_of


def leaves_closed(image: Image, *, is_trashing: bool) -> bool:
    """Whether the image's file is closed at the path that the image leaves.

    A source's copy only goes to the trash by a takedown, which has a record of its own.
    """
    if is_trashing and not image.is_copy:
        return True
    if image.private:
        return True
    return not image.window.stays_open(datetime.now(UTC)) or bool(bindings_of(image))
