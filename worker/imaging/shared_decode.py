"""One decode for several renditions of a picture.

The largest of them decides how large the shared picture is. Its pixels lie beside the file, and the others begin from them. That is
better than what a decoder makes at a reduced size, and much faster. A rendition that needs more than the shared picture has decodes
the file itself, and so do all if there is none.
"""

import mmap
import struct
from collections.abc import Iterator
from typing import BinaryIO

from PIL import Image

from common.domain import processing
from common.domain.processing import Processing
from common.formats import Limits
from common.formats.header import Header
from worker.imaging.decoding import checked_header, damage_is_refused
from worker.imaging.decoding.picture import Frame, mapped
from worker.imaging.opening import open_picture
from worker.imaging.steps import drawing as steps
from worker.pool.files import Files, size_of
from worker.pool.shared_size import needed_size

# So many rows stay in the processor's cache while they are copied. All at once would take twice as long.
_ROWS_AT_ONCE = 16
# The mode, width and height.
_HEAD = struct.Struct("<4s2I4x")


def share(files: Files, text: str, limits: Limits) -> None:
    """Makes the shared picture of the source, and writes its pixels to the target. Raises the same errors as rendering it.

    Writes nothing for an animation, nor for a transparent picture: each resize rounds its colours and its transparency, and two
    would show."""
    requested = processing.parse(text)
    with damage_is_refused():
        header, frames = open_picture(files.read_source(), requested, limits)
        image = next(frames).image
    if image.mode in ("LA", "RGBA") or header.frames > 1:
        return
    image = steps.carried_out(requested, image, header.upright_size)
    files.target.write(_HEAD.pack(image.mode.encode(), *image.size))
    # As Pillow has them in memory, so that nothing needs to be converted.
    layout = "RGBX" if image.mode == "RGB" else image.mode
    for top in range(0, image.height, _ROWS_AT_ONCE):
        files.target.write(image.crop((0, top, image.width, min(top + _ROWS_AT_ONCE, image.height))).tobytes("raw", layout))


def decode_or_share(
    shared: BinaryIO | None, data: bytes, requested: Processing, limits: Limits, *, is_quick: bool = False
) -> tuple[Header, Iterator[Frame]]:
    """Opens a picture like `open_picture`, but uses the shared picture if there is one that is large enough."""
    if shared and size_of(shared):
        header = checked_header(data, requested, limits)
        resize, whole, image = requested.leading_resize, needed_size(header.upright_size, requested), _read(shared)
        if resize and whole and whole[0] <= image.width and whole[1] <= image.height:
            resized = steps.resize(image, resize, resize.size_after(header.upright_size))
            return header, iter([Frame(image=resized)])
    return open_picture(data, requested, limits, is_quick=is_quick)


def _read(shared: BinaryIO) -> Image.Image:
    """Returns a picture that uses the file's memory."""
    content = mmap.mmap(shared.fileno(), size_of(shared), access=mmap.ACCESS_READ)
    name, width, height = _HEAD.unpack_from(content)
    return mapped(name.rstrip(b"\0").decode(), (width, height), content, _HEAD.size)
