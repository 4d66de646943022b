"""Reads imgix's parameters that hide faces.

Their strength is ignored, because the step takes its own from each face's size.
"""

from common.domain.steps import Redact
from common.domain.steps.redact import BLUR, PIXELATE
from common.errors import InvalidParameter
from gateway.dialects.imgix.query import Query
from gateway.dialects.values import number_in

PARAMETERS = {BLUR: "face-blur", PIXELATE: "face-pixel"}


def read_redaction(query: Query) -> Redact | None:
    """Takes both parameters out of the query, and returns the step, if one is on.

    Raises InvalidParameter.
    """
    styles = [style for style, name in PARAMETERS.items() if _is_on(name, query.text(name).lower())]
    return Redact(style=styles[-1]) if styles else None


def turns_off(query: str, redaction: Redact) -> bool:
    """Whether the query gives 0 to the parameter that means this step."""
    return number_in(Query(query).text(PARAMETERS[redaction.style])) == 0


def _is_on(name: str, text: str) -> bool:
    if (strength := number_in({"": "0", "false": "0", "true": "1"}.get(text, text))) is None or strength < 0:
        raise InvalidParameter(name, f"takes a number, as in {name}=100; 0 turns it off")
    return strength > 0
