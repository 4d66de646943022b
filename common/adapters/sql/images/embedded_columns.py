"""Converts an image's embedded facts to their columns, and back.

`embedded` has five texts with tabs between them, and the keywords last. Earlier releases read it so. `embedded_words`
has the other texts that are searched, in the same way. They aren't JSON, so that a search can read them as they are: no
text has a tab, and no searched word has one. `taken_at` sorts by code point.
"""

import re
from itertools import zip_longest

from common.adapters.sql.columns import Row
from common.domain.images.embedded import Embedded, Position, Thoroughness
from common.domain.images.fact_filter import BETWEEN_NAMES, Fact, compared_fact

_TEXTS = ("title", "caption", "creator", "credit", "copyright")
# Places in `embedded` count from 1, as in SQL.
FIRST_KEYWORD = len(_TEXTS) + 1
_WORDS = ("headline", "place")

# The position goes with the original.
NO_POSITION = {"latitude": None, "longitude": None}


def embedded_columns(embedded: Embedded | None) -> dict[str, str | float | None]:
    facts = embedded or Embedded()
    return {
        "embedded": None if embedded is None else _joined(facts, _TEXTS, *facts.keywords),
        "embedded_words": _joined(facts, _WORDS) or None,
        "camera": facts.camera or None,
        "taken_at": facts.taken_at or None,
        "latitude": facts.position.latitude if facts.position else None,
        "longitude": facts.position.longitude if facts.position else None,
        "read_thoroughness": facts.thoroughness.value or None,
    }


def place_of(name: str) -> int:
    return _TEXTS.index(name) + 1


def stored_has_fact(embedded: str | None, fact: str, compared: str) -> bool:
    """Whether the column `embedded` has a `Fact`, given as `compared_fact`. SQLite's own SQL can't split a text."""
    parts = (embedded or "").split("\t", len(_TEXTS))
    place = FIRST_KEYWORD if fact == Fact.KEYWORD else place_of(fact)
    texts = parts[place - 1] if place <= len(parts) else ""
    if fact == Fact.CREATOR:
        texts = re.sub(BETWEEN_NAMES, "\t", texts)
    return compared in compared_fact(texts).split("\t")


def to_embedded(row: Row) -> Embedded | None:
    if row["embedded"] is None:
        return None
    parts = row["embedded"].split("\t")
    return Embedded(
        **_named(_TEXTS, parts),
        **_named(_WORDS, (row["embedded_words"] or "").split("\t")),
        keywords=tuple(parts[len(_TEXTS) :]),
        camera=row["camera"] or "",
        position=None if row["latitude"] is None else Position(row["latitude"], row["longitude"]),
        taken_at=row["taken_at"] or "",
        # A later release may write a higher number.
        thoroughness=Thoroughness(min(row["read_thoroughness"] or 0, Thoroughness.FULL)),
    )


def _joined(facts: Embedded, names: tuple[str, ...], *further: str) -> str:
    texts = [getattr(facts, name) for name in names]
    return "\t".join([*texts, *further]).rstrip("\t")


def _named(names: tuple[str, ...], parts: list[str]) -> dict[str, str]:
    return dict(zip_longest(names, parts[: len(names)], fillvalue=""))
