"""Reads Cloudinary's field `access_control` as an image's window.

The field is a list of rules, and a picture is shown if one of them allows it. The rule `anonymous` allows it between
its optional `start` and `end`, as a window does. The rule `token` has no counterpart here.
"""

from typing import Literal

from pydantic import BaseModel, TypeAdapter, ValidationError

from common.domain.images.label_checks import check_window
from common.domain.images.window import ALWAYS, Window
from common.domain.times import checked_time
from common.errors import InvalidParameter

ACCESS_CONTROL = "access_control"


class _Rule(BaseModel, extra="forbid"):
    access_type: Literal["anonymous", "token"]
    start: str | None = None
    end: str | None = None


_RULES: TypeAdapter[list[_Rule] | _Rule] = TypeAdapter(list[_Rule] | _Rule)


def window_of_rules(text: str) -> Window:
    """Returns the window that rules in JSON stand for. Raises InvalidParameter if no window can."""
    rules = _parse_rules(text)
    if not rules:
        return ALWAYS
    if any(rule.access_type == "token" for rule in rules):
        raise InvalidParameter(
            ACCESS_CONTROL, "isn't supported with the access_type token. Send only anonymous, with a start or an end"
        )
    if len(rules) > 1:
        raise InvalidParameter(ACCESS_CONTROL, "may have only one rule with the access_type anonymous")

    start = checked_time(rules[0].start or None, f"{ACCESS_CONTROL}.start")
    end = checked_time(rules[0].end or None, f"{ACCESS_CONTROL}.end")
    window = Window(start, end)
    try:
        check_window(window)
    except InvalidParameter:
        raise InvalidParameter(f"{ACCESS_CONTROL}.end", "must be after the start") from None
    return window


def _parse_rules(text: str) -> list[_Rule]:
    try:
        rules = _RULES.validate_json(text)
    except ValidationError:
        example = '[{"access_type": "anonymous", "start": "2030-01-31T17:00:00Z", "end": "2030-03-01T00:00:00Z"}]'
        raise InvalidParameter(ACCESS_CONTROL, f"must be JSON such as {example}") from None
    return rules if isinstance(rules, list) else [rules]
