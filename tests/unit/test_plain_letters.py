"""The characters that a search on PostgreSQL compares without normalizing them."""

import re
import unicodedata

from common.adapters.sql.matching import PLAIN
from common.domain.labels import compared_name


def test_capitals_are_all_that_plain_characters_need():
    everything = "".join(map(chr, range(0x20000)))
    plain = "".join(re.findall(f"[{PLAIN}]", everything))
    decomposed = (unicodedata.normalize("NFD", each) for each in everything)
    joining = {part for parts in decomposed for part in parts[1:]}

    assert set("aßéİıςЖ日한😀") <= set(plain)
    assert [each for each in plain if each in joining or unicodedata.combining(each)] == []
    assert [each for each in plain if compared_name(each) != each.upper().replace("İ", "I")] == []
