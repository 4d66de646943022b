"""The fields of a request to Cloudinary's API, and how their values are read.

Every check raises InvalidParameter.
"""

import re
from collections.abc import Iterable
from urllib.parse import quote

from common.domain.images.label_checks import checked_metadata
from common.domain.sources.source import decoded_path
from common.errors import ImageNotFound, InvalidParameter
from gateway.http.list_names import json_list

LONGEST_PUBLIC_ID = 255
_INDEX = re.compile(r"\[[0-9]{0,4}\]$")
_FORBIDDEN = re.compile(r"[?&#\\%<>]")
_SWITCHES = dict.fromkeys(("1", "true", "yes", "on"), True) | dict.fromkeys(("0", "false", "no", "off"), False)


class Fields:
    """An empty value counts as none, as it does in a signature.

    `tags[]` and `tags[0]` are values of `tags`.
    """

    def __init__(self) -> None:
        self._values: dict[str, list[str]] = {}
        self._lists: set[str] = set()

    def add(self, name: str, value: str) -> None:
        values = self._values.setdefault(_INDEX.sub("", name), [])
        if name.endswith("]"):
            self._lists.add(_INDEX.sub("", name))
        # Pages often send the same value in the query and in the form.
        if value and (name.endswith("]") or value not in values):
            values.append(value)

    @property
    def names(self) -> set[str]:
        return {name for name, values in self._values.items() if values}

    def values(self, name: str) -> list[str]:
        return self._values.get(name, [])

    def is_list(self, name: str) -> bool:
        """Whether the sender has kept the values apart, so that a comma is a part of its value."""
        return name in self._lists or len(self.values(name)) > 1

    def text(self, name: str) -> str:
        """Returns the values as a signature has them: joined by commas."""
        return ",".join(self.values(name))

    def items(self, name: str) -> list[str]:
        """Returns the items of a list with commas, or of a JSON array in a field that occurs once."""
        text = self.text(name)
        if self.is_list(name) or (items := json_list(text)) is None:
            items = text.split(",")
        return [item.strip() for item in items if item.strip()]

    def is_on(self, name: str, *, default: bool = False) -> bool:
        text = self.text(name).strip().lower()
        if text and text not in _SWITCHES:
            raise InvalidParameter(name, "must be true or false")
        return _SWITCHES.get(text, default)

    def refuse(self, names: Iterable[str], advice: str) -> None:
        """Refuses the first of these fields that is given and isn't switched off."""
        for name in names:
            if _SWITCHES.get(self.text(name).strip().lower() or "0", True):
                raise InvalidParameter(name, f"isn't supported. {advice}")

    def refuse_private_types(self) -> None:
        for name in ("type", "to_type"):
            if self.text(name) not in ("", "upload"):
                raise InvalidParameter(
                    name, "only upload is supported. This server has no private or authenticated pictures"
                )


def without_dot_folder(public_id: str) -> str:
    """Laravel names a file at the root `./name`."""
    return public_id.removeprefix("./")


def checked_public_id(field: str, *parts: str) -> str:
    """Joins folders and a name to a new picture's public id.

    Drops spaces and slashes at the ends, as Cloudinary does.
    """
    joined = "/".join(filter(None, (without_dot_folder(part.strip().strip("/").strip()) for part in parts)))
    if not 1 <= len(joined) <= LONGEST_PUBLIC_ID:
        raise InvalidParameter(field, f"must have 1 to {LONGEST_PUBLIC_ID} characters, with its folder")
    try:
        if not _FORBIDDEN.search(joined):
            return decoded_path(quote(joined))
    except ImageNotFound:
        pass
    raise InvalidParameter(field, "can't have ? & # \\ % < >, control characters, or a folder named . or ..")


def parsed_context(text: str) -> dict[str, str]:
    """Reads `alt=A cat|caption=Tom \\| Jerry` as an image's metadata."""
    context = {}
    for pair in filter(str.strip, re.split(r"(?<!\\)\|", text)):
        name, *value = (re.sub(r"\\([=|])", r"\1", each) for each in re.split(r"(?<!\\)=", pair, maxsplit=1))
        if not value or not name.strip():
            raise InvalidParameter("context", "must be pairs, as in alt=A cat|caption=Tom")
        context[name.strip()] = value[0]
    try:
        return checked_metadata(context)
    except InvalidParameter as error:
        raise InvalidParameter("context", error.message) from None
