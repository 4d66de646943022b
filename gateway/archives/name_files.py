"""Names the files in an archive, so that it unpacks whole, and within its folder, on Linux, macOS and Windows."""

import os.path
import re
import unicodedata
from collections.abc import Sequence

from common.domain.images.filenames import fitting_name, safe_name

# Disks allow 255 bytes a name, and macOS 1,024 a path. This leaves space for a number, and for the folder that is
# unpacked into.
NAME_BYTES = 240
FOLDERS_BYTES = 512
MAX_DEPTH = 10
# https://learn.microsoft.com/windows/win32/fileio/naming-a-file
_FORBIDDEN = re.compile(r'[<>:"/\\|?*]')
_DEVICE = re.compile(r"(CON|PRN|AUX|NUL|CONIN\$|CONOUT\$|(COM|LPT)[0-9¹²³]) *(\.|$)", re.IGNORECASE)


def folder_of(key: str | None) -> str:
    """Returns the key up to and with its last slash."""
    return key[: key.rfind("/") + 1] if key else ""


def common_folder(folders: Sequence[str]) -> str:
    return folder_of(os.path.commonprefix(folders))  # noqa: RUF071 - keys aren't paths, so nothing may be normalized


def portable_name(name: str, extension: str = "") -> str:
    """Returns a name that every disk takes, and that isn't a path.

    It leaves space for `extension`, which it doesn't add.
    """
    name = _FORBIDDEN.sub("_", name).strip().rstrip(". ")
    # With the underscore, `safe_name` removes invisible characters, and never makes up a name.
    name = unicodedata.normalize("NFC", safe_name(f"_{name}", "")[1:])
    name = name.encode()[: NAME_BYTES - len(extension)].decode(errors="ignore").strip().rstrip(". ")
    return f"_{name}" if not name or _DEVICE.match(name) else name


class ArchiveNames:
    """The paths of one archive.

    No two are the same to a disk that ignores case, or how accents are composed.
    """

    def __init__(self) -> None:
        # By a folder's path and a compared name: the last number that was tried for that name.
        self._taken: dict[tuple[str, str], int] = {}
        self._folders: dict[tuple[str, str], str] = {}

    def add(self, folder: str, filename: str, content_type: str) -> str:
        """Returns the path of one more file.

        If its folder is too deep or too long, it goes into the last one that fits.
        """
        parent = ""
        for name in [name for name in folder.split("/") if name][:MAX_DEPTH]:
            if (parent, name) not in self._folders:
                portable = portable_name(name)
                if len((parent + portable).encode()) > FOLDERS_BYTES:
                    break
                self._folders[parent, name] = f"{self._unique(parent, portable, '')}/"
            parent = self._folders[parent, name]
        stem, dot, ending = fitting_name(_FORBIDDEN.sub("_", filename), content_type).rpartition(".")
        stem, extension = (
            (stem, dot + ending) if dot and ending.isalnum() and len(ending) < 6 else (stem + dot + ending, "")
        )
        return self._unique(parent, portable_name(stem, extension), extension)

    def _unique(self, parent: str, stem: str, extension: str) -> str:
        name = stem + extension
        wanted = parent, _compared(name)
        while (parent, _compared(name)) in self._taken:
            self._taken[wanted] += 1
            name = f"{stem} ({self._taken[wanted]}){extension}"
        self._taken[parent, _compared(name)] = 1
        return parent + name


def _compared(name: str) -> str:
    """Windows compares capitals, and macOS folded letters."""
    return unicodedata.normalize("NFD", name.upper().casefold())
