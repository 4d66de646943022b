"""TIFF files with several directories."""

import io

from PIL import Image, TiffImagePlugin

FLAGS = 254
STANDARD_FAX = {282: 204, 283: 98, 296: 2}


def page(size=(40, 30), level=0, fields=None):
    """A gray picture of one level, and further fields of its directory by their tags."""
    return Image.new("L", size, level), fields or {}


def tiff_of(*pages) -> bytes:
    file = io.BytesIO()
    with TiffImagePlugin.AppendingTiffWriter(file) as writer:
        for picture, fields in pages:
            picture.save(writer, "TIFF", tiffinfo=fields)
            writer.newFrame()
    return file.getvalue()


THREE_PAGES = tiff_of(page(level=10), page((60, 20), 20), page((10, 10), 30))
