"""Encodes pictures in every format, without the original's metadata.

Keeps alpha if the format has it (in a GIF, all or nothing), and otherwise puts the picture on white. Never writes the
colours that full transparency hides. Several frames become an animation if the format has animations. Takes the frames
one by one, so that only a few are in memory.
"""

import io
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from itertools import islice

from PIL import Image

from common.domain.encoder_effort import Effort
from common.formats import Format
from worker.imaging.decoding.damage import lack_of_memory_is_told
from worker.imaging.decoding.icc_profiles import display_p3
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding.avif import write_animated_avif
from worker.imaging.encoding.gif import write_gif
from worker.imaging.encoding.ico import write_ico
from worker.imaging.encoding.jxl import write_jxl
from worker.imaging.encoding.lossy import write_avif, write_jpeg, write_lossless_webp, write_webp
from worker.imaging.encoding.png import write_apng, write_png
from worker.imaging.encoding.preparation import flattened, with_colours_spread, without_hidden_colours
from worker.imaging.encoding.tiff import write_tiff
from worker.imaging.encoding.webp import write_animated_webp


def encode(
    frames: Iterator[Frame],
    kind: Format,
    quality: int,
    *,
    count: int,
    loops: int,
    background: str | None = None,
    effort: Effort = Effort.NORMAL,
    is_quick: bool = False,
    is_lossless: bool = False,
    is_p3: bool = False,
    passes: int = 1,
    avif_metadata: dict[str, bytes] | None = None,
) -> bytes:
    """Returns the encoded file.

    `count`: how many of the frames to take. All have the same mode: L, LA, RGB or RGBA. `loops`: how often an animation
    is shown, 0 for ever. `quality`: for the formats that lose something. `background`: the colour under transparent
    parts, as RRGGBB; by default they stay transparent, or become white if the format can't keep them. `avif_metadata`:
    `exif` and `xmp`.
    `is_quick`: a still AVIF is encoded faster, and becomes a little larger, and a JPEG gets optimized codes.
    `is_lossless`: WebP and JPEG XL ignore the quality.
    `passes`: how often the caller may encode this picture within the render's time limit. `is_p3`: an AVIF or a JPEG XL
    says that its colours are Display P3; for other formats, see `with_p3_profile`.
    """
    output = io.BytesIO()
    avif_options = (avif_metadata or {}) | ({"icc_profile": display_p3()} if is_p3 else {})
    below = colour_below(kind, background)
    # An animated WebP spreads the colours later, in the part of each frame that it writes.
    spreads = not is_lossless and (kind in (Format.AVIF, Format.JXL) or (kind is Format.WEBP and count == 1))
    prepare = (
        partial(flattened, colour=f"#{below}") if below else with_colours_spread if spreads else without_hidden_colours
    )
    prepared = map(partial(_prepared, prepare), islice(frames, count))
    with lack_of_memory_is_told():
        match kind:
            case Format.GIF:
                write_gif(output, prepared, count, loops, effort)
            case Format.PNG if count > 1:
                write_apng(output, prepared, count, loops, effort)
            case Format.WEBP if count > 1:
                write_animated_webp(output, prepared, count, loops, None if is_lossless else quality, effort)
            case Format.AVIF if count > 1:
                write_animated_avif(output, prepared, loops, quality, effort, **avif_options)
            case Format.AVIF:
                write_avif(output, next(prepared).image, quality, effort, passes, is_quick=is_quick, **avif_options)
            case Format.PNG:
                write_png(output, next(prepared).image, effort)
            case Format.WEBP if is_lossless:
                write_lossless_webp(output, next(prepared).image, effort)
            case Format.WEBP:
                write_webp(output, next(prepared).image, quality, effort, passes)
            case Format.JPEG:
                write_jpeg(output, next(prepared).image, quality, effort, is_quick=is_quick)
            case Format.JXL:
                write_jxl(output, next(prepared).image, None if is_lossless else quality, effort, is_p3=is_p3)
            case Format.TIFF:
                write_tiff(output, next(prepared).image)
            case Format.ICO:
                write_ico(output, next(prepared).image)
            case _:
                next(prepared).image.save(output, kind.name)
    return output.getvalue()


def colour_below(kind: Format, background: str | None) -> str | None:
    """Returns the colour under transparent parts in the output, as RRGGBB, or None if they stay transparent."""
    return background or (None if kind.traits.has_alpha else "ffffff")


def _prepared(prepare: Callable[[Image.Image], Image.Image], frame: Frame) -> Frame:
    return replace(frame, image=prepare(frame.image))
