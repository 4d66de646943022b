"""An origin in a local folder.

A file is read in *pieces*. Each piece takes one call in a thread, which opens and closes the file itself. So a small
file takes one call, and a caller whose time is up leaves nothing open, even if a network drive hangs.

A file's *validator* consists of its modification time and its size. It is compared after each piece, so that a caller
never gets a mixture of two versions. `folder_root.py` decides which files may be opened.
"""

import hashlib
import os
import sys
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection
from contextlib import aclosing, asynccontextmanager, suppress
from email.utils import formatdate
from functools import partial
from io import FileIO
from pathlib import Path
from typing import NamedTuple

from common.adapters.origins import silence_limit, time_limit
from common.adapters.origins.folder_root import FolderRoot
from common.adapters.threads import Threads
from common.errors import ImageNotFound, OriginFailed, OriginRefused
from common.ports.origin import FilePart, LocalFile, OriginFile, PartRequest

PIECE_BYTES = 1024 * 1024
# Each origin has threads of its own, so that a drive that hangs doesn't delay the other origins.
THREADS = 8


class _Piece(NamedTuple):
    """Some bytes of a file, with the validator and the size of the whole file."""

    validator: str
    file_bytes: int
    content: bytes


class FolderOrigin:
    """Implements the port `LocalOrigin`. The files in the `excluded_folders` count as missing.

    So do ignored files, unless the only reason is one of the `dot_folders`.
    """

    def __init__(
        self,
        root: Path,
        time_limit_seconds: float,
        excluded_folders: Collection[Path] = (),
        dot_folders: Collection[str] = (),
    ) -> None:
        self._root = FolderRoot(root, excluded_folders, dot_folders)
        self._time_limit_seconds = time_limit_seconds
        self._threads = Threads(THREADS, "folder")

    async def close(self) -> None:
        self._threads.close()

    @asynccontextmanager
    async def open(self, path: str, validator: str = "", target: str = "") -> AsyncIterator[OriginFile | None]:
        """Yields the whole file, or None if the file still has this `validator`. A folder ignores `target`."""
        async with time_limit(self._time_limit_seconds):
            first_piece = await self._in_thread(self._read_piece, path, 0, validator)
            if first_piece.validator == validator:
                yield None
                return
            async with aclosing(self._file_chunks(path, first_piece)) as chunks:
                yield OriginFile(first_piece.validator, first_piece.file_bytes, chunks)

    @asynccontextmanager
    async def open_part(self, request: PartRequest) -> AsyncIterator[FilePart]:
        """Yields the requested range of a file, or the whole file if the range lies beyond its end."""
        # This file stays open, so that a long download ends with the bytes it began with, even if the file is replaced.
        async with silence_limit(self._time_limit_seconds):
            file, status = await self._in_thread(self._root.open_if_allowed, request.path, request.allows)

        with file:
            part = _satisfiable_range(request, status.st_size)
            offsets = range(status.st_size) if part is None else part
            async with aclosing(self._part_chunks(file, status, offsets, request.piece_bytes)) as chunks:
                yield FilePart(
                    etag=f'"{_validator(status)}"',
                    last_modified=_last_modified(status),
                    file_bytes=status.st_size,
                    part=part,
                    has_ranges=True,
                    chunks=chunks,
                )

    @asynccontextmanager
    async def in_place(self, path: str) -> AsyncIterator[LocalFile]:
        """Yields a path for reading the file without a copy. Raises OriginFailed if the file changes meanwhile."""
        async with time_limit(self._time_limit_seconds):
            # After a timeout the thread may still open the file. The garbage collector then closes that file.
            file, local_file = await self._in_thread(self._root.use_file, path, self._duplicate_file)

        with file:
            yield local_file
            # The file is open and was read just now, so `fstat` is unlikely to block and needs no thread.
            if _validator(os.fstat(file.fileno())) != local_file.validator:
                raise _file_changed()

    async def sha256_of(self, file: LocalFile) -> str:
        async with time_limit(self._time_limit_seconds):
            return await self._in_thread(_sha256_of, file.path)

    async def resolve(self, path: str) -> str:
        async with time_limit(self._time_limit_seconds):
            return await self._in_thread(self._root.resolve, path)

    async def has_folder(self, path: str) -> bool:
        with suppress(OriginFailed):
            async with time_limit(self._time_limit_seconds):
                return await self._in_thread(self._root.has_folder, path)
        return False

    async def check(self) -> None:
        async with time_limit(self._time_limit_seconds):
            await self._in_thread(self._root.check_not_empty)

    async def _file_chunks(self, path: str, first_piece: _Piece) -> AsyncGenerator[bytes]:
        """Yields a whole file, whose first piece is read already."""
        yield first_piece.content
        for offset in range(PIECE_BYTES, first_piece.file_bytes, PIECE_BYTES):
            try:
                piece = await self._in_thread(self._read_piece, path, offset)
            except ImageNotFound:
                raise _file_changed() from None
            if piece.validator != first_piece.validator:
                raise _file_changed()
            yield piece.content

    async def _part_chunks(
        self, file: FileIO, status: os.stat_result, part: range, piece_bytes: int
    ) -> AsyncGenerator[bytes]:
        """Yields a range of an open file."""

        def read(offset: int) -> bytes:
            size_bytes = min(piece_bytes, part.stop - offset)
            return _read_unchanged(file.fileno(), offset, size_bytes, _validator(status))

        for offset in part[::piece_bytes]:
            async with silence_limit(self._time_limit_seconds):
                content = await self._in_thread(read, offset)
            yield content

    async def _in_thread[T](self, call: Callable[..., T], *arguments: object) -> T:
        """Runs a blocking call, and translates its OSError into the port's errors."""
        try:
            return await self._threads.start(partial(call, *arguments))
        except OSError as error:
            reason = f"cannot read in the folder {self._root.path}: {error.strerror}"
            if isinstance(error, PermissionError):
                raise OriginRefused("denied", reason) from error
            raise OriginFailed(reason) from error

    def _read_piece(self, path: str, offset: int, known_validator: str = "") -> _Piece:
        """Opens a file and reads one piece. The piece is empty if the file still has the known validator."""

        def read(descriptor: int, _found_path: str) -> _Piece:
            status = os.fstat(descriptor)
            validator = _validator(status)
            if validator == known_validator:
                return _Piece(validator, status.st_size, b"")
            size_bytes = min(PIECE_BYTES, status.st_size - offset)
            return _Piece(validator, status.st_size, _read_unchanged(descriptor, offset, size_bytes, validator))

        return self._root.use_file(path, read)

    def _duplicate_file(self, descriptor: int, path: str) -> tuple[FileIO, LocalFile]:
        """Duplicates a descriptor, and returns the new file with a path by which it can be opened again."""
        validator = _validator(os.fstat(descriptor))
        file = FileIO(os.dup(descriptor))
        if sys.platform == "linux":
            local_path = Path(f"/proc/self/fd/{file.fileno()}")
        else:
            # Other systems can't reopen a file by its descriptor. They don't sandbox the reader either, so the reader
            # can open the file's ordinary path.
            local_path = (self._root.path / path).resolve()
        return file, LocalFile(local_path, validator)


def _satisfiable_range(request: PartRequest, file_bytes: int) -> range | None:
    """Returns the requested range, or None for the whole file. A range beyond the file's end gives None too."""
    if request.part is None:
        return None
    part = request.part.within(file_bytes)
    return part if len(part) > 0 else None


def _read_unchanged(descriptor: int, offset: int, size_bytes: int, validator: str) -> bytes:
    """Reads exactly `size_bytes`. Raises OriginFailed if the file ends earlier, or no longer has the validator."""
    content = b""
    while len(content) < size_bytes:
        more = os.pread(descriptor, size_bytes - len(content), offset + len(content))
        if not more:
            raise _file_changed()
        content += more

    if _validator(os.fstat(descriptor)) != validator:
        raise _file_changed()
    return content


def _sha256_of(path: Path) -> str:
    with path.open("rb", buffering=0) as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _validator(status: os.stat_result) -> str:
    # The inode is left out, because it differs between gateways that each have a copy of the folder.
    return f"{status.st_mtime_ns:x}-{status.st_size:x}"


def _last_modified(status: os.stat_result) -> str:
    """Returns the file's HTTP date, or an empty string if the file was changed within the last second.

    An HTTP date has whole seconds. A further change within the same second would get the same date, and clients would
    take their outdated file for the current version.
    """
    if status.st_mtime + 1 >= time.time():
        return ""
    return formatdate(status.st_mtime, usegmt=True)


def _file_changed() -> OriginFailed:
    return OriginFailed("the file changed while it was read")
