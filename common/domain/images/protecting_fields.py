"""Recognizes the names of the fields that protect a picture, however they are spelt.

Whoever ignores unknown fields, or keeps them as metadata, asks here first. Otherwise, the sender would take a public
picture for a protected one.
"""

import re
from collections.abc import Collection, Iterable

from common.domain.images.window import Window
from common.errors import InvalidParameter

CLOSING_FIELDS = (*Window._fields, "private")
_CLOSING_BY_LETTERS = {name.replace("_", ""): name for name in CLOSING_FIELDS}
# The letters of names that ask for a protection, such as "Public from (UTC)" or "isPrivate".
_PROTECTING = re.compile(
    r".*(public(from|form(?!at)|until)|embargo).*"
    r"|public(to|till|after|since|start|end)(date|time)?"
    r"|(un)?publish(at|on|from|after|until)"
    r"|(visible|hidden|show|hide)(from|until)"
    r"|expires(at|on)?"
    r"|processing"  # steps may hide an area
    r"|(is|make|keep)?private(yesno|yn)?"
    r"|(is)?(on|legal)?(hold|held)"
    r"|(is)?redact(ed|faces|areas?)?"
    r"|access(control|mode)"
)


def standard_name(name: str) -> str:
    """Returns `public_from` for `publicFrom` or `Public From`, and so on for CLOSING_FIELDS. Other names stay."""
    return _CLOSING_BY_LETTERS.get(_letters(name), name)


def refuse_unread_protections(names: Iterable[str], read: Collection[str]) -> None:
    """Checks that each name which asks for a protection is among those that are `read`. Raises InvalidParameter."""
    for name in names:
        if name not in read and _PROTECTING.fullmatch(_letters(name)):
            known = ", ".join(each for each in read if _PROTECTING.fullmatch(_letters(each)))
            raise InvalidParameter(
                name[:80],
                f"seems meant to protect pictures, but would have no effect. Only these do so here: {known}. "
                "Use one of them, or leave those pictures out. If it means something else, rename it",
            )


def _letters(name: str) -> str:
    """Returns a name's letters and digits, in lower case."""
    return "".join(filter(str.isalnum, name.casefold()))
