"""Lists the files of a folder in order, within a few megabytes of memory, however many they are.

All calls block.
"""

import heapq
import os
import tempfile
from collections.abc import Generator, Iterator
from itertools import islice

from common.runtime.scratch import restore_scratch_folder

# Sorting holds the interpreter's lock, so a million names at once would stall every request.
SORTED_AT_ONCE = 10_000
READ_BYTES = 4096


def sorted_files(folder: str) -> Generator[str]:
    """Yields the files' paths within the folder, in the order of their bytes.

    Follows no link to a folder.

    A large folder is sorted in runs, which wait in a temporary file.
    """
    names = _files_in(os.fsencode(folder), b"")
    run = sorted(islice(names, SORTED_AT_ONCE))
    if len(run) < SORTED_AT_ONCE:
        yield from map(os.fsdecode, run)
        return
    restore_scratch_folder()
    with tempfile.TemporaryFile() as file:
        runs = []
        while run:
            start = file.tell()
            file.write(b"\0".join(run) + b"\0")
            runs.append(_read_run(file.fileno(), start, file.tell()))
            run = sorted(islice(names, SORTED_AT_ONCE))
        file.flush()
        yield from map(os.fsdecode, heapq.merge(*runs))


def has_files(folder: str, except_in: str) -> bool:
    """Returns whether the folder has a file outside its subfolder `except_in`."""
    skipped = os.fsencode(f"{except_in}/")
    return any(not name.startswith(skipped) for name in _files_in(os.fsencode(folder), b""))


def _files_in(folder: bytes, prefix: bytes) -> Iterator[bytes]:
    try:
        entries = os.scandir(folder)
    except FileNotFoundError, NotADirectoryError, PermissionError:
        return  # a delete has just emptied it, or it is somebody else's, such as lost+found
    with entries:
        for entry in entries:
            if not entry.is_dir():
                yield prefix + entry.name
            elif not entry.is_symlink():
                yield from _files_in(entry.path, prefix + entry.name + b"/")


def _read_run(handle: int, start: int, end: int) -> Iterator[bytes]:
    rest = b""
    for offset in range(start, end, READ_BYTES):
        *names, rest = (rest + os.pread(handle, min(READ_BYTES, end - offset), offset)).split(b"\0")
        yield from names
