"""Reads the IPTC's older format, which is a list of numbered datasets.

Source: IPTC IIM 4.2, chapters 5 and 6.
"""

import re
import struct
from collections import defaultdict
from itertools import chain, repeat

from worker.imaging.metadata.texts import Field, Texts, text_of

# By record and number.
_FIELDS = {
    (2, 5): Field.TITLE,
    (2, 25): Field.KEYWORDS,
    (2, 80): Field.AUTHORS,
    (2, 105): Field.HEADLINE,
    (2, 110): Field.CREDIT_LINE,
    (2, 116): Field.NOTICE,
    (2, 120): Field.CAPTION,
}
_DAY = (2, 55)
_TIME = (2, 60)
_CHARACTER_SET = (1, 90)
_UTF8 = b"\x1b%G"
_MAX_DATASETS = 10_000
_ALSO_IN_EXIF = Field.AUTHORS, Field.NOTICE, Field.CAPTION
# The shortest limit is a name's 32 bytes, and a cut may take a character and a space more.
_SHORTEST_CUT = 28


def in_iptc(iptc: bytes) -> Texts:
    """Also takes Photoshop's resources, of which IPTC is one."""
    datasets = _datasets(iptc)
    # Programs cut a text at the dataset's number of bytes.
    may_be_cut = _UTF8 in datasets[_CHARACTER_SET]
    texts = {field: [text_of(raw, may_be_cut=may_be_cut) for raw in datasets[tag]] for tag, field in _FIELDS.items()}
    texts[Field.TAKEN] = ["T".join(text_of(raw) for raw in datasets[_DAY][:1] + datasets[_TIME][:1])]
    return texts


def mended(iptc: Texts, exif: Texts) -> Texts:
    """Takes EXIF's text wherever IPTC has only a damaged copy of it."""
    return iptc | {
        field: [
            other if _is_damaged_copy(text, other) else text
            for text, other in zip(iptc[field], chain(exif[field], repeat("")), strict=False)
        ]
        for field in _ALSO_IN_EXIF
    }


def _is_damaged_copy(text: str, other: str) -> bool:
    """IPTC limits each text's length. It seldom names its encoding, so only its ASCII characters are certain."""
    if text.isascii() or other.isascii():
        return len(text) >= _SHORTEST_CUT and other.strip().startswith(text)
    return _ascii_of(other).startswith(_ascii_of(text))


def _ascii_of(text: str) -> bytes:
    return text.encode("ascii", "ignore").strip()


def _datasets(iptc: bytes) -> dict[tuple[int, int], list[bytes]]:
    at = 0
    if not iptc.startswith(b"\x1c") and (resource := re.search(rb"8BIM\x04\x04(.)", iptc, re.DOTALL)):
        # Its name, filled up to an even length, and its size come first.
        at = resource.end() + (resource[1][0] | 1) + 4
    found: dict[tuple[int, int], list[bytes]] = defaultdict(list)
    for _ in range(_MAX_DATASETS):
        if not iptc.startswith(b"\x1c", at) or at + 5 > len(iptc):
            break
        record, number, length = struct.unpack_from(">BBH", iptc, at + 1)
        at += 5 + length
        if at <= len(iptc):
            found[record, number].append(iptc[at - length : at])
    return found
