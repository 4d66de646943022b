"""Finds the files to send."""

import stat
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from common.formats import sniff

# Enough to recognize every format.
HEAD_BYTES = 64


@dataclass(frozen=True, slots=True)
class Source:
    """A file to send. `place`: its name below the folder of the results. `is_named`: the user gave the file, not only its folder.
    `error`: why it can't be read, if that is known."""

    path: Path
    place: Path
    is_named: bool = False
    error: OSError | None = None

    def is_picture(self) -> bool:
        """Raises OSError."""
        # Opening a pipe would wait for a writer.
        if not stat.S_ISREG(self.path.stat().st_mode):
            return False
        with self.path.open("rb") as file:
            return sniff(file.read(HEAD_BYTES)) is not None


def find(given: Sequence[Path], out: Path) -> Iterator[Source]:
    """Yields the given files, and all files in the given folders. Follows links to folders.

    Leaves out `out`, and names that begin with a dot. With several folders, each keeps its own name."""
    are_several = len([path for path in given if path.is_dir()]) > 1
    for path in given:
        if path.is_dir():
            place = Path(path.resolve().name) if are_several else Path()
            yield from _below(path, place, {_identity(path), _identity(out)})
        else:
            yield Source(path, Path(path.name), is_named=True)


def _below(folder: Path, place: Path, passed: set[tuple[int, int] | None]) -> Iterator[Source]:
    """`passed`: folders that aren't entered, because a link may lead back to them."""
    try:
        names = sorted(path.name for path in folder.iterdir())
    except OSError as error:
        yield Source(folder, place, error=error)
        return
    for name in names:
        if name.startswith("."):
            continue
        path = folder / name
        if not path.is_dir():
            yield Source(path, place / name)
        elif (identity := _identity(path)) not in passed:
            yield from _below(path, place / name, passed | {identity})


def _identity(folder: Path) -> tuple[int, int] | None:
    try:
        found = folder.stat()
    except FileNotFoundError:
        return None
    return found.st_dev, found.st_ino
