"""Finds and opens the files below a folder origin's root, and never a file outside it.

A symbolic link is followed only if its target is below the root too. A path is first resolved to its *real path*, which
has no links, and that is then opened folder by folder without following any link. So a link that appears between the
two steps makes the open fail.

Every method blocks, so `FolderOrigin` calls them in threads.
"""

import errno
import math
import os
import stat
import time
import unicodedata
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from io import FileIO
from pathlib import Path

from common.adapters.files.store import BACKUP_ID
from common.domain.sources.ignored_files import is_ignored_path
from common.domain.sources.source import NO_PICTURE
from common.errors import ImageNotFound, OriginFailed

_MISSING_FILE_ERRORS = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG, errno.EILSEQ)
# With O_PATH, a folder needn't be readable. Only Linux has that flag.
_ROOT_FLAGS = getattr(os, "O_PATH", os.O_RDONLY) | os.O_DIRECTORY
_FOLDER_FLAGS = _ROOT_FLAGS | os.O_NOFOLLOW
_FILE_FLAGS = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
# A folder may exist in several Unicode forms. Without a bound, each name in a path could double the search.
_MAX_SPELLINGS = 8


class FolderRoot:
    """The root folder of an origin.

    There are two ways to open a file. `use_file` suits a short read, because it closes the file before it returns.
    `open_if_allowed` suits a long download: the caller keeps the file, and can refuse the target of a symbolic link.

    Three kinds of files count as missing, by whatever path they are reached:

    - The files in the `excluded_folders`, which belong to this service or to private sources.
    - The files that `is_ignored_path` names, such as dot files and the contents of recycle bins.
    - The files in a backup of this service.
    """

    def __init__(self, path: Path, excluded_folders: Collection[Path], dot_folders: Collection[str]) -> None:
        self.path = path
        # Paths are strings here, because pathlib takes longer than the system calls.
        self._root = str(path)
        self._excluded_folders = [str(each) for each in excluded_folders]
        self._dot_folders = dot_folders

    def use_file[T](self, path: str, use: Callable[[int, str], T]) -> T:
        """Opens a file, returns the result of `use`, and closes the file. Raises ImageNotFound.

        `use` gets the file's descriptor, and the Unicode form of the path under which the file was found.
        """
        for form in self._spellings(path):
            with _ignore_missing_file(), ExitStack() as stack:
                real_path = self._without_links(form)
                descriptor = None if real_path is None else self._open_without_links(real_path, stack)
                if descriptor is not None:
                    return use(descriptor, form)

        self.check_not_empty()
        raise ImageNotFound(NO_PICTURE)

    def open_if_allowed(self, path: str, allows: Callable[[str], bool]) -> tuple[FileIO, os.stat_result]:
        """Opens a file if `allows` accepts its real path, and returns it with its status. Raises ImageNotFound."""
        real_path = self._real_path(path)
        if real_path is not None and allows(real_path):
            with _ignore_missing_file(), ExitStack() as stack:
                descriptor = self._open_without_links(real_path, stack)
                if descriptor is not None:
                    return FileIO(os.dup(descriptor)), os.fstat(descriptor)

        self.check_not_empty()
        raise ImageNotFound(NO_PICTURE)

    def resolve(self, path: str) -> str:
        """Returns a file's real path, or `path` itself if there is no such file.

        The result is in the composed Unicode form (NFC), which browsers send, if that form leads to the same file.
        """
        real_path = self._real_path(path)
        if real_path is None:
            return path

        composed = unicodedata.normalize("NFC", real_path)
        if composed == real_path:
            return real_path
        composed_real_path = self._real_path(composed)
        if composed_real_path is not None and (self.path / composed_real_path).samefile(self.path / real_path):
            return composed
        return real_path

    def has_folder(self, path: str) -> bool:
        # `Path.is_dir` would raise an error for a name that is too long.
        return any(os.path.isdir(self.path / form) for form in self._spellings(path))  # noqa: PTH112

    def check_not_empty(self) -> None:
        """Raises OriginFailed if the root is empty, as a mount point is while its drive isn't mounted.

        This check comes before every ImageNotFound. The gateway deletes its cached copy of a file that is reported as
        missing, so an unmounted drive would otherwise wipe the cache.
        """
        try:
            with os.scandir(self.path) as entries:
                is_empty = next(entries, None) is None
        except FileNotFoundError as error:
            reason = f"cannot read in the folder {self.path}: {error.strerror}"
            raise OriginFailed(reason, empty_seconds=math.inf) from error
        if is_empty:
            # Deleting the last file has set the folder's `ctime`, which no program can set back or ahead.
            empty_seconds = time.time() - self.path.stat().st_ctime
            raise OriginFailed(f"the folder {self.path} is empty", empty_seconds=empty_seconds)

    def _real_path(self, path: str) -> str | None:
        """Returns a file's real path, relative to the root. Returns None if it is missing or outside the root."""
        for form in self._spellings(path):
            real_path = self._without_links(form)
            # `Path.is_file` would raise an error for a name that is too long.
            if real_path is not None and os.path.isfile(f"{self._root}/{real_path}"):  # noqa: PTH113
                return real_path
        return None

    def _spellings(self, path: str) -> Iterator[str]:
        """Yields the Unicode forms of a whole path, and then those that exist with a form of its own for each name.

        The forms are mixed when a Mac has copied a file into a folder that another system has made.
        """
        whole_forms = _unicode_forms(path)
        yield from whole_forms
        if len(whole_forms) == 1:
            return

        found = [""]
        for name in path.split("/"):
            longer = [f"{start}/{form}" for start in found for form in _unicode_forms(name)]
            found = [each for each in longer if os.path.lexists(f"{self.path}{each}")][:_MAX_SPELLINGS]
        mixed_forms = (each.removeprefix("/") for each in found)
        yield from (form for form in mixed_forms if form not in whole_forms)

    def _without_links(self, path: str) -> str | None:
        """Returns the real path that a path leads to, relative to the root, or None if that is outside the root."""
        # `realpath` is slow, because it also visits each folder above the root.
        if not self._may_lead_elsewhere(path):
            return path
        real_root = os.path.realpath(self._root).rstrip("/") + "/"
        real_path = os.path.realpath(self.path / path)
        return real_path.removeprefix(real_root) if real_path.startswith(real_root) else None

    def _may_lead_elsewhere(self, path: str) -> bool:
        """Whether any name on the path is a symbolic link, `..` or the like."""
        visited = self._root
        for name in path.split("/"):
            visited += f"/{name}"
            if name in ("", ".", "..") or os.path.islink(visited):  # noqa: PTH114
                return True
        return False

    def _open_without_links(self, path: str, stack: ExitStack) -> int | None:
        """Opens each folder on the path and then the file, and raises OSError at a symbolic link.

        Returns a descriptor that `stack` closes, or None if the file counts as missing or isn't a regular file.
        """
        if is_ignored_path(path, self._dot_folders):
            return None
        *folders, name = path.split("/")
        excluded = self._stat_excluded_folders()

        parent = None
        for folder in (self._root, *folders):
            flags = _ROOT_FLAGS if parent is None else _FOLDER_FLAGS  # The root itself may be a link.
            parent = os.open(folder, flags, dir_fd=parent)
            stack.callback(os.close, parent)
            if _is_same_folder_as_any(parent, excluded) or _is_backup(parent):
                return None

        # Check the type before opening, because merely opening a device or a pipe can have side effects.
        if not stat.S_ISREG(os.stat(name, dir_fd=parent, follow_symlinks=False).st_mode):
            return None
        descriptor = os.open(name, _FILE_FLAGS, dir_fd=parent)
        stack.callback(os.close, descriptor)
        return descriptor

    def _stat_excluded_folders(self) -> list[os.stat_result]:
        statuses = []
        for folder in self._excluded_folders:
            with suppress(FileNotFoundError):
                statuses.append(os.stat(folder))  # noqa: PTH116
        return statuses


@contextmanager
def _ignore_missing_file() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        if error.errno not in _MISSING_FILE_ERRORS:
            raise


def _is_same_folder_as_any(descriptor: int, statuses: list[os.stat_result]) -> bool:
    """Compares folders by their inodes, because a file system may ignore the case of names."""
    return any(os.path.samestat(os.fstat(descriptor), status) for status in statuses)


def _is_backup(descriptor: int) -> bool:
    """Whether the open folder is a backup of this service. Serving a backup would reveal every account's pictures."""
    return os.access(BACKUP_ID, os.F_OK, dir_fd=descriptor)


def _unicode_forms(path: str) -> Collection[str]:
    """Returns the distinct spellings of a path: unchanged, composed (NFC) and decomposed (NFD).

    A Mac stores é in a file's name as e and an accent, while a browser sends é as a single character.
    """
    return dict.fromkeys((path, unicodedata.normalize("NFC", path), unicodedata.normalize("NFD", path)))
