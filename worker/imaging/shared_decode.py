"""One decode for several renditions of a picture.

The largest of them decides how large the shared picture is. Its pixels lie beside the file, and the others begin from
them. That is better than what a decoder makes at a reduced size, and much faster. A rendition that needs more than the
shared picture has decodes the file itself, and so do all if there is none.

A render process also keeps its last picture for some seconds, if that was slow to decode. It changes no result.
"""

import mmap
import struct
from collections.abc import Iterator
from dataclasses import replace
from typing import BinaryIO

from PIL import Image

from common.domain.processings.processing import Processing
from common.domain.processings.reduced_decoding import large_jpeg_box
from common.domain.processings.reduced_steps import needs_translation
from common.domain.processings.render_options import RenderOptions
from common.domain.processings.size_limits import is_large_jpeg
from common.formats import Format, Limits
from common.formats.header import Header
from common.formats.sniffing import SNIFFED_BYTES, sniff
from worker.imaging.decoding import checked_header, damage_is_refused, frames_of
from worker.imaging.decoding.picture import Frame, mapped
from worker.imaging.gamut import resolve_gamut
from worker.imaging.opening import header_of, open_picture, parse_for
from worker.imaging.steps import drawing as steps
from worker.pool.files import Files, size_of
from worker.pool.shared_size import needed_size

# So many rows stay in the processor's cache while they are copied. All at once would take twice as long.
_ROWS_AT_ONCE = 16
# The mode, width and height, and whether the colours are Display P3.
_HEAD = struct.Struct("<4s2I?3x")
# These are decoded at full size, and only the gamut changes their pixels.
_KEPT_FORMATS = (Format.HEIC, Format.AVIF, Format.PNG, Format.JXL)
_LEAST_KEPT_PIXELS = 1_000_000


def share(files: Files, text: str, limits: Limits, options: RenderOptions) -> None:
    """Makes the shared picture of the source, and writes its pixels to the target.

    Raises the same errors as rendering it.

    Writes nothing for an animation, nor for a transparent picture: each resize rounds its colours and its transparency,
    and two would show.
    """
    requested = parse_for(text, options)
    data = files.read_source()
    with damage_is_refused():
        # The shared picture has no format of its own. PNG stands for those that keep wide colours.
        is_p3 = resolve_gamut(replace(requested, format=Format.PNG), data, limits).keeps_gamut
        header, frames = open_picture(data, replace(requested, keeps_gamut=is_p3), limits)
        del data
        image = next(frames).image
    if image.mode in ("LA", "RGBA") or header.frames > 1:
        return
    image = steps.carried_out(requested, image, header.upright_size)
    files.target.write(_HEAD.pack(image.mode.encode(), *image.size, is_p3))
    # As Pillow has them in memory, so that nothing needs to be converted.
    layout = "RGBX" if image.mode == "RGB" else image.mode
    for top in range(0, image.height, _ROWS_AT_ONCE):
        files.target.write(
            image.crop((0, top, image.width, min(top + _ROWS_AT_ONCE, image.height))).tobytes("raw", layout)
        )


def decode_or_share(
    files: Files, data: bytes, requested: Processing, limits: Limits, *, is_quick: bool = False
) -> tuple[Header, Iterator[Frame]]:
    """Opens a picture like `open_picture`, but reuses decoded pixels.

    It uses the shared picture if that is large enough and has the right gamut, or else the process's last picture.
    """
    if files.shared and size_of(files.shared):
        header = header_of(data, requested, limits)
        resize = requested.leading_resize
        whole = None if _needs_reduced_steps(header, requested, limits) else needed_size(header.upright_size, requested)
        image, is_p3 = _read(files.shared)
        if is_p3 == requested.keeps_gamut and resize and whole and whole[0] <= image.width and whole[1] <= image.height:
            resized = steps.resize(image, resize, resize.size_after(header.upright_size))
            return header, iter([Frame(image=resized)])
    if files.last and sniff(data[:SNIFFED_BYTES]) in _KEPT_FORMATS:
        header = checked_header(data, requested, limits)
        if header.frames == 1 and header.size[0] * header.size[1] >= _LEAST_KEPT_PIXELS:
            frame = files.last.decoded(
                data, lambda: next(frames_of(data, header, requested)), is_p3=requested.keeps_gamut
            )
            return header, iter([frame])
        return header, frames_of(data, header, requested)
    return open_picture(data, requested, limits, is_quick=is_quick)


def _needs_reduced_steps(header: Header, requested: Processing, limits: Limits) -> bool:
    """Whether the steps keep within the limits only as the decoder of a large JPEG translates them."""
    size = header.upright_size
    return is_large_jpeg(header.kind, size, limits) and needs_translation(requested, size, large_jpeg_box(size))


def _read(shared: BinaryIO) -> tuple[Image.Image, bool]:
    """Returns a picture that uses the file's memory, and whether it is in Display P3."""
    content = mmap.mmap(shared.fileno(), size_of(shared), access=mmap.ACCESS_READ)
    name, width, height, is_p3 = _HEAD.unpack_from(content)
    return mapped(name.rstrip(b"\0").decode(), (width, height), content, _HEAD.size), is_p3
