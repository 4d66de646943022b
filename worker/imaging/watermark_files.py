"""Decodes the pictures of `watermark` steps, once for all steps and frames of a picture.

Small ones also stay for the next pictures. A render process works for one owner only, so nobody else's render can find
them.
"""

from collections.abc import Sequence
from dataclasses import asdict, replace
from functools import cache, lru_cache, partial
from typing import BinaryIO
from uuid import UUID

from PIL import Image

from common.domain.processings.cost import shared_mark_boxes
from common.domain.processings.processing import Processing
from common.domain.processings.reduced_decoding import large_jpeg_box
from common.domain.processings.size_limits import is_large_jpeg
from common.domain.steps import Redact, Resize, Watermark
from common.errors import PictureRefused
from common.formats import Format, Limits, Size
from worker.imaging.decoding import damage_is_refused
from worker.imaging.opening import open_picture
from worker.imaging.steps.resampling import resampled
from worker.imaging.steps.watermark import LoadedMark
from worker.pool.files import size_of

# A mark stays if its file has at most this many bytes, and its box this many pixels.
_SMALL = 1_000_000


def with_marks(requested: Processing, size: Size, files: Sequence[BinaryIO], limits: Limits) -> Processing:
    """Returns the processing with steps that have their marks.

    `size` is that of the upright picture. `files`: one for each of `requested.marks`.

    Drawing such a step raises PictureRefused if its mark is damaged.
    """
    if not files:
        return requested
    hidden = {step.image_id for step in requested.steps if isinstance(step, Watermark) and step.hides_faces}
    originals = {
        mark_id: cache(partial(_original, mark_id, file.read(size_of(file)), limits, mark_id in hidden))
        for mark_id, file in zip(requested.marks, files, strict=True)
    }
    shared_boxes = shared_mark_boxes(requested, size)

    def loaded(step: Watermark) -> LoadedMark:
        @cache
        def pixels(box: Size) -> Image.Image:
            return _fitted(*originals[step.image_id](shared_boxes.get(step.image_id, box)), box, step)

        return LoadedMark(**asdict(step), pixels=pixels)

    return replace(
        requested, steps=tuple(loaded(step) if isinstance(step, Watermark) else step for step in requested.steps)
    )


def _original(mark_id: UUID, data: bytes, limits: Limits, hides_faces: bool, box: Size) -> tuple[Image.Image, Size]:
    decoded = _remembered if max(len(data), box[0] * box[1]) <= _SMALL else _decoded
    try:
        return decoded(data, box, limits, hides_faces)
    except PictureRefused as error:
        detail = f"The watermark {mark_id} can't be used. {error.detail}"
        raise PictureRefused(error.failure_code, detail, mark_id, lacking=error.lacking) from error


def _decoded(data: bytes, box: Size, limits: Limits, hides_faces: bool) -> tuple[Image.Image, Size]:
    """Returns the mark, shrunk if it doesn't fit into the box, and the largest upright size that its file gives.

    A vector is drawn to fit.
    """
    # TIFF has alpha and no frames, so the limits count only the first frame of a mark that moves.
    shrunk = Processing(
        steps=(*[Redact()] * hides_faces, Resize(width=box[0], height=box[1], down=True)), format=Format.TIFF
    )
    with damage_is_refused():
        header, frames = open_picture(data, shrunk, limits)
        frame = next(frames)
    size = header.upright_size
    full_size = large_jpeg_box(size) if is_large_jpeg(header.kind, size, limits) else size
    return frame.after(shrunk.applied_to(header.kind), size), full_size


_remembered = lru_cache(maxsize=8)(_decoded)


def _fitted(image: Image.Image, size_in_file: Size, box: Size, step: Watermark) -> Image.Image:
    """Returns a new picture."""
    size = Resize(width=box[0], height=box[1], down=not step.enlarges).size_after(size_in_file)
    opacity = float(step.opacity)
    mark = resampled(image, size).convert("LA" if image.mode in ("L", "LA") else "RGBA")
    if opacity < 1:
        mark.putalpha(mark.getchannel("A").point([round(level * opacity) for level in range(256)]))
    return mark
