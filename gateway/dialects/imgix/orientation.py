"""Reads `orient`, which takes the place of the file's EXIF orientation.

Source: imgix's Rendering API, "Orientation".
"""

from common.errors import InvalidParameter
from gateway.dialects.imgix.query import Query

_ORIENTATIONS = {str(number): number for number in range(1, 9)} | {"90": 6, "180": 3, "270": 8}


def read_orientation(query: Query) -> int | None:
    """Returns EXIF's number from 1 to 8, or None if the file's own counts."""
    if (text := query.text_unless_off("orient")) and text not in _ORIENTATIONS:
        raise InvalidParameter("orient", "takes 90, 180, 270, or EXIF's number from 1 to 8, as in orient=90")
    return _ORIENTATIONS.get(text)


def opposite(orientation: int) -> int:
    """Returns the orientation that this one undoes. All but the quarter turns undo themselves."""
    return {6: 8, 8: 6}.get(orientation, orientation)
