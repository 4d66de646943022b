"""Writes the step whose arguments are hard to remember. The others are plain text, as in `resize:400x400:fill:auto|effort:high`."""

from uuid import UUID

Position = str | tuple[float, float]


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


def position_text(position: Position) -> str:
    match position:
        case str():
            return position
        case (int() | float() as x, int() | float() as y) if 0 <= x <= 1 and 0 <= y <= 1:
            return f"{round(x, 3):g}x{round(y, 3):g}"
    raise ValueError('A position is a name such as "top-left", or two fractions up to 1, as in (0.3, 0.7).')
