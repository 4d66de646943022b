"""Reads the IPTC's older format, which is a list of numbered datasets.

Source: IPTC IIM 4.2, chapters 5 and 6; Photoshop File Formats, Image Resource Blocks.
"""

import hashlib
import re
import struct
from collections import defaultdict

from worker.imaging.metadata.texts import Field, Texts, text_of

# By record and number.
_FIELDS = {
    (2, 5): Field.TITLE,
    (2, 25): Field.KEYWORDS,
    (2, 80): Field.AUTHORS,
    (2, 90): Field.CITY,
    (2, 92): Field.LOCATION,
    (2, 95): Field.STATE,
    (2, 101): Field.COUNTRY,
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
# Each of Photoshop's resources begins with its number and the length of its name.
_IPTC_RESOURCE = re.compile(rb"8BIM\x04\x04(.)", re.DOTALL)
_DIGEST_RESOURCE = re.compile(rb"8BIM\x04\x25(.)", re.DOTALL)
_DIGEST_BYTES = 16
# A time must have a zone here, so programs write zeros for one that they don't know, as they do for the time itself.
_UNKNOWN = re.compile(r"^00:?00:?00.*|[+-]00:?00$")


def in_iptc(block: bytes) -> Texts:
    """Also takes Photoshop's resources, of which IPTC is one."""
    is_bare = block.startswith(b"\x1c")
    iptc = block if is_bare else _resource(block, _IPTC_RESOURCE)
    datasets = _datasets(iptc)
    is_utf8 = _UTF8 in datasets[_CHARACTER_SET]
    texts = {
        field: [text_of(raw, is_utf8=is_utf8) for raw in datasets[tag]]
        for tag, field in _FIELDS.items()
        if tag in datasets
    }
    if days := datasets[_DAY]:
        time = text_of(b"".join(datasets[_TIME][:1]))
        texts[Field.TAKEN] = [f"{text_of(days[0])}T{_UNKNOWN.sub('', time)}"]
    # A TIFF fills the block up with zeros.
    forms = {iptc, iptc.rstrip(b"\0")} - {b""}
    texts[Field.ACTUAL_DIGEST] = [hashlib.md5(form, usedforsecurity=False).hexdigest() for form in forms]
    if not is_bare:
        texts[Field.NOTED_DIGEST] = [_resource(block, _DIGEST_RESOURCE)[:_DIGEST_BYTES].hex()]
    return texts


def _resource(resources: bytes, start: re.Pattern[bytes]) -> bytes:
    found = start.search(resources)
    if found is None:
        return b""
    # Its name, filled up to an even length, and its size come first.
    at = found.end() + (found[1][0] | 1) + 4
    return resources[at : at + int.from_bytes(resources[at - 4 : at])]


def _datasets(iptc: bytes) -> dict[tuple[int, int], list[bytes]]:
    at = 0
    found: dict[tuple[int, int], list[bytes]] = defaultdict(list)
    for _ in range(_MAX_DATASETS):
        if not iptc.startswith(b"\x1c", at) or at + 5 > len(iptc):
            break
        record, number, length = struct.unpack_from(">BBH", iptc, at + 1)
        at += 5 + length
        if at <= len(iptc):
            found[record, number].append(iptc[at - length : at])
    return found
