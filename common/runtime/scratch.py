"""A process's own folder for temporary files, which is replaced if a cleaner removes it."""

import fcntl
import os
import shutil
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TextIO

PREFIX = "image-processor-"
LOCK = "lock"
# Each folder with its lock, the innermost last. Like `tempfile.tempdir`, they belong to the whole process.
_folders: list[tuple[Path, TextIO]] = []
_restoring = threading.Lock()


@contextmanager
def scratch_folder() -> Iterator[Path]:
    """Makes Python put its temporary files into a new folder.

    If the process is killed, the next one to start removes it.

    The process holds a lock on a file in it, so others know that it is alive.
    """
    parent = Path(tempfile.gettempdir())
    _remove_dead(parent)
    _folders.append(_locked_folder(parent))
    before = tempfile.tempdir
    tempfile.tempdir = str(_folders[-1][0])
    try:
        yield _folders[-1][0]
    finally:
        tempfile.tempdir = before
        folder, lock = _folders.pop()
        with lock:
            shutil.rmtree(folder, ignore_errors=True)


def restore_scratch_folder() -> None:
    """Replaces the scratch folder, if the process has one and a cleaner has removed or emptied it.

    Raises OSError.

    The new folder has a new name, because another user may have taken the old one.
    """
    with _restoring:
        if not _folders:
            return
        folder, lock = _folders[-1]
        with suppress(OSError):
            if os.path.samestat(os.lstat(lock.name), os.fstat(lock.fileno())):
                return
        folder.parent.mkdir(0o700, parents=True, exist_ok=True)
        _folders[-1] = _locked_folder(folder.parent)
        tempfile.tempdir = str(_folders[-1][0])
        lock.close()


def _locked_folder(parent: Path) -> tuple[Path, TextIO]:
    """Tries again if another process removed the folder before it was locked."""
    while True:
        folder = Path(tempfile.mkdtemp(prefix=PREFIX, dir=parent))
        lock = (folder / LOCK).open("w", encoding="utf-8")
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (folder / LOCK).exists():
            return folder, lock
        lock.close()


def _remove_dead(parent: Path) -> None:
    for lock in parent.glob(f"{PREFIX}*/{LOCK}"):
        # This fails if the folder's process is alive, or if it belongs to another user.
        with suppress(OSError), lock.open(encoding="utf-8") as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            shutil.rmtree(lock.parent, ignore_errors=True)
