"""Writes a watermark's step and an image's focus. The others are plain text, as in `resize:400x400:fill:auto|effort:high`."""

import re
from collections.abc import Sequence
from uuid import UUID

Position = str | tuple[float, float]
# After one of these steps, the focus is no longer where the image says. The JavaScript client has the same rules.
_MOVING = re.compile(
    r"(?:^|[|/])\s*(?:crop|trim|rotate|flip|mirror|pad|margin|(?P<fill>resize\s*:[^:|/]*:\s*fill))\b", re.IGNORECASE
)
_NO_POSITION = re.compile(r"\s*(:\s*down\s*)?($|[|/])", re.IGNORECASE)


def watermark(image_id: str | UUID, position: Position = "bottom-right", scale: float = 0.2, opacity: float = 1) -> str:
    """Returns the step that lays one of your images over a picture.

    `position`: a name such as `top-left` or `center`, or a point such as `(0.3, 0.7)`. `scale`: the mark's width, as a fraction of
    the picture's. Raises ValueError for a wrong id or number."""
    try:
        mark = UUID(str(image_id))
    except ValueError:
        raise ValueError('Upload the mark, and pass its id, as in mark["id"].') from None
    if not (0.001 <= scale <= 1 and 0 <= opacity <= 1):
        raise ValueError("The scale and the opacity are fractions up to 1, as in scale=0.2.")
    return f"watermark:{mark}:{position_text(position)}:{round(scale, 3):g}:{round(opacity, 3):g}"


def with_focus(processing: str, focus: Sequence[float] | None) -> str:
    """Gives an image's focus to a `fill` that names no position."""
    first = _MOVING.search(processing)
    if not (focus and first and first["fill"] and _NO_POSITION.match(processing, first.end())):
        return processing
    return f"{processing[: first.end()]}:{position_text((focus[0], focus[1]))}{processing[first.end() :]}"


def position_text(position: Position) -> str:
    match position:
        case str():
            return position
        case (int() | float() as x, int() | float() as y) if 0 <= x <= 1 and 0 <= y <= 1:
            return f"{round(x, 3):g}x{round(y, 3):g}"
    raise ValueError('A position is a name such as "top-left", or two fractions up to 1, as in (0.3, 0.7).')
