"""The files of one render. The worker opens them, because a render process can't (see sandbox.py)."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import BinaryIO, NamedTuple


class Files(NamedTuple):
    """`shared` has the pixels that the renditions of `source` begin from (see shared.py). It is None or empty if there are none."""

    source: BinaryIO
    target: BinaryIO
    shared: BinaryIO | None = None

    def read_source(self) -> bytes:
        return self.source.read(size_of(self.source))


def size_of(file: BinaryIO) -> int:
    """Returns the size in bytes, and goes to the start. The sandbox forbids glibc's `fstat`, which can also take a path."""
    size = file.seek(0, os.SEEK_END)
    file.seek(0)
    return size


def shared_beside(source: Path) -> Path:
    """Returns where the shared picture's pixels lie."""
    return source.with_name(f"{source.name}.pixels")


@contextmanager
def open_files(source: Path, target: Path) -> Iterator[Files]:
    """Removes the target again if the body raises. Raises OSError."""
    shared = shared_beside(source)
    try:
        with (
            source.open("rb") as reading,
            shared.open("rb") if shared.exists() else nullcontext() as pixels,
            target.open("wb") as writing,
        ):
            yield Files(reading, writing, pixels)
    except BaseException:
        target.unlink(missing_ok=True)
        raise
