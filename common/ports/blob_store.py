"""The port to the object store."""

from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple, Protocol

from common.domain.sign_of_life import Hold

CHUNK_BYTES = 64 * 1024
# Callers keep a file in memory up to this size, and a larger one on disk.
IN_MEMORY_BYTES = 4 * 1024 * 1024
LINK_SECONDS = 15 * 60
# The object of Bucket.RAW that holds the random token of the last `claim-bucket`. It lies among the databases' markers,
# which no sweep removes. The hyphen tells it from a marker.
CLAIM_KEY = "used-by/last-claim"
CLAIM_BYTES = 32
SIGN_BYTES = 64


def sign_key(database_id: str) -> str:
    """Returns the key in Bucket.RAW of the sign of life that a database shares with its copies."""
    return f"used-by/alive-{database_id}"


class Bucket(StrEnum):
    RAW = "raw-images"
    PROCESSED = "processed-images"


@dataclass(frozen=True, slots=True, kw_only=True)
class Blob:
    """An object, or a part of one, that is open for reading.

    Each chunk has at most about 64 KiB.

    `whole_bytes`: for a part, the size of the whole object, if the store says it.
    `etag`: a text that changes with the object's content, or empty if the store has none.
    """

    size_bytes: int
    chunks: AsyncIterator[bytes]
    whole_bytes: int | None = None
    etag: str = ""


class Head(NamedTuple):
    """An object's first bytes, and its whole size.

    `sha256`: its hexadecimal digest, if that was asked for and the store itself has checked it.
    """

    content: bytes
    size_bytes: int
    sha256: str | None = None


class UploadLink(NamedTuple):
    """Where to PUT a file, and the headers to send with it."""

    url: str
    headers: dict[str, str]


class BlobStore(Protocol):
    """Stores objects by bucket and key.

    An object exists completely or not at all. Once `put` returns, it survives any crash.
    """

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
        """Stores the bytes, or the content of the file.

        Replaces the object if it exists.

        `durable`: if False, doesn't wait for the disk. The object still survives a killed process. But until `sync` is
        called, a power loss may remove it, or leave only a part of it. An object that replaces another is always
        durable.
        `owner_hash`: ASCII text that stays with the object, for `owner_hash`. It costs no further request.
        """

    async def owner_hash(self, bucket: Bucket, key: str) -> str:
        """Returns the hash that the object was stored with, which says whose it is even without a row.

        It is empty if there was none, or if the store can't keep it, like a folder without extended attributes.
        Raises BlobNotFound.
        """

    async def sync(self, bucket: Bucket, key: str) -> None:
        """Makes the object durable, as it is now.

        Raises BlobNotFound.
        """

    async def copy(self, bucket: Bucket, source_key: str, key: str, content_type: str, *, owner_hash: str = "") -> None:
        """Stores the content of another object, as `put` does.

        Without an `owner_hash`, SeaweedFS gives the copy that of the other object.
        Raises BlobNotFound.
        """

    async def read(self, bucket: Bucket, key: str, max_bytes: int) -> bytes:
        """Returns the object's content, but never more than its first `max_bytes` bytes.

        Raises BlobNotFound.
        """

    async def fetch(self, bucket: Bucket, key: str, target: Path) -> str:
        """Writes the object's content to a file, and returns its hexadecimal SHA-256.

        Raises BlobNotFound.
        """

    def open(
        self, bucket: Bucket, key: str, part: range | None = None, read_bytes: int = CHUNK_BYTES
    ) -> AbstractAsyncContextManager[Blob]:
        """Opens the object for streaming, so that memory stays small whatever its size.

        Entering the context raises BlobNotFound.

        `part`: reads only these bytes. They have to be within the object, and at least one.
        `read_bytes`: how much is read from the store at a time. It stays in memory until it is used.
        """

    async def delete(self, bucket: Bucket, key: str) -> None:
        """Deletes the object.

        Does nothing if there is none.
        """

    def keys(self, bucket: Bucket, folder: str = "") -> AsyncGenerator[str]:
        """Yields all keys, in the order of their bytes.

        An object that is stored or deleted meanwhile may be included or not.

        `folder`: yields only keys that begin with this and a slash, and doesn't read the others.
        Raises Unavailable if the bucket is missing. But a folder of results is empty then, so deletions work on a new
        store.
        """

    def link(self, bucket: Bucket, key: str, content_type: str, disposition: str) -> str | None:
        """Returns a presigned URL that anybody can use for LINK_SECONDS.

        Its response has the given type and Content-Disposition.

        Returns None if clients can't reach the store, or if there are no credentials that last so long. Waits for no
        request.
        """

    def upload_link(
        self, bucket: Bucket, key: str, size_bytes: int, sha256: str, seconds: int, content_type: str = ""
    ) -> UploadLink | None:
        """Returns a presigned URL by which anybody can store exactly these bytes, for up to `seconds`.

        `sha256` is hexadecimal.
        `content_type`: the one that the sender would use; the link's headers have it if the store may need it signed.
        Returns None in the same cases as `link`, and waits for no request.
        """

    def upload_origin(self, bucket: Bucket) -> str | None:
        """Returns the web origin of `upload_link`'s URLs.

        Returns None if there are none, or they lead to the gateway's proxy.
        """

    async def head(self, bucket: Bucket, key: str, count: int, *, with_sha256: bool = False) -> Head:
        """Reads up to `count` bytes from the object's beginning, in one request unless it is empty.

        Raises BlobNotFound.

        `with_sha256`: also asks for the digest that the store has checked. A store that refuses this costs a second
        request.
        """

    async def allow_uploads_from(self, bucket: Bucket, origins: Sequence[str]) -> None:
        """Lets pages of these origins use upload links, instead of those of an earlier call.

        What others have allowed stays.
        Raises WrongConfiguration if the store refuses.
        """

    async def check(self) -> None: ...

    def check_free_space(self) -> None:
        """Checks that the server's disk has room for new pictures, and raises Full if not.

        Callers ask before they begin work whose result `put` would refuse. Only a single server watches its disk.
        """

    def write_fault(self) -> str | None:
        """Returns a phrase for health reports while writes fail, or else None.

        Only a single server watches its writes.
        """

    async def is_shared(self, *, refresh: bool = False) -> bool:
        """Returns whether another database may need the objects. If so, `delete` leaves them.

        That is so while there is a `deletion_hold`.

        A caller that would forget an object after deleting it asks first, so that the deletion stays due.
        Once the result was False, this costs no request, except with `refresh`. Raises Unavailable.
        """

    async def deletion_hold(self) -> Hold | None:
        """Returns why this database may not delete, or None. It asks anew, and signs nothing. Raises Unavailable."""

    async def renew_sign(self) -> Hold | None:
        """Renews the database's sign of life if that is due, or watches another's. Returns the `deletion_hold`.

        Every running program calls this a few times a minute. Raises Unavailable.
        """
