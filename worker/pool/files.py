"""The files of one render.

The worker opens them, because a render process can't (see sandbox.py).
"""

import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from pathlib import Path
from typing import BinaryIO, NamedTuple, Self

from common.domain.processings.processing import MAX_MARKS
from worker.pool.last_picture import LastPicture

MAX_FILES = 3 + MAX_MARKS


class Files(NamedTuple):
    """The files that a render works with.

    `shared` has the pixels that the renditions of `source` begin from (see shared_decode.py), if there are any; it may
    be empty.

    `marks`: one for each of the processing's marks. `last`: only a render process has one.
    """

    source: BinaryIO
    target: BinaryIO
    shared: BinaryIO | None = None
    marks: Sequence[BinaryIO] = ()
    last: LastPicture | None = None

    @property
    def descriptors(self) -> list[int]:
        return [file.fileno() for file in (self.source, self.target, *self.marks, self.shared) if file]

    @classmethod
    def received(cls, descriptors: list[int], marks: int, closing: ExitStack, last: LastPicture) -> Self:
        """Opens the `descriptors` of another process's files, of which so many are marks."""
        source, *others = (closing.enter_context(os.fdopen(each, "rb")) for each in (descriptors[0], *descriptors[2:]))
        target = closing.enter_context(os.fdopen(descriptors[1], "wb"))
        return cls(source, target, others[marks] if len(others) > marks else None, others[:marks], last)

    def empty_target(self) -> None:
        """Drops what a render process has written.

        The next one then writes from the start.
        """
        os.lseek(self.target.fileno(), 0, os.SEEK_SET)
        os.ftruncate(self.target.fileno(), 0)

    def read_source(self) -> bytes:
        if self.last and self.last.document:
            return self.last.document.content
        return self.source.read(size_of(self.source))


def size_of(file: BinaryIO) -> int:
    """Returns the size in bytes, and goes to the start.

    The sandbox forbids glibc's `fstat`, which can also take a path.
    """
    size = file.seek(0, os.SEEK_END)
    file.seek(0)
    return size


def shared_beside(source: Path) -> Path:
    """Returns where `open_files` looks for the shared picture's pixels."""
    return source.with_name(f"{source.name}.pixels")


@contextmanager
def open_files(source: Path, target: Path, marks: Sequence[Path] = ()) -> Iterator[Files]:
    """For a render in this process, without the pool.

    Removes the target again if the body raises. Raises OSError.
    """
    shared = shared_beside(source)
    try:
        with (
            source.open("rb") as reading,
            shared.open("rb") if shared.exists() else nullcontext() as pixels,
            target.open("wb") as writing,
            ExitStack() as closing,
        ):
            yield Files(reading, writing, pixels, [closing.enter_context(mark.open("rb")) for mark in marks])
    except BaseException:
        target.unlink(missing_ok=True)
        raise
