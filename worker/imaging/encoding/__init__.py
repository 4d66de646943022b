"""Encodes pictures in every format, without the original's metadata.

Keeps alpha if the format has it (in a GIF, all or nothing), and otherwise puts the picture on white. Never writes the
invisible colours of transparent pixels. Several frames become an animation if the format has animations. Takes the
frames one by one, so that only a few are in memory.
"""

import io
from collections.abc import Iterator
from dataclasses import replace
from itertools import islice, repeat

from common.formats import Format
from worker.imaging.decoding.damage import lack_of_memory_is_told
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding.animated_avif import write_animated_avif
from worker.imaging.encoding.animated_webp import write_animated_webp
from worker.imaging.encoding.avif import metadata_of, write_avif
from worker.imaging.encoding.gif import write_gif
from worker.imaging.encoding.ico import write_ico
from worker.imaging.encoding.jpeg import write_jpeg
from worker.imaging.encoding.jxl import write_jxl
from worker.imaging.encoding.options import EncoderOptions
from worker.imaging.encoding.png import write_apng, write_png
from worker.imaging.encoding.preparation import as_gray, flattened, with_colours_spread, without_invisible_colours
from worker.imaging.encoding.tiff import write_tiff
from worker.imaging.encoding.webp import write_webp

__all__ = ["EncoderOptions", "colour_below", "encode"]


def encode(frames: Iterator[Frame], kind: Format, options: EncoderOptions) -> bytes:
    """Returns the frames as a file of this format.

    All frames must have the same mode: L, LA, RGB or RGBA.
    """
    output = io.BytesIO()
    # Unlike a loop in a generator, `map` keeps no frame in memory after it has passed it on.
    prepared = map(_prepare_transparency, islice(frames, options.frame_count), repeat(kind), repeat(options))

    if options.is_gray and kind in (Format.PNG, Format.TIFF) and options.frame_count == 1:
        prepared = map(_as_gray, prepared)

    with lack_of_memory_is_told():
        _write(output, prepared, kind, options)
    return output.getvalue()


def colour_below(kind: Format, background: str | None) -> str | None:
    """Returns the colour under transparent parts in the output, as RRGGBB, or None if they stay transparent."""
    if background:
        return background
    return None if kind.traits.has_alpha else "ffffff"


def _prepare_transparency(frame: Frame, kind: Format, options: EncoderOptions) -> Frame:
    """Puts the frame on its background, or else replaces its invisible colours."""
    background = colour_below(kind, options.background)
    if background:
        image = flattened(frame.image, colour=f"#{background}")
    elif _needs_colours_spread(kind, options):
        image = with_colours_spread(frame.image)
    else:
        image = without_invisible_colours(frame.image)
    return replace(frame, image=image)


def _as_gray(frame: Frame) -> Frame:
    return replace(frame, image=as_gray(frame.image))


def _needs_colours_spread(kind: Format, options: EncoderOptions) -> bool:
    """Returns whether the encoder would blur the colour of transparent pixels into their visible neighbours."""
    if options.is_lossless:
        return False
    if kind is Format.WEBP:
        # An animated WebP spreads the colours later, in the part of each frame that it writes.
        return options.frame_count == 1
    return kind in (Format.AVIF, Format.JXL)


def _write(output: io.BytesIO, frames: Iterator[Frame], kind: Format, options: EncoderOptions) -> None:
    is_animated = options.frame_count > 1
    match kind:
        case Format.GIF:
            write_gif(output, frames, options.frame_count, options.loops, options.effort)
        case Format.PNG if is_animated:
            write_apng(output, frames, options.frame_count, options.loops, options.effort, options.resolution)
        case Format.WEBP if is_animated:
            quality = options.quality_unless_lossless
            write_animated_webp(output, frames, options.frame_count, options.loops, quality, options.effort)
        case Format.AVIF if is_animated:
            write_animated_avif(output, frames, options.loops, options.quality, options.effort, **metadata_of(options))
        case _:
            _write_first_frame(output, frames, kind, options)


def _write_first_frame(output: io.BytesIO, frames: Iterator[Frame], kind: Format, options: EncoderOptions) -> None:
    # No variable here holds the picture, so that an encoder can free it as soon as it has converted it.
    match kind:
        case Format.JPEG:
            write_jpeg(output, next(frames).image, options)
        case Format.WEBP:
            write_webp(output, next(frames).image, options)
        case Format.AVIF:
            write_avif(output, next(frames).image, options)
        case Format.PNG:
            write_png(output, next(frames).image, options.effort, options.resolution, may_index=not options.is_gray)
        case Format.JXL:
            write_jxl(output, next(frames).image, options.quality_unless_lossless, options.effort, is_p3=options.is_p3)
        case Format.TIFF:
            write_tiff(output, next(frames).image, **options.pillows_resolution)
        case Format.ICO:
            write_ico(output, next(frames).image)
        case _:
            next(frames).image.save(output, kind.name, **options.pillows_resolution)
