"""The picture formats that the service knows, and the limits on their size.

kinds.py has one record for each format, and sniffing.py recognizes a file's format. Each format also has a module that
reads its header (see check_upload.py). Nothing in this package decodes pixels or needs a picture library.
"""

from dataclasses import dataclass

from common.formats.kinds import Format as Format

Size = tuple[int, int]
"""Width and height in pixels."""


MEASURED = {kind.value: kind for kind in Format if kind.traits.is_measured}
"""The formats whose size only a worker's sandbox can tell, such as PDF, by content type."""
MEASURED_EXTENSIONS = {extension: kind for kind in MEASURED.values() for extension in kind.traits.extensions}
OPT_INS = frozenset(kind.traits.opt_in for kind in Format if kind.traits.opt_in)
"""The names of the options that allow a further format, such as "pdf"."""

_ORDINARY = [kind for kind in Format if kind not in MEASURED]
ALLOWED = ", ".join(kind.name for kind in _ORDINARY)
"""The names of the formats that aren't in MEASURED, for error messages."""
EXTENSIONS = {extension: kind for kind in _ORDINARY for extension in kind.traits.extensions}
"""The same formats by file extension, in lower case and without the dot."""
OUTPUTS = {kind.label: kind for kind in Format if kind.is_written or kind.traits.is_cleaned}
"""The formats that a rendition can have, by their names in the step `format:`."""
LEAST_REDUCTION = 2
"""A JPEG with more pixels than the limit is decoded with sides that are at least this many times shorter."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Limits:
    """The operator's limits on a picture.

    Attributes:
        pixels: In one frame.
        total_pixels: In all frames together.
        result_bytes: The size of a rendition's file.
        takes_large_jpegs: An original JPEG may exceed `pixels`, if it can be decoded at a reduced size.
        takes_large_animations: An original may exceed `total_pixels`, because its frames are decoded one by one.
    """

    pixels: int = 65_000_000
    frames: int = 1000
    total_pixels: int = 200_000_000
    result_bytes: int = 104_857_600
    takes_large_jpegs: bool = False
    takes_large_animations: bool = False

    @property
    def baseline_jpeg_pixels(self) -> int:
        """The limit for a JPEG that is stored in one scan. At half its width and height, it is within `pixels`."""
        return self.pixels * LEAST_REDUCTION**2 if self.takes_large_jpegs else self.pixels

    def allows_original_total(self, pixels: int) -> bool:
        """Whether all frames of an original together may have so many pixels."""
        return self.takes_large_animations or pixels <= self.total_pixels


def opt_ins_of(*, svg: bool = True, **others: bool) -> frozenset[str]:
    """Returns the names of the OPT_INS that are on. SVG is on unless an upload ticket turns it off."""
    return frozenset(name for name, is_on in {"svg": svg, **others}.items() if is_on)
