"""Opens the files that a render process reads and writes.

Small files are anonymous, and stay in memory.
"""

import os
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from common.ports.blob_store import IN_MEMORY_BYTES
from common.ports.renderer import ResultBuffer


def unnamed_file(expected_bytes: int = 0) -> BinaryIO:
    """Returns an empty file.

    It is in memory if it will be small and the system has memfd_create(2). Raises OSError.
    """
    if expected_bytes <= IN_MEMORY_BYTES and hasattr(os, "memfd_create"):
        return os.fdopen(os.memfd_create("picture"), "r+b")
    return tempfile.TemporaryFile()


@contextmanager
def open_source(content: Path | bytes) -> Iterator[BinaryIO]:
    """A render process can't change `content`: it gets a read-only file, or a copy for this render alone.

    Raises OSError.
    """
    if isinstance(content, Path):
        with content.open("rb") as file:
            yield file
    else:
        with unnamed_file() as file:
            file.write(content)
            file.seek(0)
            yield file


@contextmanager
def open_target(target: Path | ResultBuffer) -> Iterator[BinaryIO]:
    """Removes the target again if the body raises.

    Raises OSError.
    """
    try:
        with target.open("w+b") if isinstance(target, Path) else unnamed_file() as file:
            yield file
    except BaseException:
        if isinstance(target, Path):
            target.unlink(missing_ok=True)
        raise


def read_only(file: BinaryIO) -> BinaryIO:
    """Opens an unnamed file again, so that render processes can only read it.

    Other systems than Linux can't do that, but they have no sandbox either. Raises OSError.
    """
    if sys.platform == "linux":
        return Path(f"/proc/self/fd/{file.fileno()}").open("rb")
    return os.fdopen(os.dup(file.fileno()), "rb")
