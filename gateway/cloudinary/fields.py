"""The fields of a request to Cloudinary's API, and how their values are read.

Every check raises InvalidParameter.
"""

import re
from collections.abc import Iterable
from urllib.parse import quote

from common.domain.images.label_checks import checked_metadata
from common.domain.images.window import Window
from common.domain.sources.source import decoded_path
from common.errors import ImageNotFound, InvalidParameter
from gateway.http.list_names import json_list

MAX_PUBLIC_ID_LENGTH = 255
# The end of a list's name, as in `tags[]` or `tags[0]`.
_INDEX = re.compile(r"\[[0-9]{0,4}\]$")
_FORBIDDEN_IN_PUBLIC_ID = re.compile(r"[?&#\\%<>]")
_TRUE = ("1", "true", "yes", "on")
_FALSE = ("0", "false", "no", "off")

# In a context, a backslash makes a following | or = an ordinary character.
_PAIR_SEPARATOR = re.compile(r"(?<!\\)\|")
_VALUE_SEPARATOR = re.compile(r"(?<!\\)=")
_ESCAPED_SEPARATOR = re.compile(r"\\([=|])")


class Fields:
    """The fields of one request, from its query and its body.

    A client can send a list in three ways. `split_list("tags")` returns `["a", "b"]` for each of them:

        tags[]=a&tags[]=b    separate values; also `tags[0]=a&tags[1]=b` and `tags=a&tags=b`
        tags=a,b             one value with commas
        tags=["a","b"]       one value that is a JSON array

    Empty values are dropped, because Cloudinary's signatures leave them out too.
    """

    def __init__(self) -> None:
        self._values: dict[str, list[str]] = {}
        self._list_names: set[str] = set()

    def add(self, name: str, value: str) -> None:
        """Records one value. An index in the name, as in `tags[0]`, is removed and marks the field as a list."""
        is_list_item = name.endswith("]")
        name = _INDEX.sub("", name)
        if is_list_item:
            self._list_names.add(name)

        values = self._values.setdefault(name, [])
        # Pages often send the same value in the query and in the form. Keeping both would turn it into a list.
        is_repeated = not is_list_item and value in values
        if value and not is_repeated:
            values.append(value)

    @property
    def names(self) -> set[str]:
        """The names of the fields that have a value."""
        return {name for name, values in self._values.items() if values}

    def sent_values(self, name: str) -> list[str]:
        """Returns a field's values as they were sent, without splitting any of them at commas."""
        return self._values.get(name, [])

    def was_sent_as_list(self, name: str) -> bool:
        """Whether the field came as separate values, as in `tags[]=a` or `tags=a&tags=b`, and not as a single text."""
        return name in self._list_names or len(self.sent_values(name)) > 1

    def text(self, name: str) -> str:
        """Returns a field's value, or "" if it is missing. Several values are joined by commas, as in a signature."""
        return ",".join(self.sent_values(name))

    def split_list(self, name: str) -> list[str]:
        """Returns the trimmed items of a list, in whichever of the three ways it was sent.

        Separate values are split at commas too: `tags[]=a,b&tags[]=c` has three items. Where an item may contain a
        comma, use `sent_values`.
        """
        text = self.text(name)
        json_items = None if self.was_sent_as_list(name) else json_list(text)
        items = text.split(",") if json_items is None else json_items
        return [item.strip() for item in items if item.strip()]

    def boolean(self, name: str, *, default: bool = False) -> bool:
        """Reads a field that is true or false. A missing field gives `default`."""
        text = self.text(name).strip().lower()
        if not text:
            return default
        if text not in (*_TRUE, *_FALSE):
            raise InvalidParameter(name, "must be true or false")
        return text in _TRUE

    def is_set(self, name: str) -> bool:
        """Whether a field has a value other than false."""
        return self.text(name).strip().lower() not in ("", *_FALSE)

    def refuse_if_set(self, names: Iterable[str], advice: str) -> None:
        """Refuses the request if one of these fields has a value other than false."""
        for name in names:
            if self.is_set(name):
                raise InvalidParameter(name, f"isn't supported. {advice}")

    def refuse_native_window(self) -> None:
        """Refuses `public_from`, `public_until` and `private`, which no signature covers and this API would ignore."""
        self.refuse_if_set(Window._fields, "Send access_control with an upload, explicit or update")
        self.refuse_if_set(["private"], "This API has only public pictures. Use /api/v1/images for a private one")

    def refuse_private_types(self) -> None:
        """Refuses every delivery type but `upload`, such as `private` and `authenticated`."""
        for name in ("type", "to_type"):
            if self.text(name) not in ("", "upload"):
                raise InvalidParameter(
                    name, "only upload is supported. This server has no private or authenticated pictures"
                )


def without_dot_folder(public_id: str) -> str:
    """Removes a leading `./`, with which Laravel names a file in the root folder."""
    return public_id.removeprefix("./")


def build_public_id(field: str, *parts: str) -> str:
    """Trims and joins folders and a name, and checks that the result can be a new picture's public id.

    Spaces and slashes at the ends of each part are dropped, as Cloudinary does: "/shoes/" and " red" give `shoes/red`.
    `field` is the field that an error blames.
    """
    trimmed_parts = [without_dot_folder(part.strip().strip("/").strip()) for part in parts]
    public_id = "/".join(part for part in trimmed_parts if part)
    if not 1 <= len(public_id) <= MAX_PUBLIC_ID_LENGTH:
        raise InvalidParameter(field, f"must have 1 to {MAX_PUBLIC_ID_LENGTH} characters, with its folder")

    problem = "can't have ? & # \\ % < >, control characters, or a folder named . or .."
    if _FORBIDDEN_IN_PUBLIC_ID.search(public_id):
        raise InvalidParameter(field, problem)
    try:
        # The id must pass the checks that the path in its URL will get.
        return decoded_path(quote(public_id))
    except ImageNotFound:
        raise InvalidParameter(field, problem) from None


def parse_context(text: str) -> dict[str, str]:
    """Reads a context, such as `alt=A cat|caption=Tom \\| Jerry`, as an image's metadata."""
    context = {}
    for pair in _PAIR_SEPARATOR.split(text):
        if pair.strip():
            name, value = _split_pair(pair)
            context[name] = value

    try:
        return checked_metadata(context)
    except InvalidParameter as error:
        raise InvalidParameter("context", error.message) from None


def _split_pair(pair: str) -> tuple[str, str]:
    parts = [_ESCAPED_SEPARATOR.sub(r"\1", part) for part in _VALUE_SEPARATOR.split(pair, maxsplit=1)]
    match parts:
        case [name, value] if name.strip():
            return name.strip(), value
    raise InvalidParameter("context", "must be pairs, as in alt=A cat|caption=Tom")
