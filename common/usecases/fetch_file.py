"""Fetch the file of an image or a watermark from the store, and check that it is unchanged."""

import asyncio
import hashlib
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from uuid import UUID, uuid4
from weakref import WeakValueDictionary

from common.domain.images.image import Original, RawObject, Upload
from common.domain.images.rendition import FailureCode, Rendition
from common.domain.processings.processing import parse
from common.errors import DISK_FULL, Archived, BlobNotFound, Full, PictureRefused, RenderInterrupted, Unreadable
from common.ports import Ports
from common.ports.blob_store import IN_MEMORY_BYTES, Bucket
from common.runtime.scratch import restore_scratch_folder
from common.usecases.read_object import read_object

# A worker keeps this many files of marks in its memory, and this many bytes. The latest one stays whatever its size.
MAX_CACHED_MARKS = 1000
MAX_CACHED_BYTES = 32 << 20

NewPath = Callable[[], Path]


@contextmanager
def temporary_paths() -> Iterator[NewPath]:
    """Yields a function that names a new temporary file.

    The files are removed at the end of the block.
    """
    folder = ""

    def new_path() -> Path:
        nonlocal folder
        if not folder:
            restore_scratch_folder()
            # A cancelled copy may still write for a moment. Such a file goes with the process's other temporary files.
            folder = closing.enter_context(tempfile.TemporaryDirectory(prefix="image-", ignore_cleanup_errors=True))
        return Path(folder, uuid4().hex)

    with suppress(OSError):  # for a render's unnamed files, which need no folder if they are small
        restore_scratch_folder()
    with ExitStack() as closing:
        yield new_path


@contextmanager
def full_disk_is_an_outage() -> Iterator[None]:
    """Turns the error of a full disk into Full."""
    try:
        yield
    except OSError as error:
        if error.errno not in DISK_FULL:
            raise
        raise Full("disk of the worker", str(error)) from error


async def fetch_file(ports: Ports, file: RawObject, new_path: NewPath) -> Path | bytes:
    """Returns the file's bytes, up to IN_MEMORY_BYTES.

    Writes a larger file to the path that `new_path` returns, and returns that.

    Raises BlobNotFound, Unavailable, and RenderInterrupted if the store returns other bytes than were uploaded.
    """
    content: Path | bytes
    if file.size_bytes <= IN_MEMORY_BYTES:
        # One more byte shows an object that has grown.
        content = await read_object(
            ports.blobs, Bucket.RAW, partial(ports.blobs.read, Bucket.RAW, file.key, file.size_bytes + 1)
        )
        sha256 = hashlib.sha256(content).hexdigest()
    else:
        content = new_path()
        sha256 = await read_object(ports.blobs, Bucket.RAW, partial(ports.blobs.fetch, Bucket.RAW, file.key, content))
    if sha256 != file.sha256:  # the result would be another picture's
        detail = "The object store gives back other bytes than were uploaded. Upload it again."
        raise RenderInterrupted(FailureCode.SOURCE_MISSING, detail)
    return content


async def matches_checksum(ports: Ports, upload: Original) -> bool:
    """Reads the whole original from the store.

    Returns False if it is deleted, missing or has other bytes. Raises as `read_object` does.
    """
    return upload.has_original and await stored_sha256(ports, Bucket.RAW, upload.raw_key) == upload.sha256


async def is_lost(ports: Ports, rendition: Rendition) -> bool:
    """Whether a result is missing, damaged or unreadable.

    Raises Unreadable for hidden faces, which a person may have checked.
    """
    try:
        result = rendition.result
        return result is not None and await stored_sha256(ports, Bucket.PROCESSED, result.key) != result.sha256
    except Unreadable:
        if parse(rendition.processing).hides_faces:
            raise
        return True


async def stored_sha256(ports: Ports, bucket: Bucket, key: str, part: range | None = None) -> str:
    """Reads the whole object, or this part.

    A missing one counts as empty. Raises as `read_object` does.
    """
    return await read_object(ports.blobs, bucket, partial(_sha256_of, ports, bucket, key, part))


async def _sha256_of(ports: Ports, bucket: Bucket, key: str, part: range | None) -> str:
    digest = hashlib.sha256()
    with suppress(BlobNotFound):
        async with ports.blobs.open(bucket, key, part) as blob:
            async for chunk in blob.chunks:
                digest.update(chunk)
    return digest.hexdigest()


class MarkFiles:
    """The files of the watermarks that a worker has used lately.

    The caller decides who may have one.
    """

    def __init__(self) -> None:
        # By key. The least recently used comes first.
        self._cached: dict[str, bytes] = {}
        self._fetching: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def fetch(self, ports: Ports, mark: RawObject, new_path: NewPath) -> Path | bytes:
        """Returns the file, as `fetch_file` does.

        Raises PictureRefused if it is gone, Unavailable, and RenderInterrupted if the store returns other bytes.
        """
        async with self._fetching.setdefault(mark.key, asyncio.Lock()):
            cached = self._cached.pop(mark.key, None)
            if cached is None:
                fetched = await _fetch_mark(ports, mark, new_path)
                self._cache(
                    mark.key, fetched if isinstance(fetched, bytes) else await asyncio.to_thread(fetched.read_bytes)
                )
                return fetched
            self._cache(mark.key, cached)
        if len(cached) <= IN_MEMORY_BYTES:
            return cached
        path = new_path()
        await asyncio.to_thread(path.write_bytes, cached)
        return path

    def forget(self, key: str) -> None:
        self._cached.pop(key, None)

    def _cache(self, key: str, content: bytes) -> None:
        cached = self._cached
        while cached and (
            len(cached) >= MAX_CACHED_MARKS or sum(map(len, cached.values())) + len(content) > MAX_CACHED_BYTES
        ):
            del cached[next(iter(cached))]
        cached[key] = content


async def _fetch_mark(ports: Ports, mark: RawObject, new_path: NewPath) -> Path | bytes:
    try:
        return await fetch_file(ports, mark, new_path)
    except BlobNotFound as error:
        raise mark_is_gone(UUID(mark.key)) from error  # the cause tells a missing file from a deleted watermark
    except (Unreadable, Archived) as error:
        error.detail = f"The watermark {mark.key} can't be used. {error.detail}"
        raise
    except RenderInterrupted as error:
        detail = (
            f"The object store gives back other bytes than were uploaded for the watermark {mark.key}. Upload it again."
        )
        raise RenderInterrupted(error.failure_code, detail, UUID(mark.key)) from None


def mark_is_gone(mark_id: UUID) -> PictureRefused:
    """Returns the error for a watermark that no longer exists."""
    detail = f"The watermark {mark_id} is gone. Upload the mark again, and ask for this picture with the mark's new id."
    return PictureRefused(FailureCode.SOURCE_MISSING, detail, mark_id)


async def find_mark(ports: Ports, owner: str | None, mark_id: UUID) -> Upload | None:
    """Returns one of the owner's images, unless its original is deleted.

    With None, any owner will do.
    """
    mark = await ports.images.upload(mark_id)
    return mark if mark is not None and mark.has_original and owner in (None, mark.owner) else None
