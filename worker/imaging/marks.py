"""Decodes the marks of `watermark` steps, once for all frames of a picture.

Small ones also stay for the next pictures. A render process works for one owner only, so nobody else's render can find them.
"""

from collections.abc import Sequence
from dataclasses import asdict, replace
from functools import cache, lru_cache, partial
from typing import BinaryIO

from PIL import Image

from common.domain.processing import Processing
from common.domain.steps import Resize, Watermark
from common.errors import PictureRefused
from common.formats import Format, Limits, Size
from worker.imaging.decoding import damage_is_refused, decode
from worker.imaging.steps.drawing import carried_out
from worker.imaging.steps.watermark import LoadedMark
from worker.pool.files import size_of

# A mark stays if its file has at most this many bytes, and its box this many pixels.
_SMALL = 1_000_000


def with_marks(wanted: Processing, files: Sequence[BinaryIO], limits: Limits) -> Processing:
    """Returns the processing with steps that have their marks. `files`: one for each of `wanted.marks`.

    Drawing such a step raises PictureRefused if its mark is damaged."""
    if not files:
        return wanted
    contents = {mark_id: file.read(size_of(file)) for mark_id, file in zip(wanted.marks, files, strict=True)}

    def loaded(step: Watermark) -> LoadedMark:
        return LoadedMark(**asdict(step), pixels=cache(partial(_pixels, step, contents[step.image_id], limits)))

    return replace(wanted, steps=tuple(loaded(step) if isinstance(step, Watermark) else step for step in wanted.steps))


def _pixels(step: Watermark, data: bytes, limits: Limits, box: Size) -> Image.Image:
    decoded = _remembered if max(len(data), box[0] * box[1]) <= _SMALL else _decoded
    try:
        return decoded(data, box, float(step.opacity), limits)
    except PictureRefused as error:
        raise PictureRefused(error.failure_code, f"The watermark {step.image_id} can't be used. {error.detail}") from error


def _decoded(data: bytes, box: Size, opacity: float, limits: Limits) -> Image.Image:
    # TIFF has alpha and no frames, so the limits count only the first frame of a mark that moves.
    fitted = Processing(steps=(Resize(width=box[0], height=box[1]),), format=Format.TIFF)
    with damage_is_refused():
        header, frames = decode(data, fitted, limits)
        image = next(frames).image
    mark = carried_out(fitted, image, header.upright_size).convert("LA" if image.mode in ("L", "LA") else "RGBA")
    if opacity < 1:
        mark.putalpha(mark.getchannel("A").point([round(level * opacity) for level in range(256)]))
    return mark


_remembered = lru_cache(maxsize=8)(_decoded)
