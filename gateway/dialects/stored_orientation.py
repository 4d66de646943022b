"""Undoes EXIF's orientation, for `orient`, imgproxy's `auto_rotate:0` and Cloudinary's `a_ignore`.

Workers begin with the upright picture.
"""

from dataclasses import replace

from common.domain.processings.processing import Processing
from common.domain.steps import Mirror, Rotate, Step
from common.formats.header import upright
from gateway.dialects import Original

# From upright to stored: whether to mirror, and then the degrees clockwise. Source: EXIF 2.32, 4.6.4 (orientation).
_WAY_BACK = {
    2: (True, 0),
    3: (False, 180),
    4: (True, 180),
    5: (True, 270),
    6: (False, 270),
    7: (True, 90),
    8: (False, 90),
}


def as_stored(original: Original) -> Original:
    """Returns the picture's size and focus after its orientation is undone."""
    if original.orientation == 1:
        return original
    is_mirrored, degrees = _WAY_BACK[original.orientation]
    if focus := original.focus:
        focus = (1 - focus[0], focus[1]) if is_mirrored else focus
        for _ in range(degrees // 90):
            focus = 1 - focus[1], focus[0]
    return replace(original, size=upright(original.size, original.orientation), focus=focus, orientation=1)


def turned_back(processing: Processing, orientation: int) -> Processing:
    """Puts the steps that undo the orientation first."""
    if orientation == 1:
        return processing
    is_mirrored, degrees = _WAY_BACK[orientation]
    turns: list[Step] = [Mirror()] if is_mirrored else []
    if degrees:
        turns.append(Rotate(degrees=degrees))
    return replace(processing, steps=(*turns, *processing.steps))
