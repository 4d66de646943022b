"""The form in which a search compares its words with an image's texts.

It ignores case, accents, width, the kind of apostrophe, dash or white space, and signs that nobody sees.

common/adapters/sql/images/listing/search.py does the same in PostgreSQL's SQL, with the patterns from here.
"""

import re
import unicodedata
from functools import cache
from itertools import groupby

# The accents of Latin, Greek and Cyrillic letters, and the optional vowels of Hebrew and Arabic. Other marks make
# another letter.
_ACCENTS = r"\u0300-\u036f\u1ab0-\u1aff\u1dc0-\u1dff\ufe20-\ufe2f\u0591-\u05bd\u05c1\u05c2\u064b-\u0652"
ACCENTS = f"[{_ACCENTS}]+"
# This is typed for an apostrophe, but normalizing would make it a space.
ACUTE = "\u00b4"
# Capitals and signs that normalizing leaves as they are.
_LETTERS = {"Ø": "O", "Ł": "L", "Đ": "D", "Ħ": "H", "ẞ": "SS", "Æ": "AE", "Œ": "OE"}
REPLACED = _LETTERS | dict.fromkeys("\u2018\u2019\u02bc\u2032", "'")
# Patterns for text that is normalized already. The last one leaves out the tab, which separates an image's texts.
_DASHES = r"[\u058a\u05be\u2010\u2012-\u2015\u2043\u2212\u2e17\u2e3a\u2e3b]"
_INVISIBLE = r"[\u00ad\u061c\u180e\u200b-\u200f\u202a-\u202e\u2060-\u2064\u2066-\u2069\ufe00-\ufe0f\ufeff]+"
_BREAKS = r"\n-\r\u001c-\u001f\u0085\u1680\u2028\u2029"
_SPACES = f"[ {_BREAKS}]{{2,}}|[{_BREAKS}]"
# What replaces each pattern, in this order.
TIDIED = {_DASHES: "-", _INVISIBLE: "", _SPACES: " "}


@cache
def stacked_marks() -> str:
    """Returns a pattern for more combining marks in a row than any language has (UAX #15, 13).

    Normalizing those takes quadratic time. A database may know a later Unicode, so each character that may become a
    mark counts as one.

    It also matches the two ligatures of whole phrases, which normalizing would make up to 18 times as long.
    """
    ranges = ""
    for is_mark, run in groupby(map(chr, range(0x300, 0x10000)), _may_be_mark):
        if is_mark:
            characters = [*run]
            ranges += f"{characters[0]}-{characters[-1]}"
    return rf"[{_ACCENTS}{ranges}\U00010000-\U0001efff]{{31,}}|[\ufdfa\ufdfb]+"


def _may_be_mark(character: str) -> bool:
    return (
        unicodedata.category(character) == "Cn"
        or unicodedata.combining(unicodedata.normalize("NFKD", character)[0]) > 0
    )


def searched_form(text: str) -> str:
    """Returns the `stored_form` with plain hyphens and single spaces, and without invisible signs."""
    text = stored_form(text)
    for pattern, new in TIDIED.items():
        text = _compiled(pattern).sub(new, text)
    return text


def stored_form(text: str) -> str:
    """Returns the text in capitals, without accents, as the search index has it.

    It takes linear time.
    """
    apart = unicodedata.normalize("NFKD", _compiled(stacked_marks()).sub("", text).replace(ACUTE, "'"))
    text = unicodedata.normalize("NFC", _compiled(ACCENTS).sub("", apart)).upper()
    for old, new in REPLACED.items():
        text = text.replace(old, new)
    return text


_compiled = cache(re.compile)


def searched_words(word: str) -> list[str]:
    """Returns the searched form of a word, or of several in quotes.

    Some signs stand for several words, and an accent alone for the empty one.
    """
    return searched_form(word).split() or [""]
