"""The names that clients give to the items of a list, in a form or a query."""

import re

_BRACKETS = re.compile(r"\[[0-9]{0,4}\]\Z")


def list_name(name: str) -> str:
    """Returns `tag` for axios's `tag[]` and for PHP's `tag[0]` to `tag[9999]`. Any other name stays as it is."""
    return _BRACKETS.sub("", name)
