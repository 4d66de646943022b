"""Reads where a picture was taken. Nothing else looks at coordinates.

Sources: EXIF 2.32, 4.6.6; CIPA DC-010, annex A.2.4.4.
"""

import re
import struct
from collections.abc import Iterable

from common.domain.images.embedded import Position
from common.formats.exif import GPS_DIRECTORY
from common.formats.tiff_directory import Directory
from worker.imaging.metadata.exif import as_tiff
from worker.imaging.metadata.xmp import EXIF, Packet

# The tags of each coordinate's side, such as N or S. The next tag has its degrees, minutes and seconds.
_LATITUDE = 1
_LONGITUDE = 3
_RATIONALS = 5, 10
_IN_XMP = re.compile(r"(\d{1,3}(?:,\d{1,2}){0,2}(?:\.\d+)?)([NSEW])", re.ASCII)
# A tenth of a metre.
_DECIMALS = 6


def position_in_exif(exif: bytes) -> Position | None:
    """Returns the coordinates in an EXIF block, if it has any. Raises UnsupportedMedia."""
    tiff = as_tiff(exif)
    gps = Directory(tiff, Directory(tiff).number(GPS_DIRECTORY))
    return _position(_of_exif(gps, _LATITUDE), _of_exif(gps, _LONGITUDE))


def position_in_xmp(xmp: bytes) -> Position | None:
    """Returns the coordinates in an XMP block, if it has any. Raises what `Packet` does."""
    packet = Packet(xmp)
    return _position(_of_xmp(packet, "GPSLatitude"), _of_xmp(packet, "GPSLongitude"))


def _of_exif(gps: Directory, tag: int) -> float | None:
    if tag + 1 not in gps:
        return None
    kind, count, values = gps.stored_field(tag + 1)
    if kind not in _RATIONALS or not 1 <= count <= 3:
        return None
    parts = [above / below if below else 0 for above, below in struct.iter_unpack(f"{gps.order}II", values)]
    return _degrees(parts, gps.content(tag, 1).decode("ascii", "ignore"))


def _of_xmp(packet: Packet, name: str) -> float | None:
    found = _IN_XMP.fullmatch(next(packet.values(f"{{{EXIF}}}{name}"), "").strip())
    return _degrees(map(float, found[1].split(",")), found[2]) if found else None


def _degrees(parts: Iterable[float], side: str) -> float | None:
    if side not in ("N", "S", "E", "W"):
        return None
    degrees = round(sum(part / 60.0**number for number, part in enumerate(parts)), _DECIMALS)
    return -degrees if side in "SW" else degrees


def _position(latitude: float | None, longitude: float | None) -> Position | None:
    """A camera that has found no satellites writes zeros."""
    if latitude is None or longitude is None or latitude == longitude == 0:
        return None
    position = Position(latitude, longitude)
    return position if position.is_on_earth else None
