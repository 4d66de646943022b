"""The size that an exported image was measured with. A TIFF can have two: that on paper, and that of its pixels."""

from pathlib import Path
from typing import NamedTuple

from common.errors import TooLarge, UnsupportedMedia
from common.formats import Format, Limits, Size
from common.formats.check_upload import file_format, inspect

# The service applies its own limits.
_ANY_SIZE = Limits(pixels=1 << 62, total_pixels=1 << 62)


class ExportedSize(NamedTuple):
    """An export before 2.2 has no width and height. Its images were measured by their pixels."""

    width: int | None
    height: int | None

    @property
    def stated(self) -> Size | None:
        return (self.width, self.height) if self.width and self.height else None

    def to_keep(self, file: Path) -> Size | None:
        """Returns the image's size if the file could also be measured in another way, and else None. Blocks."""
        if file_format(file) is not Format.TIFF:
            return None
        try:
            pixel_sizes = inspect(file, _ANY_SIZE).pixel_sizes
        except UnsupportedMedia, TooLarge:
            return None  # the service says what is wrong
        return (self.stated or pixel_sizes[0]) if pixel_sizes else None
