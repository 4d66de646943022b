"""Adds a source's watermarks and texts to the steps of an unsigned URL, so that the URL can't get rid of them.

A *stamp* is a watermark or a text among a source's protections, which protections.py reads. A visitor might try to push
a stamp onto the padding, to crop it away, or to fade it with a later effect. These functions put each stamp on the
visible picture, and raise SignatureNeeded where that isn't possible.
"""

from collections.abc import Sequence
from itertools import dropwhile

from common.domain.steps import Margin, Overlay, Pad, Step, Text, Watermark
from common.domain.steps.overlay import UNDER
from common.errors import SignatureNeeded
from common.formats import Size
from gateway.dialects import Original
from gateway.dialects.protections import Protections
from gateway.dialects.visible_text import leaves_stamps_alone, with_visible_text
from gateway.dialects.visible_watermark import with_visible_mark

# A gradient may be nine tenths opaque, which leaves the picture recognisable.
_MAX_GRADIENT_ALPHA = 230


def check_gradients(protections: Protections, steps: Sequence[Step], original: Original) -> None:
    """Raises SignatureNeeded if a URL's gradient could blank the part of the picture under a watermark or text."""
    for step in steps:
        if _is_nearly_opaque_gradient(step) and step not in protections.plain_processing(original).steps:
            raise SignatureNeeded(["a nearly opaque gradient on a picture with a watermark or a text"])


def _is_nearly_opaque_gradient(step: Step) -> bool:
    if not isinstance(step, Overlay) or step.degrees is None or step.blend == UNDER:
        return False
    alpha = int(step.colour[6:], 16)  # the colour is RRGGBBAA
    return alpha > _MAX_GRADIENT_ALPHA


def with_protective_texts(protections: Protections, steps: Sequence[Step], original_size: Size) -> list[Step]:
    """Returns the steps with each protective text on the visible picture. Raises SignatureNeeded."""
    texts = [*protections.texts, *(step for step in protections.steps if isinstance(step, Text))]
    # Drop the dialect's copies of these texts, because the URL may have changed their size, colour or place.
    wordings = {text.text for text in texts}
    result = [step for step in steps if not (isinstance(step, Text) and step.text in wordings)]
    for text in texts:
        result = with_visible_text(result, text, original_size)
    return result


def with_protective_watermarks(protections: Protections, steps: Sequence[Step], original_size: Size) -> list[Step]:
    """Returns the steps with each watermark of the default `steps` on the visible picture. Raises SignatureNeeded."""
    result = list(steps)
    watermarks = [step for step in protections.steps if isinstance(step, Watermark)]
    for watermark in watermarks:
        indexes = [index for index, step in enumerate(result) if step == watermark]
        if indexes:  # the dialect has added this watermark, but it may lie outside the picture
            last = indexes[-1]
            del result[last]
            result = with_visible_mark(result, watermark, None, original_size, last)
        else:
            result = with_lasting_mark(result, watermark, None, original_size)
    return result


def with_lasting_mark(
    steps: Sequence[Step], mark: Watermark, mark_size: Size | None, original_size: Size
) -> list[Step]:
    """Adds a watermark on the visible picture, after any step that could fade, cover or shrink the watermark.

    `mark_size` is the size of the watermark's image, if that is known. Raises SignatureNeeded.
    """
    # Usually the watermark goes before the padding. If an effect follows the padding, it must go last instead.
    from_first_pad = dropwhile(lambda step: not isinstance(step, Pad | Margin), steps)
    if all(map(leaves_stamps_alone, from_first_pad)):
        marked = with_visible_mark(steps, mark, mark_size, original_size)
    else:
        marked = with_visible_mark(steps, mark, mark_size, original_size, len(steps))

    # If the steps have a trim, the watermark may have been inserted earlier than was asked for.
    steps_after_mark = steps[_first_difference(marked, steps) :]
    if not all(map(leaves_stamps_alone, steps_after_mark)):
        raise SignatureNeeded(["a trim with an effect or a size after a pad"])
    return marked


def _first_difference(marked: Sequence[Step], steps: Sequence[Step]) -> int:
    """Returns the first index at which the lists differ, or the length of `steps` if `marked` begins with them."""
    for index, step in enumerate(steps):
        if marked[index] != step:
            return index
    return len(steps)
