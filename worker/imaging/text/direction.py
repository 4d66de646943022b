"""Says which parts of a paragraph run from the right, by ICU's implementation of Unicode Standard Annex 9.

icu4py brings ICU along, but doesn't wrap these functions. So they are called through ICU's C interface. Source:
ubidi.h.
"""

from collections.abc import Sequence
from ctypes import CDLL, POINTER, byref, c_char_p, c_int, c_int32, c_uint8, c_void_p
from itertools import accumulate
from typing import Any

from icu4py import breakers, icu_version_info

# UBIDI_DEFAULT_LTR: the first letter with a direction gives the paragraph's.
_BY_FIRST_LETTER = 0xFE


def _function(name: str, result: Any, *arguments: Any) -> Any:
    """An extension's handle also finds the functions of the libraries that it loads.

    ICU's names end with its version.
    """
    function = CDLL(breakers.__file__)[f"ubidi_{name}_{icu_version_info[0]}"]
    function.restype = result
    function.argtypes = arguments
    return function


_open = _function("open", c_void_p)
_close = _function("close", None, c_void_p)
_set_paragraph = _function("setPara", None, c_void_p, c_char_p, c_int32, c_uint8, c_void_p, POINTER(c_int))
_level_at = _function("getLevelAt", c_uint8, c_void_p, c_int32)
_reorder = _function("reorderVisual", None, c_char_p, c_int32, POINTER(c_int32))


def levels_of(paragraph: str) -> list[int]:
    """Returns each character's level.

    Odd levels run from the right.
    """
    # ICU counts in UTF-16, in the machine's byte order and without its mark.
    units = paragraph.encode("utf-16")[2:]
    *starts, length = accumulate((1 + (character > "\uffff") for character in paragraph), initial=0)
    bidi = _open()
    error = c_int()
    try:
        _set_paragraph(bidi, units, length, _BY_FIRST_LETTER, None, byref(error))
        if error.value > 0:  # any text is valid, so only an allocation can fail
            raise MemoryError
        return [_level_at(bidi, start) for start in starts]
    finally:
        _close(bidi)


def from_the_left[Item](runs: Sequence[tuple[int, Item]]) -> list[Item]:
    """Returns the items of a line, each given with its level, in the order in which they are seen."""
    order = (c_int32 * len(runs))()
    _reorder(bytes(level for level, _ in runs), len(runs), order)
    return [runs[index][1] for index in order]
