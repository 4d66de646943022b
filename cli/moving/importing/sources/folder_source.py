"""A local folder as the source of an import, and the filter for photo libraries, which buckets use too."""

import asyncio
import filecmp
import os
import unicodedata
from collections.abc import AsyncGenerator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from cli.moving.importing.entry import BadFile, Entry, NoPicture
from cli.moving.push.find_files import find, format_of, should_send
from common.domain.sources.ignored_files import is_library
from common.formats import opt_ins_of

DEFAULT_OPT_INS = opt_ins_of()
LIBRARY_SKIPPED = (
    "This photo library is skipped, because it also holds hidden and recently deleted photos. "
    "To import all of its originals, give the library itself as the source."
)


class LibraryFilter:
    """Replaces all the files of a photo library, such as `Photos.photoslibrary`, with one skipped entry.

    `prefix`: the part of each key that the user has named. A library in that part isn't skipped.
    """

    def __init__(self, prefix: str = "") -> None:
        self._prefix = prefix
        self._reported: set[str] = set()

    def apply(self, entry: Entry) -> Entry | None:
        """Returns what to yield in place of an entry.

        An entry outside any library is returned unchanged. A library's first file becomes the library's skipped entry,
        and its other files become None.
        """
        library = self._library_of(entry.key)
        if library is None:
            return entry
        if library in self._reported:
            return None
        self._reported.add(library)
        return Entry(library, "", error=LIBRARY_SKIPPED, is_skipped=True)

    def _library_of(self, key: str) -> str | None:
        *folders, _ = key.removeprefix(self._prefix).split("/")
        for depth, name in enumerate(folders, 1):
            if is_library(name):
                return self._prefix + "/".join(folders[:depth])
        return None


def _portable_key(relative_path: Path) -> str:
    """Returns a file's key, which is the same on every system. Names that aren't UTF-8 still get different keys."""
    text = os.fsencode(relative_path.as_posix()).decode("utf-8", "backslashreplace")
    return unicodedata.normalize("NFC", text)


@dataclass(frozen=True, slots=True)
class LocalFolder:
    """A folder on this machine. A file's key is its path within the folder."""

    path: Path
    exclude: Sequence[str]
    opt_ins: frozenset[str] = DEFAULT_OPT_INS

    async def entries(self) -> AsyncGenerator[Entry]:
        libraries = LibraryFilter()
        for found in find([self.path], out=None, exclude=self.exclude):
            error = str(found.error.strerror) if found.error else ""
            entry = libraries.apply(Entry(_portable_key(found.relative_path), str(found.path), error=error))
            if entry:
                yield entry

    async def fetch(self, entry: Entry, scratch: Path) -> Path:
        return await asyncio.to_thread(self._checked_path, entry)

    async def fingerprint(self, entry: Entry) -> str:
        return ""

    def _checked_path(self, entry: Entry) -> Path:
        """Returns the path of an entry's file. Raises NoPicture, and BadFile if a different file has the same key."""
        path = Path(entry.address)
        kind = format_of(path)
        if not should_send(path, kind, self.opt_ins):
            raise NoPicture(kind)
        # Keys are normalized, so two names that differ only in their Unicode form get the same key. The two files
        # would replace each other in every run, so the file with the unnormalized name is refused.
        normalized_path = self.path / entry.key
        with suppress(OSError):
            is_another_file = normalized_path != path and not normalized_path.samefile(path)
            if is_another_file and not filecmp.cmp(path, normalized_path, shallow=False):
                raise BadFile("Another file has the same name, in another Unicode spelling. Rename one of them.")
        return path
