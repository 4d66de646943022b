"""Objects in a folder: one file an object, one folder a bucket.

For one machine; several processes may share the folder.

`put` writes a new file beside the buckets, makes sure that it is on the disk if it has to be durable, and moves it into
place. Meanwhile it holds a lock on the file. So the next start can tell the files of killed processes from those that
are still being written, and removes them.
Keys come from this program itself, so a key that would leave its bucket raises ValueError. Paths are strings here,
because pathlib takes longer than the system calls.
"""

import errno
import fcntl
import hashlib
import os
import shutil
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator, Sequence
from contextlib import aclosing, asynccontextmanager, closing, contextmanager, nullcontext, suppress
from functools import partial
from io import BufferedWriter, FileIO
from itertools import islice
from pathlib import Path
from typing import BinaryIO
from uuid import uuid4

from common.adapters.files.listing import sorted_files
from common.adapters.files.owner_hash import read_owner_hash, write_owner_hash
from common.adapters.threads import THREADS, Threads, wait_to_end
from common.errors import DISK_FULL, BlobNotFound, Full, StoreFault, Unavailable
from common.ports.blob_store import CHUNK_BYTES, Blob, Bucket, Head, UploadLink
from common.ports.store_slots import SlottedStore, no_slot, transfers, transfers_while_open
from common.runtime.disk import flush_to_disk

# The file with a random id that a server's data folder shares with its backups.
BACKUP_ID = "backup.id"
ABSENT = (FileNotFoundError, NotADirectoryError, IsADirectoryError)
# These errors say nothing about a file.
EXHAUSTED = (errno.EMFILE, errno.ENFILE, errno.ENOMEM)
# A delete removes folders that it has emptied, perhaps just when a put needs them. That doesn't happen so often in a
# row.
MOVE_ATTEMPTS = 100
# Space for an ordinary upload and its result. A larger file that doesn't fit is refused by itself.
LEAST_FREE_BYTES = 32 * 1024 * 1024
FETCHED_BYTES = 256 * 1024
LISTED_AT_ONCE = 1000
# Deleted objects wait in this folder while a backup runs.
HELD = ".held"


class FileBlobStore(SlottedStore):
    def __init__(self, root: Path) -> None:
        self._root = root.absolute()
        self._has_buckets = False
        self._incoming = f"{self._root}/.incoming"
        self._threads = Threads(THREADS, "files")
        # If the folder can't be used, `check` says so. The program starts all the same.
        with suppress(OSError):
            _remove_leftovers(Path(self._incoming))

    @transfers
    async def put(
        self,
        bucket: Bucket,
        key: str,
        source: Path | bytes,
        content_type: str,
        *,
        durable: bool = True,
        owner_hash: str = "",
    ) -> None:
        # The row has the content type, so the file doesn't need it.
        target = self._path_of(bucket, key)
        await self._call(
            lambda: self._write(
                source if isinstance(source, bytes) else source.open("rb"), target, owner_hash, durable=durable
            )
        )

    @transfers
    async def owner_hash(self, bucket: Bucket, key: str) -> str:
        def read() -> str:
            with self._opened(bucket, key, None)[0] as file:
                return read_owner_hash(file.fileno())

        return await self._call(read)

    @transfers
    async def sync(self, bucket: Bucket, key: str) -> None:
        def flush() -> None:
            with self._opened(bucket, key, None)[0] as file:
                flush_to_disk(file.fileno())
            self._sync_folders(self._path_of(bucket, key))

        await self._call(flush)

    @transfers
    async def copy(self, bucket: Bucket, source_key: str, key: str, content_type: str, *, owner_hash: str = "") -> None:
        target = self._path_of(bucket, key)
        await self._call(
            lambda: self._write(self._opened(bucket, source_key, None)[0], target, owner_hash, durable=True)
        )

    @transfers
    async def fetch(self, bucket: Bucket, key: str, target: Path) -> str:
        def copy() -> str:
            (origin, _), digest = self._opened(bucket, key, None), hashlib.sha256()
            with origin, target.open("wb", CHUNK_BYTES) as file:
                while chunk := origin.read(FETCHED_BYTES):
                    digest.update(chunk)
                    file.write(chunk)
            return digest.hexdigest()

        return await self._call(copy)

    @transfers_while_open
    @asynccontextmanager
    async def open(
        self, bucket: Bucket, key: str, part: range | None = None, read_bytes: int = CHUNK_BYTES
    ) -> AsyncIterator[Blob]:
        # A list, because a caller that is cancelled doesn't get the result, but still has to close the object.
        opened: list[BinaryIO] = []

        def begin() -> int:
            origin, size = self._opened(bucket, key, part)
            opened.append(origin)
            return size

        try:
            whole_bytes = await self._call(begin)
            size = len(part) if part else whole_bytes
            async with aclosing(self._chunks(opened[0], size, read_bytes)) as chunks:
                yield Blob(size_bytes=size, chunks=chunks, whole_bytes=whole_bytes)
        finally:
            for origin in opened:
                origin.close()

    @transfers
    async def delete(self, bucket: Bucket, key: str) -> None:
        target = Path(self._path_of(bucket, key))

        def remove() -> None:
            try:
                if not _hold_for_backup(self._root, target):
                    target.unlink()
            except ABSENT:
                return
            _sync(target.parent)
            with suppress(OSError):
                for folder in target.relative_to(self._root / bucket).parents[:-1]:
                    (self._root / bucket / folder).rmdir()

        await self._call(remove)

    @no_slot
    async def keys(self, bucket: Bucket, folder: str = "") -> AsyncGenerator[str]:
        root = self._root / bucket
        may_be_new = bool(folder) and not self._has_buckets
        # Perhaps the store isn't mounted. A new one has originals before it has results.
        await self._call(lambda: (may_be_new and (self._root / Bucket.RAW).is_dir()) or root.stat())
        top, prefix = (self._path_of(bucket, folder), f"{folder}/") if folder else (str(root), "")
        with closing(sorted_files(top)) as names:
            while batch := await self._call(lambda: list(islice(names, LISTED_AT_ONCE))):
                for name in batch:
                    yield prefix + name

    @no_slot
    def link(self, bucket: Bucket, key: str, content_type: str, disposition: str) -> str | None:
        return None

    @no_slot
    def upload_link(
        self, bucket: Bucket, key: str, size_bytes: int, sha256: str, seconds: int, content_type: str = ""
    ) -> UploadLink | None:
        return None

    @no_slot
    def upload_origin(self, bucket: Bucket) -> str | None:
        return None

    @transfers
    async def read(self, bucket: Bucket, key: str, max_bytes: int) -> bytes:
        return (await self.head(bucket, key, max_bytes)).content

    @transfers
    async def head(self, bucket: Bucket, key: str, count: int, *, with_sha256: bool = False) -> Head:
        def read() -> Head:
            file, size_bytes = self._opened(bucket, key, None)
            with file:
                return Head(_read(file, min(count, size_bytes)), size_bytes)

        return await self._call(read)

    @transfers
    async def allow_uploads_from(self, bucket: Bucket, origins: Sequence[str]) -> None:
        """There are no upload links."""

    @no_slot
    async def check(self) -> None:
        def try_out() -> None:
            for bucket in Bucket:
                if self._has_buckets:
                    (self._root / bucket).stat()  # making it again would hide that the folder isn't mounted
                else:
                    (self._root / bucket).mkdir(parents=True, exist_ok=True)
            self._has_buckets = True
            with self._new_file() as (file, _):
                file.write(b"writable")
            free = shutil.disk_usage(self._root).free
            if free < LEAST_FREE_BYTES:
                raise OSError(errno.ENOSPC, f"{free} bytes free")

        await self._call(try_out)

    @no_slot
    def check_free_space(self) -> None:
        """Does nothing: ReservingBlobStore watches the disk."""

    @no_slot
    def write_fault(self) -> str | None:
        return None

    @transfers
    async def is_shared(self, *, refresh: bool = False) -> bool:
        return False

    @transfers
    async def deletion_hold(self) -> None:
        return None

    @transfers
    async def renew_sign(self) -> None:
        return None

    def _path_of(self, bucket: Bucket, key: str) -> str:
        parts = [part for part in key.split("/") if part not in ("", ".")]
        if not parts or key.startswith("/") or ".." in parts or "\0" in key:
            raise ValueError(f"not a key: {key!r}")
        return "/".join([str(self._root), bucket, *parts])

    def _opened(self, bucket: Bucket, key: str, part: range | None) -> tuple[BinaryIO, int]:
        try:
            file = FileIO(self._path_of(bucket, key))
        except ABSENT:
            if (self._root / bucket).is_dir():
                raise BlobNotFound("The object store has no such object.") from None
            # Perhaps the folder isn't mounted, which doesn't mean that the object is lost.
            raise
        if part:
            file.seek(part.start)
        return file, os.fstat(file.fileno()).st_size

    async def _chunks(self, origin: BinaryIO, size: int, read_bytes: int) -> AsyncGenerator[bytes]:
        while size:
            read = await self._call(partial(origin.read, min(read_bytes, size)))
            if not read:
                raise Unavailable("object store", f"an object ended {size} bytes early")
            size -= len(read)
            for start in range(0, len(read), CHUNK_BYTES):
                yield read[start : start + CHUNK_BYTES]

    def _write(self, origin: BinaryIO | bytes, target: str, owner_hash: str, *, durable: bool) -> None:
        with nullcontext() if isinstance(origin, bytes) else origin, self._new_file() as (file, path):
            if isinstance(origin, bytes):
                file.write(origin)
            else:
                shutil.copyfileobj(origin, file, CHUNK_BYTES)
            file.flush()
            if owner_hash:
                write_owner_hash(file.fileno(), owner_hash)
            if not durable:
                # A hard link never replaces a file, which may be durable already. If it fails, the slow way is always
                # right.
                with suppress(OSError):
                    _place(os.link, path, target)
                    return
            flush_to_disk(file.fileno())
            _place(os.replace, path, target)
        self._sync_folders(target)

    @contextmanager
    def _new_file(self) -> Iterator[tuple[BinaryIO, str]]:
        """Yields a new, locked file in the same file system as the buckets.

        Removes its name at the end.
        """
        path = f"{self._incoming}/{uuid4().hex}"
        try:
            created = FileIO(path, "x")
        except FileNotFoundError:
            Path(self._incoming).mkdir(parents=True, exist_ok=True)
            created = FileIO(path, "x")
        try:
            with BufferedWriter(created) as file:
                fcntl.flock(file, fcntl.LOCK_EX)
                yield file, path
        finally:
            with suppress(FileNotFoundError):
                os.unlink(path)  # noqa: PTH108

    def _sync_folders(self, target: str) -> None:
        # All folders up to the root, because another put may have made one of them without syncing it.
        for folder in Path(target).parents:
            _sync(folder)
            if folder == self._root:
                break

    async def _call[T](self, call: Callable[[], T]) -> T:
        """Runs the call in a thread, and translates the system's errors."""
        try:
            return await wait_to_end(self._threads.start(call))
        except OSError as error:
            kind = Full if error.errno in DISK_FULL else Unavailable if error.errno in EXHAUSTED else StoreFault
            raise kind("object store", f"{type(error).__name__}: {error}") from error


@contextmanager
def holding_deleted(root: Path) -> Iterator[None]:
    """Keeps the objects that any process deletes during the block, for `open_held`.

    Waits for the end of another such block.
    """
    root.mkdir(exist_ok=True)
    with _descriptor_of(root) as handle:
        fcntl.flock(handle, fcntl.LOCK_EX)
        (root / HELD).mkdir(exist_ok=True)
        try:
            if os.geteuid() == 0:
                os.chown(root / HELD, root.stat().st_uid, -1)
            yield
        finally:
            shutil.rmtree(root / HELD, ignore_errors=True)


def open_held(root: Path, bucket: Bucket, key: str) -> BinaryIO:
    """Opens an object, even if it was deleted within `holding_deleted`.

    Raises OSError.
    """
    path = root / bucket / key
    try:
        return path.open("rb")
    except FileNotFoundError:
        return _held_path(root, path).open("rb")


def _hold_for_backup(root: Path, path: Path) -> bool:
    """Moves the file aside if a backup is running, and returns whether it did."""
    if not (root / HELD).exists():
        return False
    try:
        with _descriptor_of(root) as handle:
            fcntl.flock(handle, fcntl.LOCK_SH | fcntl.LOCK_NB)
            shutil.rmtree(root / HELD, ignore_errors=True)  # the backup was killed
    except BlockingIOError:
        # If the disk is full, deleting matters more. The backup then reports the object as lost.
        with suppress(OSError):
            path.rename(_held_path(root, path))
            return True
    return False


def _held_path(root: Path, path: Path) -> Path:
    return root / HELD / "_".join(path.relative_to(root).parts)


@contextmanager
def _descriptor_of(folder: Path) -> Iterator[int]:
    handle = os.open(folder, os.O_RDONLY)
    try:
        yield handle
    finally:
        os.close(handle)


def _place(move: Callable[[str, str], None], path: str, target: str) -> None:
    """Gives the file its name, and makes the folders that are missing."""
    for _ in range(MOVE_ATTEMPTS):
        with suppress(FileNotFoundError):
            return move(path, target)
        # mkdir raises FileExistsError if the folder existed, and was gone when it looked again.
        with suppress(FileNotFoundError, FileExistsError):
            os.makedirs(target.rpartition("/")[0], exist_ok=True)  # noqa: PTH103
    return move(path, target)


def _read(file: BinaryIO, count: int) -> bytes:
    """An unbuffered file may return less than it has."""
    content = file.read(count)
    while len(content) < count and (more := file.read(count - len(content))):
        content += more
    return content


def _sync(folder: Path) -> None:
    """Makes sure that the folder's list of names is on the disk."""
    with suppress(FileNotFoundError), _descriptor_of(folder) as handle:  # a delete may just have emptied it
        flush_to_disk(handle)


def _remove_leftovers(incoming: Path) -> None:
    for path in incoming.iterdir():
        # This fails if the file's writer is alive, or if the file is gone.
        with suppress(OSError), path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            path.unlink()
