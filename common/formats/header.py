"""What the readers of all formats share: the header that they return, and safe access to a file's bytes.

Every number in a file is a claim until it is checked. A reader raises UnsupportedMedia or TooLarge and nothing else,
and it ends in bounded time: it may take MAX_STEPS steps, or more in a large file, each of which is half a microsecond
or so. What takes longer counts as several steps.
"""

import struct
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, Protocol, overload

from common.errors import TooLarge, UnsupportedMedia
from common.formats import Format, Limits, Size

# A GIF of 10 MiB has about 41,000 blocks. A TIFF may have as many strips as rows.
MAX_STEPS = 400_000
# Beyond 25 MB, steps grow with the file. This is enough for a PNG in chunks of 1 KiB.
_BYTES_A_STEP = 64
# A PNG may lack its last checksum and IEND: 12 bytes without pixels.
_MAX_WITHOUT_PIXELS = 12

Extent = tuple[int, int]
"""Where some bytes of the file begin, and where they end."""

Box = tuple[int, int, int, int]
"""Left, top, right and bottom in pixels."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Header:
    """What a file says about its picture, read without decoding pixels.

    `size` is the picture's as it is stored, before EXIF's `orientation` is applied. `loops` says how often an animation
    is shown; 0 means for ever. `has_metadata`: it may have texts or a date. Only `inspect` looks for that.

    Only `inspect` lists a TIFF's `page_sizes`. They are upright and as on paper, and (0, 0) for a page that can't be
    read. `pixel_sizes` are the same as the file stores them, and empty unless the first differs.
    """

    kind: Format
    size: Size
    orientation: int = 1
    frames: int = 1
    loops: int = 0
    page_sizes: tuple[Size, ...] = field(default=(), compare=False)
    pixel_sizes: tuple[Size, ...] = field(default=(), compare=False)
    has_metadata: bool = field(default=False, compare=False)

    @property
    def pages(self) -> int | None:
        return len(self.page_sizes) or None

    @property
    def upright_size(self) -> Size:
        return upright(self.size, self.orientation)


def upright(size: Size, orientation: int) -> Size:
    """Returns the size after the orientation is applied.

    With an orientation of 5 to 8, pictures are stored lying on their side.
    """
    return (size[1], size[0]) if orientation >= 5 else size


class Disposal(Enum):
    """What happens to a frame's rectangle when its time is over."""

    KEEP = 0
    CLEAR = 1
    RESTORE = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredFrame:
    """One frame of a GIF or PNG as it is stored, often only a part of the picture.

    `pixels`: where its coded pixels are.
    `replaces`: whether its pixels replace those below, even where they are transparent, instead of being drawn over
    them.
    """

    box: Box
    pixels: tuple[Extent, ...]
    duration_ms: int = 0
    disposal: Disposal = Disposal.KEEP
    replaces: bool = False


class Content(Protocol):
    """A file's bytes, which may be on disk.

    A slice is a copy.
    """

    def __len__(self) -> int: ...
    @overload
    def __getitem__(self, index: int, /) -> int: ...
    @overload
    def __getitem__(self, index: slice, /) -> bytes: ...


class FileBytes:
    """A file's bytes, the limits for its picture, and the errors that refuse it."""

    def __init__(self, kind: Format, content: Content, limits: Limits) -> None:
        self.kind = kind
        self.content = content
        """Direct access doesn't count as a step, so a reader has to limit its own work."""
        self.size = len(content)
        self.limits = limits
        self._steps_left = max(MAX_STEPS, self.size // _BYTES_A_STEP)

    def spend(self, steps: int = 1) -> None:
        """Counts work that grows with what the file claims, and raises UnsupportedMedia when it is too much.

        `byte`, `unpack` and `take` count as one step each.
        """
        self._steps_left -= steps
        if self._steps_left < 0:
            raise self.damaged("it has more parts than any honest file")

    def byte(self, at: int) -> int:
        """Returns one byte, in half the time that `unpack` takes.

        Raises UnsupportedMedia if the file is too short.
        """
        self.spend()
        if at >= self.size:
            raise self.cut_off()
        return self.content[at]

    def unpack(self, layout: str, at: int) -> tuple[Any, ...]:
        """Works like `struct.unpack_from`.

        Raises UnsupportedMedia if the file is too short.
        """
        return struct.unpack(layout, self.take(at, struct.calcsize(layout)))

    def take(self, at: int, length: int) -> bytes:
        """Returns a copy of some bytes.

        The caller has to limit the length.
        """
        self.spend()
        if at + length > self.size:
            raise self.cut_off()
        return self.content[at : at + length]

    def check_end(self, end: int) -> None:
        """Checks that compressed pixels end within the file.

        Raises UnsupportedMedia otherwise.

        The last few bytes may be missing: only a decoder knows whether they contain pixels.
        """
        if end > self.size + _MAX_WITHOUT_PIXELS:
            raise self.cut_off()

    def check_size(self, size: Size, max_pixels: int | None = None) -> None:
        """Checks that one frame of that size is within the limit.

        Raises TooLarge otherwise, and UnsupportedMedia if it has no pixels.

        Call this before anything whose time or memory depends on the size. `max_pixels` replaces the usual limit.
        """
        max_pixels = max_pixels or self.limits.pixels
        width, height = size
        if width < 1 or height < 1:
            raise self.damaged(f"it says that the picture has {width} × {height} pixels")
        if width * height > max_pixels:
            raise TooLarge(
                f"The picture has {width} × {height} pixels; {max_pixels} in all are allowed. Make it smaller."
            )

    def check_frames(self, size: Size, frames: int) -> None:
        """Checks the number of frames, and the pixels in all of them.

        Raises TooLarge if there are too many of either. Count all frames first, because the refusal names them.
        """
        width, height = size
        if frames > self.limits.frames:
            raise TooLarge(f"The {self.kind.name} has {frames} frames; {self.limits.frames} are allowed. Send fewer.")
        if not self.limits.allows_original_total(width * height * frames):
            raise TooLarge(
                f"The {self.kind.name} has {frames} frames of {width} × {height} pixels; "
                f"{self.limits.total_pixels} in all are "
                "allowed. Make it smaller, or send fewer frames."
            )

    def cut_off(self) -> UnsupportedMedia:
        return UnsupportedMedia(f"The {self.kind.name} file is cut off: its end is missing. Send the whole file.")

    def damaged(self, why: str) -> UnsupportedMedia:
        return UnsupportedMedia(
            f"The header of the {self.kind.name} file is damaged: {why}. Save the picture anew and send that."
        )

    def unsupported(self, what: str, instead: str) -> UnsupportedMedia:
        """For an intact file of a kind that the service doesn't decode.

        `instead`: what to save the picture as.
        """
        return UnsupportedMedia(
            f"The {self.kind.name} file uses {what}, which is not supported. Save it as {instead} and send that."
        )
