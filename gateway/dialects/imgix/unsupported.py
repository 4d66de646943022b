"""Refuses or ignores the parameters that imgix has and this service lacks. names.py says which is which."""

import re
from collections.abc import Mapping

from common.domain.steps.arguments import printable
from gateway.dialects.background_removal import refusal_of
from gateway.dialects.imgix.names import is_ignored, is_refused
from gateway.dialects.values import number_in

_UNSUPPORTED_FORMATS = ("jp2", "jxr", "mp4", "webm", "hls", "dash", "spritesheet")


def refuse_unsupported(unread: Mapping[str, str]) -> None:
    """Refuses a query whose picture would be wrong without one of these parameters.

    Raises UnsupportedOptions, which names all such parameters.
    """
    names = []
    for name, value in unread.items():
        match name, value.lower():
            case _, "":
                pass  # An empty value counts as none.
            case ("mask", "corners") | ("mask-bg", _):
                pass  # Round corners are the only mask that is supported.
            case "fm", kind if kind in _UNSUPPORTED_FORMATS:
                names.append(f"fm={kind}")
            case "frame", frames if re.fullmatch("[0-9,-]+", frames) and number_in(frames) not in (0, 1):
                names.append("frame other than 1")
            case "faceindex", index if number_in(index) not in (None, 0, 1):
                names.append("faceindex other than 1")
            case _ if is_refused(name, value):
                names.append(printable(name))
    if names:
        raise refusal_of(names)


def ignored_among(unread: Mapping[str, str]) -> list[str]:
    """Returns the names of the parameters that would have an effect at imgix."""
    return [name for name, value in unread.items() if value and is_ignored(name, value)]
