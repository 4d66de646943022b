"""Writes the steps for a watermark and a text, and adds an image's focus to a processing.

A processing is a text of steps, such as `resize:400x300:fill|grayscale`. The other steps are simple enough to be
written by hand. A fill is a resize that crops the picture to fill a box. The focus is the point of an image that such a
crop should keep, as fractions of the width and the height.
"""

import re
from base64 import urlsafe_b64encode
from collections.abc import Sequence
from uuid import UUID

Position = str | tuple[float, float]

# Matches a step that shifts the picture's content, such as `crop` in `blur:2|crop:90x90+0+0`. The group `fill` is set
# for a resize that crops, such as `resize:400x300:fill`. The JavaScript client has the same patterns.
_MOVING_STEP = re.compile(
    r"""
    (?: ^ | [|/] ) \s*  # the start of a step
    (?: crop|trim|rotate|flip|mirror|pad|margin | (?P<fill> resize \s* : [^:|/]* : \s* fill ) ) \b
    """,
    re.IGNORECASE | re.VERBOSE,
)
# Matches the text after `fill` if it names no position: `:down`, `|flip` or nothing, but not `:top`.
_END_WITHOUT_POSITION = re.compile(r"\s*(:\s*down\s*)?($|[|/])", re.IGNORECASE)
# Matches a `redact` with coordinates, such as `|redact:80x20+10+10`, but not `|redact:faces`.
_REDACTED_RECTANGLE = re.compile(r"[|/]\s*redact\s*:\s*\d", re.IGNORECASE)
# Matches an argument in quotes, such as `:"Hello"` or `:font="Noto Sans"`.
_QUOTED_ARGUMENT = re.compile(
    r"""
    (?P<prefix> : \s* (?: [A-Za-z-]+ \s* = \s* )? )  # the colon, and an option's name if there is one
    " (?P<text> (?: [^"] | "" )* ) "                 # a quote within the text is doubled
    (?= \s* (?: [:|/] | \Z ) )                       # the argument must end here
    """,
    re.VERBOSE,
)
# Matches `top-left`, `0.3x0.7` and `face:0.5`. A position may come from a visitor, and ends up in a signed link, so it
# must have no `|`, `/` or further `:` that would add a step or an argument. The service checks the name itself.
_SAFE_POSITION = re.compile(r"[\w .×-]*|face:[\d.]+", re.ASCII | re.IGNORECASE)
MAX_TEXT_CHARACTERS = 200


def watermark(image_id: str | UUID, position: Position = "bottom-right", scale: float = 0.2, opacity: float = 1) -> str:
    """Returns the step that lays one of your images over a picture.

    `position`: a name such as `top-left` or `center`, or a point such as `(0.3, 0.7)`. `scale`: the mark's width, as a
    fraction of the picture's. Raises ValueError for a wrong id or number.
    """
    try:
        mark_id = UUID(str(image_id))
    except ValueError:
        raise ValueError('Upload the mark, and pass its id, as in mark["id"].') from None
    if not (0.001 <= scale <= 1 and 0 <= opacity <= 1):
        raise ValueError("The scale and the opacity are fractions up to 1, as in scale=0.2.")
    return f"watermark:{mark_id}:{format_position(position)}:{round(scale, 3):g}:{round(opacity, 3):g}"


def text(
    content: str,
    /,
    *,
    size: float | str | None = None,
    color: str | None = None,
    background: str | None = None,
    at: Position | None = None,
    pad: float | str | None = None,
    width: float | str | None = None,
    lines: int | None = None,
    align: str | None = None,
    font: str | None = None,
    weight: str | None = None,
) -> str:
    """Returns the step that draws a text on a picture.

    The text is encoded, so a `|` or `:` in it can't add a step or an option.

    Lengths are pixels, or percent of the picture's width, as in `size="6p"`. Colours are RRGGBB or RRGGBBAA. `at`: a
    position as for `watermark`. A text that needs more than `lines` lines ends with an ellipsis.

    Raises ValueError for an empty text, one of more than 200 characters, or an option that isn't one word.
    """
    if not content.strip() or len(content) > MAX_TEXT_CHARACTERS:
        raise ValueError(
            f"A text has 1 to {MAX_TEXT_CHARACTERS} characters. Shorten it, or leave the step out if it is empty."
        )
    options = {
        "size": size,
        "color": color,
        "background": background,
        "at": format_position(at) if at and not isinstance(at, str) else at,
        "pad": pad,
        "width": width,
        "lines": lines,
        "align": align,
        "font": _encode_text(font) if font else None,
        "weight": weight,
    }
    arguments = [_format_option(name, value) for name, value in options.items() if value is not None]
    return ":".join(["text", _encode_text(content), *arguments])


def _format_option(name: str, value: object) -> str:
    """Returns `name=value`, or raises ValueError if the value could be read as a further option or step."""
    word = str(round(value, 3)) if isinstance(value, float) else str(value).removeprefix("#")
    if not re.fullmatch(r"[\w.~-]+", word, re.ASCII):
        raise ValueError(f'{name} takes one number or word, as in size="6p" or color="ffffff".')
    return f"{name}={word}"


def encode_quoted_texts(processing: str) -> str:
    """Rewrites each quoted text in base64url, so that the processing can be split at `|` and `/`.

    For example, `text:"a|b"` becomes `text:~YXxi`.
    """

    def encode(argument: re.Match[str]) -> str:
        return argument["prefix"] + _encode_text(argument["text"].replace('""', '"'))

    return _QUOTED_ARGUMENT.sub(encode, processing)


def _encode_text(content: str) -> str:
    """Returns a text in base64url, after the `~` by which the service recognizes an encoded text."""
    return "~" + urlsafe_b64encode(content.encode()).rstrip(b"=").decode()


def with_focus(processing: str, focus: Sequence[float] | None) -> str:
    """Inserts an image's focus as the position of a `fill`.

    With the focus (0.3, 0.7), `resize:400x300:fill|flip` becomes `resize:400x300:fill:0.3x0.7|flip`.

    The processing stays unchanged in three cases:

    - The fill isn't the first step that moves the content. The focus is a point of the original picture, so it is
      wrong after a step such as `crop` or `rotate`.
    - The fill already has a position.
    - A later step redacts a rectangle. Moving the crop would move the secret out from under that rectangle.
    """
    first_moving_step = _MOVING_STEP.search(processing)
    if not focus or not first_moving_step or not first_moving_step["fill"]:
        return processing

    fill_end = first_moving_step.end()
    has_position = not _END_WITHOUT_POSITION.match(processing, fill_end)
    if has_position or _REDACTED_RECTANGLE.search(processing, fill_end):
        return processing
    position = format_position((focus[0], focus[1]))
    return f"{processing[:fill_end]}:{position}{processing[fill_end:]}"


def format_position(position: Position) -> str:
    """Returns a position as steps write it, such as `top-left` or `0.3x0.7`. Raises ValueError."""
    match position:
        case str() if _SAFE_POSITION.fullmatch(position):
            return position
        case (int() | float() as x, int() | float() as y) if 0 <= x <= 1 and 0 <= y <= 1:
            return f"{round(x, 3):g}x{round(y, 3):g}"
    raise ValueError('A position is a name such as "top-left", or two fractions up to 1, as in (0.3, 0.7).')
