"""How clients write a list into a form or a query: as items with brackets in their names, or whole."""

import re

from pydantic import TypeAdapter, ValidationError

_LIST = TypeAdapter(list[str])
_BRACKETS = re.compile(r"\[[0-9]{0,4}\]\Z")


def list_name(name: str) -> str:
    """Returns `tag` for axios's `tag[]` and for PHP's `tag[0]` to `tag[9999]`.

    Any other name stays as it is.
    """
    return _BRACKETS.sub("", name)


def json_list(text: str) -> list[str] | None:
    """Returns the items of a JSON array of strings, or None for any other text.

    The caller bounds the text's length.
    """
    try:
        return _LIST.validate_json(text)
    except ValidationError:
        return None
