"""Recognizes a text that a program has damaged while copying it from one block into another."""

import re
from typing import NamedTuple

from worker.imaging.metadata.texts import Source, may_be_misread

# A cut may take half a letter and a space more.
_LOST_AT_A_CUT = 4
_UNCERTAIN = re.compile(r"[?\x80-\U0010ffff]+")
# IPTC seldom names its encoding, and EXIF never, but there it is more often UTF-8.
_DOUBT = {Source.XMP: 0, Source.WINDOWS: 0, Source.PNG: 1, Source.EXIF: 1, Source.IPTC: 2}


class Text(NamedTuple):
    words: str
    source: Source


def is_damaged_copy(copy: Text, whole: Text, iptc_bytes: int) -> bool:
    """Whether `copy` is `whole`, but cut at IPTC's limit, with `?` for some letters, or in an unknown encoding."""
    if copy.words == whole.words:
        return False
    lengths = len(copy.words), len(copy.words.encode())
    may_be_cut = copy.source is Source.IPTC and any(0 <= iptc_bytes - each <= _LOST_AT_A_CUT for each in lengths)
    if may_be_cut and whole.words.startswith(copy.words):
        return True
    lost_letters = copy.words.count("?") > whole.words.count("?") and not whole.words.isascii()
    is_misread = _DOUBT[copy.source] > _DOUBT[whole.source] and may_be_misread(copy.words) and not whole.words.isascii()
    if not lost_letters and not is_misread:
        return False
    outline, whole_outline = _UNCERTAIN.sub("?", copy.words), _UNCERTAIN.sub("?", whole.words)
    return whole_outline.startswith(outline) if may_be_cut else whole_outline == outline
