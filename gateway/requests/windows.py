"""The fields `public_from`, `public_until` and `private`, and their refusal where they would have no effect."""

from collections.abc import Iterable
from typing import Annotated

from pydantic import BeforeValidator, WithJsonSchema

from common.domain.images.protecting_fields import CLOSING_FIELDS, standard_name
from common.domain.times import TIME_RULE
from common.errors import InvalidParameter

PUBLIC_FROM = "its links and paths work only from this time on; RFC 3339 with a zone"
PUBLIC_UNTIL = "its links and paths stop working at this time; RFC 3339 with a zone"
PRIVATE = "true: only a login and a private link show it; false: not so, whatever it replaces or PRIVATE_UPLOADS says"


def _require_text(value: object) -> object:
    """Refuses a number with the same advice as any other invalid time."""
    if value is not None and not isinstance(value, str):
        raise ValueError(TIME_RULE)
    return value


# An edge of a window in JSON. `checked_window` reads the text.
Edge = Annotated[
    str | None,
    BeforeValidator(_require_text),
    WithJsonSchema({"anyOf": [{"type": "string", "format": "date-time"}, {"type": "null"}]}),
]


def refuse_closing(field_names: Iterable[str], advice: str) -> None:
    """Raises InvalidParameter if one of the fields is an edge of a window, or `private`.

    Call it wherever unknown fields are ignored. The sender would otherwise take a public image for a closed one.
    """
    for name in field_names:
        if (field := standard_name(name)) in CLOSING_FIELDS:
            raise InvalidParameter(field, f"can't be set here. {advice}")
