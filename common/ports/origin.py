"""The port to an origin: the web server, bucket or folder from which a source fetches its files.

A file is named by its `path`, which is decoded, such as `a b.jpg`. If its URL has a query or a spelling that decoding
would lose, `target` is the percent-encoded path and query to request. Otherwise `target` is empty.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import NamedTuple, Protocol

from common.domain.delivery.byte_range import ByteRange

# A check requests this path to see how an origin reports a missing file.
NO_SUCH_FILE = "image-processor-check.jpg"


class OriginFile(NamedTuple):
    """A file that an origin is sending.

    Attributes:
        validator: A short text that changes with the file, such as its ETag. Empty if the origin gives none.
        size_bytes: The size that the origin has announced, if any.
    """

    validator: str
    size_bytes: int | None
    chunks: AsyncIterator[bytes]


class PartRequest(NamedTuple):
    """A request for an origin's file, or for a part of it.

    Attributes:
        piece_bytes: How much to read at a time, where the origin has a choice.
        allows: Tells whether a symbolic link or a redirect may lead to a decoded path. For a place outside of the
            origin, it gets only the file's name.
    """

    path: str
    target: str
    part: ByteRange | None
    piece_bytes: int
    allows: Callable[[str], bool]


class FilePart(NamedTuple):
    """An origin's response to a `PartRequest`.

    Attributes:
        etag: The value for that header, or empty. The same goes for `last_modified`.
        file_bytes: The size of the whole file. It is always known if `part` is set.
        part: The bytes that `chunks` yields, or None for the whole file.
        has_ranges: Whether the origin can send parts of this file.
        charset: The charset that the origin names, in lower case, or empty.
    """

    etag: str
    last_modified: str
    file_bytes: int | None
    part: range | None
    has_ranges: bool
    chunks: AsyncIterator[bytes]
    charset: str = ""


class LocalFile(NamedTuple):
    """A folder's file.

    `path` leads to the file that was checked, even if it is renamed or replaced.
    """

    path: Path
    validator: str


class Origin(Protocol):
    """Reads an origin's files.

    No path leads out of the origin, whatever symbolic links or redirects there are. The one exception is a redirect to
    a place from which imports are allowed too.
    """

    def open(self, path: str, validator: str = "", target: str = "") -> AbstractAsyncContextManager[OriginFile | None]:
        """Opens a file for streaming. Yields None if the file still has this validator.

        One time limit covers the request and the `with` block.

        Raises:
            ImageNotFound: The origin is up and says that the file is missing, perhaps in a way that the source's
                setting `missing` names.
            OriginFailed: An outage: a 5xx, 408, 429, a network error, an empty folder, a file that breaks off, a
                firewall's challenge, or a bucket's error about credentials or a clock.
            OriginRefused: Any other response without the file.
        """

    def open_part(self, request: PartRequest) -> AbstractAsyncContextManager[FilePart]:
        """Opens a file of any size. Yields the requested part, its beginning, or else the whole file.

        The time limit applies only while the origin sends nothing, so the `with` block may take any time.

        Raises what `open` does, but always OriginRefused for a page of HTML. The chunks raise OriginFailed, before
        their last byte, if the file breaks off or changes.
        """

    async def resolve(self, path: str) -> str:
        """Returns the canonical path of a file that symbolic links or Unicode forms give several. Raises OriginFailed.

        Only a folder can tell. Other origins return the path as it is, and so does a folder for a missing file.
        """

    async def has_folder(self, path: str) -> bool:
        """Whether the path names a folder. A web server can't tell, nor a bucket that may not be listed.

        Raises nothing.
        """

    async def check(self) -> None:
        """Checks that the origin can be reached and accepts this service, or raises OriginFailed."""


class LocalOrigin(Origin, Protocol):
    """An origin that is a folder on this machine, whose files can be read where they are."""

    def in_place(self, path: str) -> AbstractAsyncContextManager[LocalFile]:
        """Opens a file without copying it. Raises ImageNotFound and OriginFailed, as `open` does.

        The `with` block has no time limit. Its end raises OriginFailed if the file has changed meanwhile.
        """

    async def sha256_of(self, file: LocalFile) -> str:
        """Returns the hexadecimal hash of a file that `in_place` has yielded.

        Raises OriginFailed, also after the time limit.
        """
