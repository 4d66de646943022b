"""Tells a server's data folder from a copy of it, which must delete nothing in their common bucket.

`backup` and `transfer` leave a file that says so. Any other copy is known by its *place*: the inode number of its
database, which survives a restart and a rename, but not `cp` or `rsync`. A snapshot of the disk keeps it too.

All functions may raise OSError.
"""

from pathlib import Path

from common.runtime.disk import write_durably

# The names of the two files in the folder.
SHARED_BUCKET = "bucket-is-shared"
PLACE = "database-inode"
_SHARED = (
    b"Another installation may use this folder's bucket, so nothing is deleted there. "
    b"See `image-processor claim-bucket`.\n"
)


def is_copy(folder: Path) -> bool:
    """Returns whether another installation may need the folder's bucket."""
    if (folder / SHARED_BUCKET).exists():
        return True
    return (folder / PLACE).exists() and (folder / PLACE).read_bytes() != _place_of(folder)


def mark_as_copy(folder: Path) -> None:
    write_durably(folder / SHARED_BUCKET, _SHARED)


def note_first_place(folder: Path) -> None:
    """Records the folder's place, unless it has one."""
    if not (folder / PLACE).exists():
        _record_place(folder)


def mark_as_original(folder: Path) -> None:
    _record_place(folder)
    (folder / SHARED_BUCKET).unlink(missing_ok=True)


def _record_place(folder: Path) -> None:
    write_durably(folder / PLACE, _place_of(folder))


def _place_of(folder: Path) -> bytes:
    return str((folder / "images.db").stat().st_ino).encode()
