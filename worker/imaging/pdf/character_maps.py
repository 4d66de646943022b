"""Patches a font file so that PDFium uses its Unicode character map.

A font's table `cmap` has one or more character maps, each of which maps character codes to glyphs.
Source: OpenType 1.9, "Table directory" and "cmap".
"""

# A map is identified by a platform id and an encoding id, of 2 bytes each.
_MAC_ROMAN = b"\0\1\0\0"
_MAC_UNINTERPRETED = b"\0\1\0\x20"
_UNICODE = b"\0\3\0\1"


def disable_mac_roman_map(font: bytes) -> bytes:
    """Disables a font's character map for Mac Roman if the font also has one for Unicode.

    Otherwise PDFium would prefer the Mac Roman map to the encoding that the PDF gives.

    The map is disabled by relabelling it as "uninterpreted", so that no offset in the file changes. A font collection
    or a damaged file is returned unchanged.
    """
    maps = _map_offsets(font)
    if _MAC_ROMAN not in maps or _UNICODE not in maps:
        return font
    start = maps[_MAC_ROMAN]
    end = start + len(_MAC_ROMAN)
    return font[:start] + _MAC_UNINTERPRETED + font[end:]


def _map_offsets(font: bytes) -> dict[bytes, int]:
    """Returns the offset of each record in the table `cmap`, by the record's platform and encoding ids."""
    table = _find_table(font, b"cmap")
    if table is None:
        return {}
    # The table has a version and a count of 2 bytes each. Each record has 4 bytes of ids, and an offset of 4 bytes.
    count = int.from_bytes(font[table + 2 : table + 4])
    records = (table + 4 + 8 * index for index in range(count))
    return {font[record : record + 4]: record for record in records}


def _find_table(font: bytes, tag: bytes) -> int | None:
    """Returns the offset of a font's table, or None if the font lacks it."""
    # The header of 12 bytes has the count. Each record has a tag, a checksum, an offset and a length of 4 bytes each.
    count = int.from_bytes(font[4:6])
    for index in range(count):
        record = 12 + 16 * index
        if font.startswith(tag, record):
            return int.from_bytes(font[record + 8 : record + 12])
    return None
