"""The interface of an import's sources, and the entries that they yield."""

from collections.abc import AsyncGenerator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

from cli.moving.importing.exports.exported_hiding import ExportedHiding
from cli.moving.importing.exports.exported_results import ExportedResults
from cli.moving.importing.exports.exported_size import ExportedSize
from common.domain.images.window import ALWAYS, Window
from common.formats import Format


@dataclass(frozen=True, slots=True)
class Entry:
    """One file of a source.

    Attributes:
        key: The image key that the file gets, without --key-prefix.
        address: Where the source finds the file. It is empty for a row without a picture.
        error: Why the file can't be imported, if that is known already.
        warning: A message for when the file is imported, or about a row without a picture.
        is_skipped: The file is left out on purpose, so its `error` isn't a failure.
        sha256: Only an export knows the checksum.
        focus: Only an export knows the focus.
        twin_count: For an exported image without a key, the number of such images with these bytes, including itself.
            The new image gets no key either, and `key` only names the file in reports. Otherwise 0.
        hiding: For an exported original, what its image hid.
        size: For an exported original, the size that its image was measured with.
        window: When the picture may be public, as an export or a list says.
        private: Whether the image is private, if its export says so. With None, the service decides.
        hold: The exported image was held.
        results: For an exported image without its original, its pictures. `address` is then their folder.
        version: The file's version, if the list names one, as Cloudinary's export does.
    """

    key: str
    address: str
    filename: str = ""
    tags: tuple[str, ...] = ()
    metadata: dict[str, Any] = field(default_factory=dict)
    error: str = ""
    warning: str = ""
    is_skipped: bool = False
    sha256: str = ""
    focus: tuple[float, float] | None = None
    twin_count: int = 0
    hiding: ExportedHiding = field(default_factory=ExportedHiding)
    size: ExportedSize | None = None
    window: Window = ALWAYS
    private: bool | None = None
    hold: bool = False
    results: ExportedResults | None = None
    version: str = ""

    @property
    def is_keyless(self) -> bool:
        """Whether the file is an exported image that had no key, and so gets none."""
        return self.twin_count > 0

    @property
    def has_file(self) -> bool:
        """Whether there is anything to fetch. A list's row without a picture has no file."""
        return bool(self.address)

    @property
    def is_exported(self) -> bool:
        """Whether the file comes from the manifest of an export."""
        return bool(self.sha256)


class BadFile(Exception):
    """This file can't be imported.

    The text says why.
    """


class DownloadFailed(BadFile):
    """A list's URL doesn't respond with a file."""


class SilentHost(DownloadFailed):
    """A list's URL got no response in time."""


class Removed(Exception):
    """This file was trashed, taken down or otherwise closed to strangers, so it is skipped.

    The text says how to get it back.
    """


class NoPicture(Exception):
    """This file only lies among the pictures, such as a text or a video."""

    def __init__(self, kind: Format | None = None) -> None:
        super().__init__()
        self.kind = kind


class ImportSource(Protocol):
    """A folder, a bucket, a list or an export. The methods that take an entry raise BadFile, NoPicture and OSError."""

    def entries(self) -> AsyncGenerator[Entry]:
        """Yields all files, from the beginning each time.

        Raises WrongUsage and RequestFailed.
        """

    async def fetch(self, entry: Entry, scratch: Path) -> Path:
        """Returns a file with the entry's bytes.

        It may write to `scratch`, which the caller removes.
        """

    async def fingerprint(self, entry: Entry) -> str:
        """Returns a text that changes when the file does, without fetching the file.

        It is empty if the source has none. The bytes are then compared in every run.
        """
