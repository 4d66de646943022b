"""Reads a query in which `&amp;` separates parameters, as a template that escapes twice writes it.

A page with such a URL gets a picture if all *escaped* parameters are ignored. So none of them may cause a refusal.
"""

import re
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import TypeVar

from common.dialects.imgix.query import decoded_pair
from common.errors import ImageProcessorError

# Each trial parses the whole query, on the event loop.
MAX_TRIALS = 16
# Only the picture shows whether these are refused.
MAY_NOT_FIT = frozenset({"fm", "page", "preset", "steps"})
# Their only effect on an unsigned URL is a refusal, now or later.
_REFUSING = ("s", "expires")
_SEPARATOR = re.compile(r"&(?:amp(?:;|%3B))+", re.IGNORECASE)

Parsed = TypeVar("Parsed")


def unescaped(query: str) -> str:
    return _SEPARATOR.sub("&", query)


def read_escaped(
    query: str, parse: Callable[[str], Parsed], left_out: Collection[str] | None
) -> tuple[Parsed, list[str]]:
    """Returns what `parse` makes of the query, and the names of the escaped parameters that were ignored.

    `left_out`: the names of those that are ignored without a trial; None for all. Raises what `parse` does without any
    of them.
    """
    pairs = query.split("&")
    plain = unescaped(query).split("&")
    names = {at: decoded_pair(pair)[0] for at, pair in enumerate(plain) if pair and pair != pairs[at]}
    wanted = [at for at, name in names.items() if left_out is not None and name not in (*_REFUSING, *left_out)]

    def read(taken: Collection[int]) -> tuple[Parsed, list[str]]:
        parsed = parse("&".join(plain[at] if at in taken else pair for at, pair in enumerate(pairs)))
        return parsed, [name for at, name in names.items() if at not in taken]

    with suppress(ImageProcessorError):
        return read({*wanted})
    accepted: set[int] = set()
    for at in wanted[:MAX_TRIALS]:
        with suppress(ImageProcessorError):
            read(accepted | {at})
            accepted.add(at)
    return read(accepted)
