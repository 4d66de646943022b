"""The steps that describe the output, such as `format` and `quality`.

Each sets a field of `Processing`.
"""

import re
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from common.domain.processings.encoder_effort import Effort
from common.domain.steps.arguments import within
from common.errors import InvalidProcessing
from common.formats import OUTPUTS, Format

# The largest argument of `max-bytes`.
MAX_BYTES = 9_999_999_999
MAX_PAGE = 999_999
ALL_PAGES = "all"
MAX_SECOND = 999_999
LOSSLESS = "lossless"
SECOND = re.compile(r"[0-9]{1,9}(\.[0-9]{0,20})?|\.[0-9]{1,20}")


def _format(arguments: list[str]) -> Format:
    if len(arguments) == 1 and arguments[0] in OUTPUTS:
        return OUTPUTS[arguments[0]]
    hint = " format:auto works in links only." if arguments == ["auto"] else ""
    raise InvalidProcessing(f"takes one of {', '.join(OUTPUTS)}, as in format:webp.{hint}")


def _quality(arguments: list[str]) -> int:
    """Reads a number. `quality:lossless` sets another field, so the parser handles it before."""
    if len(arguments) != 1 or not re.fullmatch("[0-9]{1,9}", arguments[0]):
        raise InvalidProcessing("takes a number from 1 to 100, as in quality:80, or lossless.")
    return within(int(arguments[0]), "the quality", 1, 100)


def _background(arguments: list[str]) -> str:
    if len(arguments) != 1 or not re.fullmatch("#?[0-9a-f]{6}", arguments[0]):
        raise InvalidProcessing("takes a colour as RRGGBB, as in background:ffffff.")
    return arguments[0].removeprefix("#")


def _effort(arguments: list[str]) -> Effort:
    for effort in Effort:
        if arguments == [effort]:
            return effort
    raise InvalidProcessing("takes normal or high, as in effort:high.")


def _gamut(arguments: list[str]) -> bool:
    if arguments not in (["p3"], ["display-p3"], ["srgb"]):
        raise InvalidProcessing("takes p3, as in gamut:p3. Without this step, the result is in sRGB.")
    return arguments != ["srgb"]


def _frame(arguments: list[str]) -> bool:
    if len(arguments) != 1 or arguments[0].lstrip("0") != "1":
        raise InvalidProcessing(
            "only the first frame can be chosen, as in frame:1, or fewer frames, as in frame:every:2."
        )
    return True


def read_frame_stride(arguments: list[str]) -> int:
    """Reads what follows `frame:every`."""
    if len(arguments) != 1 or not re.fullmatch("[0-9]{1,9}", arguments[0]):
        raise InvalidProcessing("takes a number of frames after every, as in frame:every:2.")
    return within(int(arguments[0]), "the number of frames", 1, 999_999)


def _page(arguments: list[str]) -> int:
    if len(arguments) != 1 or not re.fullmatch("[0-9]{1,9}", arguments[0]):
        raise InvalidProcessing("takes the number of a document's page, counted from 1, as in page:2, or all.")
    return within(int(arguments[0]), "the page", 1, MAX_PAGE)


def to_second(value: str | float, places: int = 3) -> Decimal:
    """Returns a time in a video, rounded to so many decimal places."""
    return round(min(Decimal(str(value)), Decimal(MAX_SECOND)), places)


def _second(arguments: list[str]) -> Decimal:
    if len(arguments) != 1 or not SECOND.fullmatch(arguments[0]):
        raise InvalidProcessing("takes a time in a video, in seconds from 0, as in second:2.5.")
    return to_second(arguments[0])


def _max_bytes(arguments: list[str]) -> int:
    if len(arguments) != 1 or not re.fullmatch("[0-9]{1,10}", arguments[0]):
        raise InvalidProcessing("takes a number of bytes, as in max-bytes:50000.")
    return within(int(arguments[0]), "the number of bytes", 1, MAX_BYTES)


# For each output step: the field of `Processing` that it sets, and the function that reads its arguments.
OUTPUT: dict[str, tuple[str, Callable[[list[str]], Any]]] = {
    "background": ("background", _background),
    "format": ("format", _format),
    "quality": ("quality", _quality),
    "effort": ("effort", _effort),
    "gamut": ("keeps_gamut", _gamut),
    "frame": ("first_frame", _frame),
    "max-bytes": ("max_bytes", _max_bytes),
    "page": ("page", _page),
    "second": ("second", _second),
}
