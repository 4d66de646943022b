"""Which pictures may be freed: only those that a link could have made again.

In doubt, a picture stays.
"""

from typing import Protocol

from common.domain.images.image import Original
from common.domain.images.rendition import Rendition
from common.domain.processings.cost import check_cost
from common.domain.processings.processing import Processing, parse
from common.domain.processings.size_limits import check_size
from common.domain.steps import Text
from common.errors import InvalidProcessing
from common.formats import Format, Limits


class RenderLimits(Protocol):
    @property
    def limits(self) -> Limits: ...
    @property
    def render_seconds(self) -> float: ...


def may_be_freed(processing: str, successor: str | None, *, has_face_models: bool) -> bool:
    """Whether a picture's steps allow freeing it.

    `successor`: the steps that its name gets, or None if the name is removed.

    Hidden faces stay, because a person may have checked them. So does a dropped watermark: people delete the old logo
    next.
    """
    try:
        steps = parse(processing)
        following = parse(successor) if successor else Processing()
    except InvalidProcessing:  # a plugin is gone
        return False
    # Only the bundled font is known to be on every worker, and the font of a text that is still in use.
    dropped_texts = [step for step in steps.steps if isinstance(step, Text) and step not in following.steps]
    needs_font = any(text.font or not text.text.isascii() for text in dropped_texts)
    drops_mark = any(mark_id not in following.marks for mark_id in steps.marks)
    if needs_font or drops_mark or steps.hides_faces:
        return False
    return has_face_models or not steps.needs_faces


def is_within_limits(upload: Original, picture: Rendition, today: RenderLimits) -> bool:
    """Whether a worker would still read this original and make this picture.

    The limits may have been lowered since.
    """
    kind = Format(upload.content_type)
    size = (upload.width, upload.height)
    frames = max(1, upload.frames)
    limits = today.limits
    try:
        check_size(parse(picture.processing), kind, size, frames, limits)
        check_cost(parse(picture.processing), kind, size, frames, today.render_seconds)
    except InvalidProcessing:
        return False
    pixels = 0 if kind.is_drawn else upload.width * upload.height
    # A larger JPEG is read only if it is a baseline one, which the upload's record doesn't say.
    is_readable = pixels <= limits.pixels and frames <= limits.frames and limits.allows_original_total(pixels * frames)
    return is_readable and (picture.result is None or picture.result.size_bytes <= limits.result_bytes)
