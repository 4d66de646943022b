"""Regular expressions that let PostgreSQL search most text without normalizing it, which is slow.

A character is *plain* if its `searched_form` is one character, whatever its neighbours are: é is plain, but ß isn't.
In a text of plain characters, the word CAFE is found by a pattern like `[Ccç][Aaä][Ff][Eeé]`.
"""

import re
from collections import defaultdict
from functools import cache

from common.domain.images.search_text import searched_form

# Common characters whose searched form doesn't depend on their neighbours, as ranges of a regular expression.
_ALPHABETS = (
    r"\x01-\u02ff\u1e00-\u1eff"  # Latin
    r"\u0388-\u03ce\u0386\u0400-\u0482\u048a-\u052f\u05d0-\u05ea\u0620-\u064a"  # Greek, Cyrillic, Hebrew, Arabic
    r"\u3000-\u3029\u3041-\u3096\u30a0-\u30ff\u2010-\u20bf"  # Japanese, punctuation, currencies
)
_END_OF_ALPHABETS = 0x3100
# Characters that are their own searched form.
_UNCHANGED = r"\u4e00-\u9fff\uac00-\ud7a3\U0001f300-\U0001faff"  # Chinese, Korean, emoji


@cache
def plain_letters() -> dict[str, str]:
    """Returns the plain characters of _ALPHABETS by their searched forms, such as {"E": "EeÈé…"}."""
    letters: dict[str, str] = defaultdict(str)
    for letter in re.findall(f"[{_ALPHABETS}]", "".join(map(chr, range(_END_OF_ALPHABETS)))):
        form = searched_form(letter)
        if len(form) == 1:
            letters[form] += letter
    return dict(letters)


@cache
def not_plain() -> str:
    """Returns a pattern for a character that isn't plain."""
    codes = {ord(letter) for letters in plain_letters().values() for letter in letters}
    # Each run of consecutive code points becomes one range.
    starts = sorted(code for code in codes if code - 1 not in codes)
    ends = sorted(code for code in codes if code + 1 not in codes)
    ranges = "".join(rf"\u{start:04x}-\u{end:04x}" for start, end in zip(starts, ends, strict=True))
    return f"[^{ranges}{_UNCHANGED}]"


def any_spelling(word: str) -> str:
    """Returns a pattern that finds a word, given in searched form, in a text of plain characters."""
    pattern = ""
    for form in word:
        letters = plain_letters().get(form, form)
        pattern += "[" + "".join(rf"\U{ord(letter):08x}" for letter in letters) + "]"
        if form == " ":
            pattern += "+"
    return pattern
