"""Encodes pictures in every format, without the original's metadata.

Keeps alpha if the format has it (in a GIF, all or nothing), and otherwise puts the picture on white. Never writes the
colours that full transparency hides. Several frames become an animation if the format has animations. Takes the frames
one by one, so that only a few are in memory.
"""

import io
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from itertools import islice, repeat

from common.domain.processings.encoder_effort import Effort
from common.formats import Format
from worker.imaging.decoding.damage import lack_of_memory_is_told
from worker.imaging.decoding.icc_profiles import display_p3
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding.animated_avif import write_animated_avif
from worker.imaging.encoding.animated_webp import write_animated_webp
from worker.imaging.encoding.gif import write_gif
from worker.imaging.encoding.ico import write_ico
from worker.imaging.encoding.jxl import write_jxl
from worker.imaging.encoding.lossy import write_avif, write_jpeg, write_lossless_webp, write_webp
from worker.imaging.encoding.png import write_apng, write_png
from worker.imaging.encoding.preparation import flattened, with_colours_spread, without_hidden_colours
from worker.imaging.encoding.tiff import write_tiff


@dataclass(frozen=True, slots=True, kw_only=True)
class EncoderOptions:
    """How to encode a picture. A format ignores the options that don't apply to it.

    Attributes:
        quality: For the formats that lose detail.
        frame_count: How many of the frames to take.
        loops: How often an animation is shown. 0 means for ever.
        background: The colour under transparent parts, as RRGGBB. See `colour_below` for the default.
        is_quick: Encodes a still AVIF faster, which makes it a little larger. A JPEG gets optimized Huffman codes.
        is_lossless: Makes WebP and JPEG XL keep every pixel, and ignore the quality.
        is_p3: Labels the colours of an AVIF or a JPEG XL as Display P3. For other formats, see `with_p3_profile`.
        passes: How often the caller may encode this picture within the render's time limit.
        avif_metadata: What an AVIF stores as its `exif` and `xmp`.
    """

    quality: int
    frame_count: int = 1
    loops: int = 0
    background: str | None = None
    effort: Effort = Effort.NORMAL
    is_quick: bool = False
    is_lossless: bool = False
    is_p3: bool = False
    passes: int = 1
    avif_metadata: dict[str, bytes] = field(default_factory=dict)

    @property
    def quality_unless_lossless(self) -> int | None:
        return None if self.is_lossless else self.quality


def encode(frames: Iterator[Frame], kind: Format, options: EncoderOptions) -> bytes:
    """Returns the frames as a file of this format.

    All frames must have the same mode: L, LA, RGB or RGBA.
    """
    output = io.BytesIO()
    # Unlike a loop in a generator, `map` keeps no frame in memory after it has passed it on.
    prepared = map(_prepare_transparency, islice(frames, options.frame_count), repeat(kind), repeat(options))

    with lack_of_memory_is_told():
        _write(output, prepared, kind, options)
    return output.getvalue()


def colour_below(kind: Format, background: str | None) -> str | None:
    """Returns the colour under transparent parts in the output, as RRGGBB, or None if they stay transparent."""
    if background:
        return background
    return None if kind.traits.has_alpha else "ffffff"


def _prepare_transparency(frame: Frame, kind: Format, options: EncoderOptions) -> Frame:
    """Puts the frame on its background, or else replaces the colours that its transparency hides."""
    background = colour_below(kind, options.background)
    if background:
        image = flattened(frame.image, colour=f"#{background}")
    elif _needs_colours_spread(kind, options):
        image = with_colours_spread(frame.image)
    else:
        image = without_hidden_colours(frame.image)
    return replace(frame, image=image)


def _needs_colours_spread(kind: Format, options: EncoderOptions) -> bool:
    """Returns whether the encoder would blur the colour of transparent pixels into their visible neighbours."""
    if options.is_lossless:
        return False
    if kind is Format.WEBP:
        # An animated WebP spreads the colours later, in the part of each frame that it writes.
        return options.frame_count == 1
    return kind in (Format.AVIF, Format.JXL)


def _write(output: io.BytesIO, frames: Iterator[Frame], kind: Format, options: EncoderOptions) -> None:
    """Calls the format's encoder.

    No variable here holds a still picture, so that an encoder can free it as soon as it has converted it.
    """
    quality = options.quality
    effort = options.effort
    is_animated = options.frame_count > 1

    match kind:
        case Format.JPEG:
            write_jpeg(output, next(frames).image, quality, effort, is_quick=options.is_quick)
        case Format.PNG if is_animated:
            write_apng(output, frames, options.frame_count, options.loops, effort)
        case Format.PNG:
            write_png(output, next(frames).image, effort)
        case Format.WEBP if is_animated:
            write_animated_webp(
                output, frames, options.frame_count, options.loops, options.quality_unless_lossless, effort
            )
        case Format.WEBP if options.is_lossless:
            write_lossless_webp(output, next(frames).image, effort)
        case Format.WEBP:
            write_webp(output, next(frames).image, quality, effort, options.passes)
        case Format.AVIF if is_animated:
            write_animated_avif(output, frames, options.loops, quality, effort, **_avif_metadata(options))
        case Format.AVIF:
            metadata = _avif_metadata(options)
            write_avif(
                output, next(frames).image, quality, effort, options.passes, is_quick=options.is_quick, **metadata
            )
        case Format.GIF:
            write_gif(output, frames, options.frame_count, options.loops, effort)
        case Format.JXL:
            write_jxl(output, next(frames).image, options.quality_unless_lossless, effort, is_p3=options.is_p3)
        case Format.TIFF:
            write_tiff(output, next(frames).image)
        case Format.ICO:
            write_ico(output, next(frames).image)
        case _:
            next(frames).image.save(output, kind.name)


def _avif_metadata(options: EncoderOptions) -> dict[str, bytes]:
    if options.is_p3:
        return options.avif_metadata | {"icc_profile": display_p3()}
    return options.avif_metadata
