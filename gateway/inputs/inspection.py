"""Checks an upload's header: its format and size, before the upload is accepted."""

import mmap
from pathlib import Path

from common.errors import UnsupportedMedia
from common.formats import Limits
from common.formats.header import Header
from common.formats.reading import read_header


def inspect(path: Path, limits: Limits) -> Header:
    """Returns what the picture is. Raises UnsupportedMedia or TooLarge. Blocks, so call it in a thread."""
    with path.open("rb") as file:
        if not path.stat().st_size:
            raise UnsupportedMedia("The file is empty. Send the whole picture.")
        with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
            found = read_header(content, limits)
    # Without what decoders need, which can take megabytes while the upload waits.
    return Header(kind=found.kind, size=found.size, orientation=found.orientation, frames=found.frames, loops=found.loops)
