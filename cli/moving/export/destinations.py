"""Where an export puts its files: a folder or a bucket.

Both destinations have the same methods, and in both a file appears whole or not at all. Paths are relative to the
export, and `scratch` is a local folder for files that aren't complete yet. A file's *fingerprint* is a cheap substitute
for its checksum: its size, and in a folder its time of modification too.
"""

import asyncio
import errno
import fcntl
import shutil
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING
from uuid import uuid4

from cli.messages import WrongUsage
from cli.moving.importing.exports.manifest import Line, follows_link, sha256_of, stays_inside
from cli.moving.refused_names import detecting_refused_name
from common.runtime.disk import flush_to_disk

if TYPE_CHECKING:
    from cli.moving.export.bucket_destination import BucketDestination

SCRATCH = ".image-processor-export"
# The errors by which file systems refuse a file's name.
_BAD_NAME_ERRNOS = (errno.ENOTDIR, errno.ENAMETOOLONG, errno.EINVAL, errno.EILSEQ)


@dataclass(frozen=True, slots=True)
class FolderDestination:
    """A local folder.

    `root` is its resolved path, and `scratch` is within it, so that files can be renamed into place.
    """

    root: Path
    scratch: Path

    async def read(self, name: str) -> Path | None:
        """Returns the local path of a bookkeeping file, such as the manifest, or None if it doesn't exist."""
        return self.root / name if (self.root / name).exists() else None

    async def remove(self, name: str) -> None:
        """Deletes a bookkeeping file, if it exists."""
        (self.root / name).unlink(missing_ok=True)

    async def fingerprint(self, path: str) -> str:
        """Returns a text that changes with the file, or an empty text if there is no file.

        Raises OSError if no file can be written at this path, as when it is a folder or leads through a symbolic link.
        """
        file = self.root / path
        if follows_link(self.root, path) or (file.exists() and not file.is_file()):
            raise FileExistsError(path)
        try:
            file_stat = file.stat()
        except FileNotFoundError:
            return ""
        return f"{file_stat.st_size} {file_stat.st_mtime_ns}"

    async def sha256(self, path: str) -> str:
        return await asyncio.to_thread(sha256_of, self.root / path)

    async def put(self, path: str, file: Path, content_type: str) -> str:
        """Moves a file from `scratch` to `path`, and returns its fingerprint."""
        with file.open("r+b") as opened:
            await asyncio.to_thread(flush_to_disk, opened.fileno())
        with detecting_refused_name(file):
            (self.root / path).parent.mkdir(parents=True, exist_ok=True)
            file.replace(self.root / path)  # noqa: ASYNC240 - a thread could rename it after the run was stopped
        return await self.fingerprint(path)

    async def copy(self, source: str, path: str, content_type: str) -> None:
        """Copies a file within the export."""
        duplicate = self.scratch / uuid4().hex
        await asyncio.to_thread(shutil.copyfile, self.root / source, duplicate)
        await self.put(path, duplicate, content_type)


type Destination = FolderDestination | BucketDestination


@asynccontextmanager
async def open_destination(location: str, addressing_style: str) -> AsyncIterator[Destination]:
    """Opens the folder or the bucket that the user has named.

    Raises WrongUsage and OSError.
    """
    with ExitStack() as stack:
        if location.lower().startswith("s3://"):
            # These import all ports, which an export to a folder doesn't need.
            from cli.moving.export.bucket_destination import BucketDestination
            from cli.moving.importing.sources.bucket_source import open_bucket

            async with open_bucket(
                location, exclude=(), max_bytes=0, opt_ins=frozenset(), addressing_style=addressing_style
            ) as folder:
                yield BucketDestination(folder, Path(stack.enter_context(TemporaryDirectory())))
        elif "://" in location:
            raise WrongUsage(f"{location!r} is not a folder or s3://BUCKET/PREFIX")
        else:
            yield _locked_folder(location, stack)


def _locked_folder(location: str, stack: ExitStack) -> FolderDestination:
    """Opens a folder, and keeps other exports out of it until `stack` closes."""
    root = Path(location).resolve()
    if follows_link(root, f"{SCRATCH}/lock"):
        raise WrongUsage(f"{root / SCRATCH} has a symbolic link; remove it")
    scratch = root / SCRATCH / "parts"
    scratch.parent.mkdir(parents=True, exist_ok=True)
    lock_file = stack.enter_context((scratch.parent / "lock").open("ab"))
    try:
        fcntl.flock(lock_file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        raise WrongUsage(f"another export is writing to {location}; wait until it has ended") from None
    stack.callback(shutil.rmtree, scratch.parent, ignore_errors=True)
    shutil.rmtree(scratch, ignore_errors=True)  # A run that was killed leaves this folder.
    scratch.mkdir()
    return FolderDestination(root, scratch)


async def has_file(destination: Destination, line: Line) -> bool:
    """Returns whether the destination has the line's file, with the line's checksum."""
    if not stays_inside(line.path) or not await destination.fingerprint(line.path):
        return False
    return await destination.sha256(line.path) == line.sha256


@contextmanager
def skipping_bad_name() -> Iterator[None]:
    """Suppresses the errors by which a destination refuses a path, so that the caller can try its next path."""
    try:
        yield
    except OSError as error:
        if not isinstance(error, FileExistsError) and error.errno not in _BAD_NAME_ERRNOS:
            raise
