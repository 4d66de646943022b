"""The characters that a search on PostgreSQL compares without normalizing them."""

import re
import unicodedata

import pytest

from common.adapters.sql.images.listing.plain_letters import not_plain, plain_letters
from common.domain.images.search_text import searched_form


@pytest.mark.slow
def test_each_plain_character_has_one_form_whatever_its_neighbours():
    everything = "".join(map(chr, range(0x20000)))
    plain = re.sub(not_plain(), "", everything)
    decomposed = (unicodedata.normalize("NFD", each) for each in everything)
    joining = {part for parts in decomposed for part in parts[1:]}
    forms = {each: searched_form(each) for each in plain}

    assert set("aéİıςЖ日한😀") <= set(plain)
    assert [each for each, form in forms.items() if form in joining or unicodedata.combining(form)] == []
    assert [each for each, form in forms.items() if each not in plain_letters().get(form, form)] == []
