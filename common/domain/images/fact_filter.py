"""A list's exact filters by an embedded fact. They ignore case as tags do, and nothing else."""

import re
from dataclasses import dataclass
from enum import StrEnum

from common.domain.images.embedded import LONGEST_CREATOR, LONGEST_CREDIT, LONGEST_KEYWORD, tidy
from common.domain.images.label_checks import compared_tag, folded
from common.errors import InvalidParameter

# A pattern for what separates the names in `creator`.
BETWEEN_NAMES = " *; +"


class Fact(StrEnum):
    KEYWORD = "keyword"
    CREDIT = "credit"
    CREATOR = "creator"


_LONGEST = {Fact.KEYWORD: LONGEST_KEYWORD, Fact.CREDIT: LONGEST_CREDIT, Fact.CREATOR: LONGEST_CREATOR}


@dataclass(frozen=True, slots=True)
class FactFilter:
    """The images that have `text` as a keyword, as their credit, or as one of their creators."""

    fact: Fact
    text: str


def compared_fact(text: str) -> str:
    return compared_tag(folded(text))


def checked_facts(*, keyword: str | None, credit: str | None, creator: str | None) -> tuple[FactFilter, ...]:
    """Returns a filter for each text that isn't None. Raises InvalidParameter for one that no image can have."""
    given = {Fact.KEYWORD: keyword, Fact.CREDIT: credit, Fact.CREATOR: creator}
    return tuple(_checked(fact, text.strip()) for fact, text in given.items() if text is not None)


def _checked(fact: Fact, text: str) -> FactFilter:
    if not text:
        raise InvalidParameter(fact.value, "is empty. Give it a value, or leave it out")
    if text != tidy(text, _LONGEST[fact]):
        raise InvalidParameter(fact.value, f"may have {_LONGEST[fact]} characters, and no control characters")
    if fact is Fact.CREATOR and re.search(BETWEEN_NAMES, text):
        raise InvalidParameter(fact.value, "has several names with a semicolon between them. Give one of them")
    return FactFilter(fact, text)
