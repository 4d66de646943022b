"""Uses a variant's `Optimizations` to find a lighter file for a still picture."""

from dataclasses import replace
from typing import NamedTuple

from PIL import Image

from common.domain.sources.optimizations import Optimizations
from common.formats import Format, png
from common.formats.header import Header
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding.graphics import is_graphic
from worker.imaging.encoding.own_palette import with_new_palette
from worker.imaging.encoding.preparation import flattened, has_alpha, without_invisible_colours
from worker.imaging.encoding.webp import may_win_without_loss
from worker.imaging.output import Output
from worker.imaging.reuse import bare_original

# A file that has this much more than the result is rarely smaller without its metadata.
_METADATA_BYTES = 256 * 1024


class Still(NamedTuple):
    """A processed picture and its original."""

    image: Image.Image
    output: Output
    data: bytes
    header: Header


def needs_png(image: Image.Image, background: str | None) -> bool:
    """Returns whether a JPEG would spoil the picture."""
    return (not background and _is_transparent(image)) or is_graphic(image)


def lightest(content: bytes, kind: Format, still: Still, optimizations: Optimizations) -> tuple[bytes, Format]:
    """Returns the smallest file that the optimizations allow, and its format.

    `content` is the picture as its processing says.
    """
    image = still.image
    output = still.output
    header = still.header
    steps = still.output.steps
    files = [(content, kind)]
    if (
        Optimizations.LOSSLESS_WEBP in optimizations
        and max(image.size) <= Format.WEBP.max_side
        and may_win_without_loss(image, len(content))
    ):
        lossless = replace(output, steps=replace(steps, lossless=True, quality=None))
        files.insert(0, (lossless.write(Format.WEBP, iter([Frame(image=image)]), lambda: iter(())), Format.WEBP))
    wants_palette = (
        Optimizations.PALETTE in optimizations and len(content) > len(still.data) and _has_shrunk_palette(image, header)
    )
    if wants_palette and (indexed := with_new_palette(_prepared(image, steps.background), steps.effort)):
        files.append((output.finish(indexed, Format.PNG), Format.PNG))
    is_unchanged = not (steps.steps or steps.keeps_gamut or (steps.background and _is_transparent(image)))
    may_be_smaller = len(still.data) < min(len(each) for each, _ in files) + _METADATA_BYTES
    if Optimizations.ORIGINAL in optimizations and is_unchanged and may_be_smaller:
        bare = bare_original(still.data, header, image, output.credit)
        files += [(bare, header.kind)] if bare else []
    return min(files, key=lambda file: len(file[0]))


def _has_shrunk_palette(image: Image.Image, header: Header) -> bool:
    has_palette = isinstance(header, png.PngHeader) and header.colour_type == png.PALETTE
    return has_palette and image.width * image.height < header.size[0] * header.size[1]


def _prepared(image: Image.Image, background: str | None) -> Image.Image:
    return flattened(image, f"#{background}") if background else without_invisible_colours(image)


def _is_transparent(image: Image.Image) -> bool:
    return has_alpha(image) and image.getchannel("A").getextrema()[0] != 255
